/**
 * Twenty workers share one partition while workers and brokers are killed with SIGKILL. Afterwards the workers' reports must show:
 * every record was accepted or dead-lettered, no record had two live locks, and no confirmed acceptance was delivered again.
 * With `keyConcurrency`, no key had more live locks than that.
 */
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { Client, silentLogger } from '../../src/index.ts'
import { LineProcess } from '../support/child-process.ts'
import { ClusterProcesses, until } from '../support/cluster-processes.ts'
import { inSync } from '../support/every-broker.ts'
import { temporaryDirectory } from '../support/temp-directory.ts'

const WORKERS = 20
const RECORDS_PER_STEP = 200
const KEY_COUNT = 4
const WAIT_MS = 120_000

/** Reports each event before acting on it. `process.hrtime` is one clock for all processes. */
const WORKER_PROGRAM = `
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, silentLogger } from 'millrace'
const [bootstrap, count] = process.argv.slice(1)
const report = (event, { offset, deliveryCount }) =>
  new Promise((resolve) => {
    const time = Number(process.hrtime.bigint() / 1000n)
    process.stdout.write(JSON.stringify({ event, offset, deliveryCount, time }) + '\\n', resolve)
  })
async function handle(record) {
  await report('started', record)
  await sleep(record.offset % 40)
  const fails = record.offset % 50 === 0 || (record.offset % 10 === 1 && record.deliveryCount === 1)
  await report(fails ? 'failed' : 'succeeded', record)
  if (fails) throw new Error('failed')
}
for (let index = 0; index < Number(count); index++) {
  const queue = new Client({ bootstrap, logger: silentLogger }).queue({ group: 'workers', topics: ['jobs'] })
  queue.run(handle, { concurrency: 1, onSettled: report })
}`

/** @param kills - For each round, the broker to kill: the `leader` of the partition or the `coordinator` of the group. */
export async function runWithKills({ processCount, kills, keyConcurrency = 0 }) {
  const cluster = await ClusterProcesses.forTest({
    directory: temporaryDirectory('queue-kills'),
    settings: { 'offsets.topic.num.partitions': '3', 'group.share.min.record.lock.duration.ms': '1000' },
  })
  await using client = new Client({
    bootstrap: cluster.bootstrap,
    logger: silentLogger,
    requestTimeoutMs: WAIT_MS,
  })
  const admin = client.admin()
  await admin.createTopics([
    { name: 'jobs', partitions: 1 },
    { name: 'dead', partitions: 1 },
  ])
  await admin.configureQueue('workers', {
    from: 'beginning',
    lockDurationMs: 3000,
    retryBackoffMs: 20,
    deadLetterTopic: 'dead',
    keyConcurrency,
  })

  const processes = []
  function startWorkers(index) {
    const bootstrap = (index % 2 === 0 ? cluster.bootstrap : cluster.webSocketUrls).join(',')
    const args = ['--input-type=module', '--eval', WORKER_PROGRAM, bootstrap, String(WORKERS / processCount)]
    processes.push(new LineProcess(process.execPath, args, { cwd: join(import.meta.dirname, '../..') }))
    return processes.at(-1)
  }
  onTestFinished(() => Promise.all(processes.map((one) => one.kill('SIGKILL'))))
  const running = Array.from({ length: processCount }, (_, index) => startWorkers(index))
  const describe = () =>
    admin.describeQueues(['workers']).then(
      ([queue]) => queue,
      () => null,
    )
  await until('all workers have joined', async () => (await describe())?.members.length >= WORKERS, WAIT_MS)

  const producer = client.producer()
  let sentCount = 0
  /** Sends records, and resolves while the given process is handling them. */
  async function load(worker) {
    const seen = worker.outLines.length
    do {
      await producer.sendAll(
        Array.from({ length: RECORDS_PER_STEP }, (_, index) => ({
          topic: 'jobs',
          key: `${index % KEY_COUNT}`,
          value: 'job',
        })),
      )
      sentCount += RECORDS_PER_STEP
      await until(
        'records are handled',
        async () => worker.outLines.length > seen || (await describe())?.depth === 0,
        WAIT_MS,
      )
    } while (worker.outLines.length === seen)
  }

  for (const [round, role] of kills.entries()) {
    await inSync(cluster.bootstrap, 'jobs')
    const index = round % processCount
    await load(running[index])
    await running[index].kill('SIGKILL')
    running[index] = startWorkers(index)
    const survivor = running[(index + 1) % processCount]
    const [{ partitions }] = await admin.describeTopics(['jobs'])
    const [{ coordinator }] = await admin.describeGroups(['workers'])
    const broker = cluster.broker(role === 'leader' ? partitions[0].leader : coordinator)
    await load(survivor)
    await broker.kill()
    await load(survivor)
    await broker.restart()
  }
  await until(
    'the queue is empty',
    async () => (await describe())?.partitions[0]?.startOffset === sentCount,
    WAIT_MS,
  )

  const letters = await admin.listDeadLetters('workers', { limit: 2 * sentCount })
  expect(processes.flatMap(({ errLines }) => errLines)).toEqual([])
  const deliveries = processes.flatMap(({ outLines }) => deliveriesOf(outLines))
  expect(findViolations(sentCount, deliveries, new Set(letters.map(({ origin }) => origin.offset)))).toEqual(
    [],
  )
  return { sentCount, deliveries, letters }
}

/**
 * The most handlers of one key that ran at once. Only deliveries with a confirmed verdict count, because the lock of another may
 * have ended before its handler.
 */
export function countMostOfKey(deliveries) {
  const lastCounts = new Map()
  for (const { offset, deliveryCount } of deliveries)
    lastCounts.set(offset, Math.max(lastCounts.get(offset) ?? 0, deliveryCount))
  // Acknowledging a finished record succeeds, so an acceptance shows a live lock only in the record's last delivery.
  const steps = deliveries
    .filter(
      ({ offset, deliveryCount, accepted }) =>
        accepted !== undefined && deliveryCount === lastCounts.get(offset),
    )
    .flatMap(({ offset, started, succeeded }) => [
      { key: offset % KEY_COUNT, time: started, step: 1 },
      { key: offset % KEY_COUNT, time: succeeded, step: -1 },
    ])
  const running = new Array(KEY_COUNT).fill(0)
  let most = 0
  for (const { key, step } of steps.sort((a, b) => a.time - b.time || a.step - b.step))
    most = Math.max(most, (running[key] += step))
  return most
}

/** @returns `{ offset, deliveryCount, [event]: time }` for each delivery to one process. */
function deliveriesOf(lines) {
  const latest = new Map()
  const deliveries = []
  // A kill can truncate the last line.
  for (const { event, offset, deliveryCount, time } of lines
    .filter((line) => line.endsWith('}'))
    .map((line) => JSON.parse(line))) {
    const key = `${offset} ${deliveryCount}`
    if (event === 'started') deliveries.push(latest.set(key, { offset, deliveryCount }).get(key))
    latest.get(key)[event] = time
  }
  return deliveries
}

export function findViolations(recordCount, deliveries, deadOffsets) {
  const byOffset = Array.from({ length: recordCount }, () => [])
  for (const delivery of deliveries) byOffset[delivery.offset].push(delivery)
  return byOffset.flatMap((all, offset) => {
    const found = []
    if (!deadOffsets.has(offset) && !all.some(({ succeeded }) => succeeded !== undefined)) found.push('lost')
    if (new Set(all.map(({ deliveryCount }) => deliveryCount)).size < all.length)
      found.push('one lock for two workers')
    for (const earlier of all) {
      const confirmedAt = earlier.accepted ?? earlier.released
      const later = all.filter(({ deliveryCount }) => deliveryCount > earlier.deliveryCount)
      // As in Kafka, acknowledging a record that is finished already succeeds, so it does not show that the lock was live.
      const mayBeStale = later.some(
        (one) => one.started < confirmedAt && (one.succeeded < confirmedAt || deadOffsets.has(offset)),
      )
      if (confirmedAt === undefined || mayBeStale) continue
      if (later.some(({ started }) => started < (earlier.succeeded ?? earlier.failed)))
        found.push('two live locks')
      else if (earlier.accepted !== undefined && later.length > 0)
        found.push('delivered after its acceptance')
    }
    return found.map((violation) => `${violation}: ${JSON.stringify({ offset, deliveries: all })}`)
  })
}
