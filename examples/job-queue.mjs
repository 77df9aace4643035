// A job queue on three brokers, each of which is killed once while jobs run. It shows order per key, deduplication, retries, a dead
// letter, a delay beyond retention, cancellation and a schedule with two instances, and checks each result.
//
//   node examples/job-queue.mjs
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { Client, DEDUPLICATION_ID_HEADER, RejectError, silentLogger } from 'millrace'
import { startBrokers } from './local-brokers.mjs'

const ACCOUNTS = ['ada', 'bob', 'eve', 'kim']
const STEPS_PER_KILL = 10

const brokers = await startBrokers(3)
// Two instances of an application. Each adds every job, runs a worker and runs the schedule.
const apps = [1, 2].map(() => new Client({ bootstrap: brokers.bootstrap, logger: silentLogger }))
const admin = apps[0].admin()
const settings = {
  partitions: 3,
  orderByKey: true,
  retryBackoffMs: 100,
  lockDurationMs: 15_000,
  topicConfigs: { 'retention.ms': 1000 },
}
const queues = apps.map((app) => app.jobs('billing', settings))
const [billing] = queues

const charges = new Map(ACCOUNTS.map((account) => [account, []]))
const reminders = new Map()
const ticks = new Map()

// A kill can lose an acknowledgement, so a job can run again. This handler recognizes that by the offset.
async function handle({ name, key, value, offset, headers, deliveryCount }) {
  if (value.kind === 'charge') {
    if (value.step % 7 === 3 && deliveryCount === 1) throw new Error('the bank is busy')
    await sleep(20)
    const done = charges.get(key)
    if (done.at(-1)?.offset !== offset) done.push({ offset, step: value.step })
  } else if (value.kind === 'reminder') reminders.set(name, Date.now())
  else if (value.kind === 'report') {
    const id = String(headers.find((header) => header.key === DEDUPLICATION_ID_HEADER).value)
    ticks.set(offset, Date.parse(id.split('@')[1]))
  } else throw new RejectError(`unknown kind ${value.kind}`)
}

function addCharges(queue, firstStep) {
  const steps = Array.from({ length: STEPS_PER_KILL }, (_, index) => firstStep + index)
  return Promise.all(
    steps.flatMap((step) =>
      ACCOUNTS.map((key) => queue.add({ kind: 'charge', step }, { key, id: `${key}-${step}` })),
    ),
  )
}

async function until(what, isDone) {
  for (const deadline = Date.now() + 90_000; !(await isDone()); await sleep(200))
    if (Date.now() > deadline) throw new Error(`Timed out waiting until ${what}`)
}

try {
  const notBefore = Date.now() + 10_000
  for (const name of ['kept', 'cancelled']) await billing.add({ kind: 'reminder' }, { name, notBefore })
  await billing.cancel('cancelled')
  await billing.add({ kind: 'fax' })
  const states = (await billing.list()).map(({ state }) => state)
  console.log(`Before the first worker: ${states.sort().join(', ')}`)

  const everySecond = { cron: '* * * * * *', timeZone: 'Europe/Berlin' }
  const schedules = await Promise.all(
    queues.map((queue) => queue.schedule('report', everySecond, { kind: 'report' })),
  )
  const stop = new AbortController()
  const running = Promise.all(queues.map((queue) => queue.run(handle, { signal: stop.signal })))

  for (const id of [1, 2, 3]) {
    const firstStep = (id - 1) * STEPS_PER_KILL
    await addCharges(queues[0], firstStep)
    await brokers.kill(id)
    const again = await addCharges(queues[1], firstStep)
    const count = again.filter(({ duplicate }) => duplicate).length
    console.log(`Killed broker ${id}; ${count} of ${again.length} repeated sends were duplicates`)
    await brokers.start(id)
    await until('all replicas are in sync', async () => {
      const names = (await admin.listTopics({ includeInternal: true })).map(({ name }) => name)
      return (await admin.describeTopics(names)).every(({ partitions }) =>
        partitions.every(({ isr }) => isr.length === 3),
      )
    })
  }

  await Promise.all(schedules.map((schedule) => schedule.close()))
  await until('the queue is empty', async () => (await billing.list()).length === 0)
  stop.abort()
  await running

  for (const done of charges.values())
    assert.deepEqual(
      done.map(({ step }) => step),
      [...Array(3 * STEPS_PER_KILL).keys()],
    )
  console.log(`Each account was charged ${3 * STEPS_PER_KILL} times, in order`)
  assert.deepEqual([...reminders.keys()], ['kept'])
  assert.ok(reminders.get('kept') >= notBefore)
  console.log('The reminder outlasted retention and was not early')
  const times = [...ticks.values()]
  assert.deepEqual(
    times,
    times.map((_, index) => times[0] + 1000 * index),
  )
  console.log(`The schedule sent ${times.length} ticks, each once`)
  const [{ cancelled, dropped, expired }] = await admin.describeQueues(['billing'])
  const [letter] = await admin.listDeadLetters('billing')
  console.log(`Cancelled ${cancelled}, dropped ${dropped}, expired ${expired}; dead letter: ${letter.value}`)
} finally {
  await Promise.all(apps.map((app) => app.close()))
  await brokers.stop()
}
