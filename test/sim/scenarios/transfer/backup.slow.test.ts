/** Backups of a cluster with transfers, a read-process-write job and compaction, under random faults (T7, T8). */
import { expect, it } from 'vitest'
import { BackupClient } from '../../../../src/client/backup/backup-client.ts'
import { ClientError } from '../../../../src/client/client-error.ts'
import { CodecSet } from '../../../../src/records/compression/codec-set.ts'
import { decodeRecords } from '../../../../src/records/record-reader.ts'
import { seedFromEnv } from '../../../support/seed.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const RUN_MS = 30_000
const KEY_COUNT = 5
const TOPICS = ['state', 'debit', 'credit', 'input', 'output']
const COMPACTED = { 'cleanup.policy': 'compact', 'segment.bytes': '1024', 'min.cleanable.dirty.ratio': '0' }
const numberOf = (bytes) => Number(Buffer.from(bytes).toString())
const ascending = (numbers) => numbers.toSorted((a, b) => a - b)

async function startWorld(seed) {
  const settings = {
    'transaction.state.log.num.partitions': '3',
    'offsets.topic.num.partitions': '1',
    'log.cleaner.backoff.ms': '200',
  }
  const cluster = await SimCluster.start({ seed, settings })
  for (const name of TOPICS)
    await cluster.createTopic(name, {
      partitions: name === 'state' ? 1 : 2,
      configs: name === 'state' ? COMPACTED : {},
    })
  const endMs = cluster.simulation.nowMs + RUN_MS
  const sleep = (ms) => new Promise((resolve) => cluster.simulation.schedule(ms, 'pause', resolve))

  /** Repeats `work` with a new client after each failure. */
  async function keepRunning(name, work) {
    const random = cluster.simulation.stream(name)
    const isRunning = () => cluster.simulation.nowMs < endMs
    while (isRunning()) {
      const client = cluster.client(name)
      await work({ client, random, isRunning }).catch((error) => {
        if (!(error instanceof ClientError)) throw error
        return sleep(100)
      })
      await client.close()
    }
  }
  return { cluster, endMs, sleep, keepRunning, committed: [], aborted: new Set(), nextId: 0 }
}

function transfer(world, transactionalId, openMsMax) {
  return world.keepRunning(transactionalId, async ({ client, random, isRunning }) => {
    const producer = client.producer({ transactionalId })
    while (isRunning()) {
      const id = world.nextId++
      const transaction = await producer.beginTransaction()
      for (const topic of ['debit', 'credit'])
        await transaction.send({ topic, partition: random.below(2), value: `${id}` })
      await world.sleep(random.below(openMsMax))
      const isCommit = random.below(4) > 0
      if (!isCommit) world.aborted.add(id)
      await (isCommit ? transaction.commit() : transaction.abort())
      if (isCommit) world.committed.push(id)
    }
  })
}

/** Step `n` writes `n` to the output and to one key of the state, and moves the position to `n + 1`. */
function job(world) {
  return world.keepRunning('job', async ({ client, random, isRunning }) => {
    const producer = client.producer({ transactionalId: 'job' })
    await (await producer.beginTransaction()).abort()
    const [{ offsets }] = await client.admin().listGroupOffsets(['job'])
    for (let step = offsets[0]?.offset ?? 0; isRunning(); step++) {
      const transaction = await producer.beginTransaction()
      await transaction.sendAll([
        { topic: 'output', partition: step % 2, value: `${step}` },
        { topic: 'state', key: `${step % KEY_COUNT}`, value: `${step}`.padEnd(300) },
      ])
      await transaction.sendOffsets('job', [{ topic: 'input', partition: 0, offset: step + 1 }])
      await transaction.commit()
      await world.sleep(random.below(40))
    }
  })
}

function backUp(world, onBackup) {
  const codecs = new CodecSet()
  return world.keepRunning('backup', async ({ client, random, isRunning }) => {
    const backups = new BackupClient(client)
    const limits = { timeoutMs: 20_000 }
    const positions = async (options) =>
      (await backups.listPositions(['job'], options))[0].offsets[0]?.offset ?? 0
    while (isRunning()) {
      const committedBefore = [...world.committed]
      const cut = await backups.takeCut({ topics: async () => TOPICS, positions }, limits)
      await world.sleep(random.below(900))
      const values = Object.fromEntries(TOPICS.map((topic) => [topic, []]))
      for (const range of cut.ranges)
        for await (const { batches } of backups.readBatches(range, limits))
          for (const batch of batches)
            for (const { value } of decodeRecords(batch, codecs)) values[range.topic].push(numberOf(value))
      const lost = await backups.renewCut(cut)
      await backups.releaseCut(cut)
      onBackup({ values, position: cut.positions, committedBefore, isPinned: lost.length === 0, cut })
      await world.sleep(random.below(300))
    }
  })
}

async function injectFaults({ cluster, endMs }) {
  const { network } = cluster.simulation
  const random = cluster.simulation.stream('faults')
  while (cluster.simulation.nowMs < endMs) {
    await cluster.pass(random.between(1500, 4000))
    const host = cluster.hosts[random.below(3)]
    const fault = ['crash', 'power cut', 'pause', 'partition'][random.below(4)]
    if (fault === 'pause') host.node.pause()
    else if (fault !== 'partition') cluster.kill(host, fault)
    else
      for (const { name } of cluster.hosts.filter((other) => other !== host)) {
        network.cut(host.name, name)
        network.cut(name, host.name)
      }
    await cluster.pass(random.between(200, 3000))
    if (fault === 'pause') host.node.resume()
    else if (fault === 'partition') network.heal()
    else await cluster.run(cluster.revive(host))
    await cluster.untilWhole()
  }
}

const FIRST = process.env.SEED === undefined ? 1 : seedFromEnv('backup')
const SEEDS = [FIRST, FIRST + 1]

it.each(SEEDS)('T7, T8: every backup is exact, seed %s', async (seed) => {
  const world = await startWorld(`backup ${seed}`)
  const backups = []
  const load = Promise.all([
    transfer(world, 'quick', 20),
    transfer(world, 'slow', 1500),
    job(world),
    backUp(world, (backup) => backups.push(backup)),
  ])
  await injectFaults(world)
  await world.cluster.run(load, 300_000)

  for (const { values, position, committedBefore, isPinned } of backups) {
    const debits = ascending(values.debit)
    expect(ascending(values.credit), 'T7: transfers are whole').toEqual(debits)
    expect(
      debits.filter((id, index) => world.aborted.has(id) || id === debits[index - 1]),
      'T7',
    ).toEqual([])
    expect(
      committedBefore.filter((id) => !debits.includes(id)),
      'T7: nothing committed is missing',
    ).toEqual([])
    const steps = Array.from({ length: position }, (_, step) => step)
    expect(ascending(values.output), 'T7: the position matches the output').toEqual(steps)
    const latest = new Map(values.state.map((step) => [step % KEY_COUNT, step]))
    if (isPinned) expect(ascending([...latest.values()]), 'T8').toEqual(steps.slice(-KEY_COUNT))
  }
  // The run must have reached the cases that it is about.
  expect(
    backups.filter(({ isPinned, values, position }) => isPinned && values.state.length < position).length,
  ).toBeGreaterThan(3)
  expect(
    backups.filter(({ cut }) => cut.ranges.some(({ dropped }) => dropped.length > 0)).length,
  ).toBeGreaterThan(3)
})
