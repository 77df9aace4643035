/** The behaviour of `client.queue()` that Millrace and Apache Kafka must both support. */
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { json, RejectError, text } from '../../../src/index.ts'
import { until } from '../../support/cluster-processes.ts'

/** Broker settings that the suite needs. */
export const QUEUE_SETTINGS = { 'group.share.min.record.lock.duration.ms': '1000' }

let queueCount = 0

/** A new topic with these values, and a queue of the same name that starts at its beginning. */
export async function createQueue(
  client,
  values,
  { partitions = 1, producer: options = {}, ...settings } = {},
) {
  const name = `jobs-${++queueCount}`
  const admin = client.admin()
  await admin.createTopics([{ name, partitions }])
  await admin.configureQueue(name, { from: 'beginning', ...settings })
  await using producer = client.producer(options)
  await producer.sendAll(values.map((value, at) => ({ topic: name, partition: at % partitions, value })))
  const describe = async () => (await admin.describeQueues([name]))[0]
  return {
    name,
    describe,
    emptied: () => until('the queue is empty', async () => (await describe()).depth === 0, 60_000),
    /** Starts a worker. `settled` and `errors` collect its callbacks. */
    work(handler, runOptions = {}, queueOptions = {}) {
      const queue = client.queue({ group: name, topics: [name], value: text, ...queueOptions })
      const settled = []
      const errors = []
      const running = queue.run(handler, {
        onSettled: (outcome, { value, deliveryCount }) =>
          settled.push(`${value} ${deliveryCount} ${outcome}`),
        onError: (error) => errors.push(error),
        ...runOptions,
      })
      const failed = running.then(() => new Promise(() => undefined))
      failed.catch(() => undefined)
      const settle = (count) =>
        Promise.race([failed, until(`${count} records are settled`, () => settled.length >= count, 60_000)])
      return { queue, running, settled, errors, settle }
    },
  }
}

export function gate() {
  let open
  const opened = new Promise((resolve) => (open = resolve))
  return { open, opened }
}

export const numbered = (count) => Array.from({ length: count }, (_, at) => String(at))
const aborted = (signal) => new Promise((resolve) => signal.addEventListener('abort', resolve))

export function queueSuite(newClient) {
  function connect() {
    const client = newClient()
    onTestFinished(() => client.close())
    return client
  }

  it('accepts on return, retries on a throw and stops at a RejectError or the delivery limit', async () => {
    const jobs = await createQueue(connect(), ['poison', 'flaky', 'bad', 'good'], { deliveryLimit: 3 })
    const worker = jobs.work(({ value, deliveryCount }) => {
      if (value === 'bad') throw new RejectError('bad')
      if (value === 'poison' || (value === 'flaky' && deliveryCount === 1)) throw new Error(value)
    })
    await worker.settle(7)
    await jobs.emptied()
    expect(worker.settled.sort()).toEqual([
      'bad 1 rejected',
      'flaky 1 released',
      'flaky 2 accepted',
      'good 1 accepted',
      'poison 1 released',
      'poison 2 released',
      'poison 3 released',
    ])
    expect(worker.errors).toHaveLength(5)
  })

  it('shares one partition between workers, each within its concurrency', async () => {
    const jobs = await createQueue(connect(), numbered(40))
    const { open, opened } = gate()
    const started = [0, 0, 0]
    const workers = started.map((_, at) => jobs.work(() => (started[at]++, opened), { concurrency: 2 }))
    await until('all slots are taken', () => started.every((count) => count >= 2), 60_000)
    expect((await jobs.describe()).members).toHaveLength(3)
    expect(started).toEqual([2, 2, 2])
    open()
    const settled = () => workers.flatMap((worker) => worker.settled)
    await until('all are settled', () => settled().length >= 40, 60_000)
    expect(settled().sort()).toEqual(
      numbered(40)
        .map((value) => `${value} 1 accepted`)
        .sort(),
    )
  })

  it('reads compressed batches of several partitions with prefetch', async () => {
    const jobs = await createQueue(connect(), numbered(300), {
      partitions: 3,
      producer: { compression: 'lz4' },
    })
    const worker = jobs.work(() => undefined, { prefetch: 25 })
    await worker.settle(300)
    expect(worker.settled.sort()).toEqual(
      numbered(300)
        .map((value) => `${value} 1 accepted`)
        .sort(),
    )
  })

  it('drains: handles what it has acquired, lets handlers produce, and leaves the group', async () => {
    const client = connect()
    const jobs = await createQueue(client, numbered(3))
    const producer = client.producer()
    await client.admin().createTopics([{ name: `${jobs.name}-results` }])
    const [started, finish] = [gate(), gate()]
    const worker = jobs.work(
      async ({ value }, { signal }) => {
        started.open()
        await finish.opened
        await producer.send({ topic: `${jobs.name}-results`, value })
        signal.throwIfAborted()
      },
      { concurrency: 1, prefetch: 2 },
    )
    await started.opened
    const closing = client.close()
    finish.open()
    await Promise.all([closing, worker.running])
    expect(worker.settled).toEqual(['0 1 accepted', '1 1 accepted', '2 1 accepted'])
    expect((await connect().admin().describeQueues([jobs.name]))[0].members).toEqual([])
  })

  it('releases a record whose handler outlasts the drain, and can run again', async () => {
    const jobs = await createQueue(connect(), ['stuck'])
    const stop = new AbortController()
    let handlerSignal
    const worker = jobs.work(
      (_, { signal }) => {
        handlerSignal = signal
        stop.abort()
        return gate().opened
      },
      { signal: stop.signal, drainTimeoutMs: 10 },
    )
    await worker.running
    expect(handlerSignal.aborted).toBe(true)
    const counts = []
    await worker.queue.run(({ deliveryCount }) => void (counts.push(deliveryCount), worker.queue.close()))
    expect(counts).toEqual([2])
  })

  it('retries a record whose handler times out', async () => {
    const jobs = await createQueue(connect(), ['slow'])
    const worker = jobs.work(({ deliveryCount }, { signal }) => deliveryCount === 1 && aborted(signal), {
      handlerTimeoutMs: 20,
    })
    await worker.settle(2)
    expect(worker.settled).toEqual(['slow 1 released', 'slow 2 accepted'])
    expect(worker.errors).toMatchObject([{ code: 'CLIENT_TIMED_OUT', offset: 0 }])
  })

  it('continues past a record that it cannot deserialize', async () => {
    const client = connect()
    const jobs = await createQueue(client, ['{', '1'], { deliveryLimit: 2 })
    const offsets = []
    client.on('deserializeError', ({ record }) => offsets.push(record.offset))
    const worker = jobs.work(() => undefined, {}, { value: json() })
    await worker.settle(1)
    await jobs.emptied()
    expect([worker.settled, offsets]).toEqual([['1 1 accepted'], [0, 0]])
  })

  it('skips aborted records and transaction markers with read_committed', async () => {
    const client = connect()
    const jobs = await createQueue(client, [], { isolation: 'read_committed' })
    const producer = client.producer({ transactionalId: jobs.name })
    for (const value of ['abort', 'commit']) {
      const transaction = await producer.beginTransaction()
      await transaction.send({ topic: jobs.name, value })
      await transaction[value]()
    }
    const worker = jobs.work(() => undefined)
    await worker.settle(1)
    await jobs.emptied()
    expect(worker.settled).toEqual(['commit 1 accepted'])
  })

  it('renews the lock of a handler that outlasts it', async () => {
    const jobs = await createQueue(connect(), ['long'], { lockDurationMs: 5000 })
    const started = gate()
    const worker = jobs.work(() => (started.open(), sleep(5500)), { concurrency: 1 })
    await started.opened
    const rival = jobs.work(() => undefined)
    await worker.settle(1)
    expect([worker.settled, rival.settled]).toEqual([['long 1 accepted'], []])
  })

  it('starts where `from` says', async () => {
    const client = connect()
    const jobs = await createQueue(client, ['old'], { from: 'end' })
    const late = jobs.work(() => undefined)
    const early = jobs.work(() => undefined, {}, { group: `${jobs.name}-all`, from: 'beginning' })
    await late.queue.ready()
    const producer = client.producer()
    // Kafka may choose the start offset after it has responded to the first fetch.
    const sendUntilSeen = async () => (
      await producer.send({ topic: jobs.name, value: 'new' }),
      late.settled.length > 0
    )
    await until('a new record arrives', sendUntilSeen, 60_000)
    await until('the old record arrives', () => early.settled.includes('old 1 accepted'), 60_000)
    expect(new Set(late.settled)).toEqual(new Set(['new 1 accepted']))
  })

  it('lists, describes, resets and deletes a queue', async () => {
    const client = connect()
    const admin = client.admin()
    const jobs = await createQueue(client, numbered(3), { deliveryLimit: 4 })
    const { name } = jobs
    const rewind = () => admin.alterQueueOffsets(name, [{ topic: name, partition: 0, offset: 1 }])
    const worker = jobs.work(() => undefined)
    await worker.settle(3)
    await jobs.emptied()
    expect(await admin.listGroups({ kinds: ['share'] })).toContainEqual(
      expect.objectContaining({ groupId: name, kind: 'share' }),
    )
    expect(await admin.describeGroups([name])).toMatchObject([
      { kind: 'share', members: [{ assignment: [{ topic: name }] }] },
    ])
    await expect(rewind()).rejects.toMatchObject({ code: 'NON_EMPTY_GROUP' })
    await worker.queue.close()
    await rewind()
    expect(await jobs.describe()).toMatchObject({
      state: 'Empty',
      settings: { from: 'beginning', deliveryLimit: 4, lockDurationMs: 30_000 },
      partitions: [{ topic: name, partition: 0, startOffset: 1 }],
    })
    await admin.deleteQueueOffsets(name, [name])
    expect((await jobs.describe()).partitions).toEqual([])
    await admin.deleteGroups([name])
    await expect(jobs.describe()).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
  })

  it('fails for the ID of a consumer group', async () => {
    const client = connect()
    const jobs = await createQueue(client, [])
    await client.consumer({ group: jobs.name, topics: [jobs.name] }).ready()
    const { running, queue } = jobs.work(() => undefined)
    const results = await Promise.allSettled([running, queue.ready()])
    expect(results.map(({ reason }) => reason?.code)).toEqual(['GROUP_ID_NOT_FOUND', 'GROUP_ID_NOT_FOUND'])
  })
}
