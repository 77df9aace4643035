/** Handlers that ignore their signal: abandonment, and the keys that they hold. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { findQueueNotes } from '../../../../src/health/queue-findings.ts'
import { withHeldKeys } from '../../../../src/health/queue-held-keys.ts'
import { simulate } from '../../../../src/testing.ts'

const NEVER = new Promise(() => undefined)

async function start(settings = {}, { seed = 1, brokers = 1 } = {}) {
  const world = await simulate({ brokers, seed })
  onTestFinished(() => world.close())
  const client = world.client('operator')
  const jobs = client.jobs('q', settings)
  await world.run(jobs.configure())
  return {
    world,
    jobs,
    admin: client.admin(),
    add: (value, options = {}) => world.run(jobs.add(value, options)),
    pass: (ms) => world.machine('operator').clock.sleep(ms),
    logged: (event) => world.said.filter(({ fields }) => fields.event === event).length,
    work(name, handler, options = {}, isPlain = false) {
      const own = world.client(name)
      const value = { deserialize: (bytes) => JSON.parse(Buffer.from(bytes).toString()) }
      const worker = isPlain ? own.queue({ group: 'q', topics: ['q'], value }) : own.jobs('q')
      const running = worker.run(handler, { onError: () => undefined, ...options })
      return { close: () => own.close(), running }
    },
  }
}

describe('a hung handler', () => {
  it.each([1, 2, 8])('frees one of %i slots after the grace', async (concurrency) => {
    const { world, add, work, logged } = await start({ deliveryLimit: 2 })
    const runs = []
    work('first', ({ value }) => (runs.push(value), value === 'hangs' && NEVER), {
      handlerTimeoutMs: 500,
      concurrency,
    })
    for (let count = 0; count < 10; count++) await add('hangs')
    await world.clock.advance(130_000)
    await add('fine')
    await world.clock.advance(1000)
    expect([runs.length, runs.at(-1)]).toEqual([21, 'fine'])
    expect([logged('client.handler_abandoned'), logged('client.worker_stuck')]).toEqual([20, 0])
  })

  it('keeps its slot at the limit, until an abandoned one ends', async () => {
    const { world, jobs, work, logged } = await start({ deliveryLimit: 2, retryBackoffMs: 300_000 })
    const ends = []
    await world.run(Promise.all(Array.from({ length: 150 }, () => jobs.add(1))))
    work('first', () => new Promise((resolve) => ends.push(resolve)), { handlerTimeoutMs: 100 })
    await world.clock.advance(100_000)
    expect([ends.length, logged('client.worker_stuck')]).toEqual([108, 1])
    ends[0]()
    await world.clock.advance(1000)
    expect(ends).toHaveLength(109)
  })
})

describe('in a queue that limits keys', () => {
  async function berlinAndParis(options, { isPlain = false, stops = false, slowMs = 200_000 } = {}) {
    const all = await start({ orderByKey: true })
    const { world, add, work, pass } = all
    const writes = []
    let isFirst = true
    const handler = async ({ value }) => {
      if (isFirst) await ((isFirst = false), pass(slowMs))
      writes.push(value)
    }
    for (const city of ['Berlin', 'Paris']) await add(city, { key: 'ada' })
    const first = work('first', handler, options, isPlain)
    await world.run(() => !isFirst)
    let isClosed = false
    if (stops) void first.close().then(() => (isClosed = true))
    return { ...all, writes, handler, isClosed: () => isClosed }
  }

  it.each([false, true])(
    'a timed-out handler keeps its key, but not its slot; plain: %s',
    async (isPlain) => {
      const options = { handlerTimeoutMs: 1000, concurrency: 1 }
      const { world, admin, add, writes, logged } = await berlinAndParis(options, { isPlain })
      const notes = async () => {
        const queues = await world.run(admin.describeQueues(['q']))
        const notes = findQueueNotes(await world.run(withHeldKeys(admin, queues, {})))
        return notes.map(({ message }) => message)
      }
      expect(await notes()).toEqual([])
      await add('Rome', { key: 'bob' })
      await world.clock.advance(7000)
      expect([writes, logged('client.key_held')]).toEqual([['Rome'], 1])
      expect(await notes()).toEqual([expect.stringContaining('hold their keys: "ada" (job q:0:0)')])
      await world.clock.advance(200_000)
      expect([writes, await notes()]).toEqual([['Rome', 'Berlin', 'Berlin', 'Paris'], []])
    },
  )

  it.each([
    [{}, ['Berlin', 'Paris']],
    [{ handlerTimeoutMs: 1000 }, ['Berlin', 'Berlin', 'Paris']],
    [{ handlerTimeoutMs: 1000, handlerGraceMs: Infinity }, ['Berlin', 'Berlin', 'Paris']],
  ])('a stop waits for the handler: %j', async (options, expected) => {
    const { world, work, writes, handler, isClosed } = await berlinAndParis(options, { stops: true })
    work('second', handler)
    await world.clock.advance(190_000)
    expect([writes, isClosed()]).toEqual([[], false])
    await world.clock.advance(15_000)
    expect([writes, isClosed()]).toEqual([expected, true])
  })

  it.each([
    [{ drainTimeoutMs: 2000 }, true],
    [{ drainTimeoutMs: 2000, handlerTimeoutMs: 500, handlerGraceMs: Infinity }, true],
    [{ handlerGraceMs: 2000 }, true],
    [{ handlerGraceMs: 2000, handlerTimeoutMs: 500 }, false],
  ])('%j hands the key over', async (options, stops) => {
    const { world, work, writes, handler, isClosed } = await berlinAndParis(options, { stops })
    work('second', handler)
    await world.clock.advance(36_000)
    expect([writes, isClosed()]).toEqual([['Berlin', 'Paris'], stops])
  })

  it('a job without a key is handed over', async () => {
    const { world, add, work } = await start({ orderByKey: true })
    let count = 0
    await add(1)
    work('first', () => ++count === 1 && NEVER, { handlerTimeoutMs: 500 })
    await world.clock.advance(7000)
    expect(count).toBe(2)
  })

  it('a handler that returns on its signal has not completed its job', async () => {
    const { world, add, work } = await start({ orderByKey: true, outcomes: true })
    const job = await add(1, { key: 'ada' })
    let hasStarted = false
    const first = work('first', (_job, { signal }) => {
      hasStarted = true
      return new Promise((resolve) => signal.addEventListener('abort', () => resolve('aborted')))
    })
    await world.run(() => hasStarted)
    await world.run(first.close())
    work('second', () => 'done')
    expect(await world.run(job.result())).toBe('done')
  })

  it.each([1, 2, 3, 4])(
    'no two handlers of a key overlap through timeouts and stops; seed %i',
    async (seed) => {
      const { world, jobs, work, pass } = await start(
        { orderByKey: true, partitions: 3 },
        { seed, brokers: 3 },
      )
      let state = seed
      const below = (limit) => (state = (state * 48_271) % 2_147_483_647) % limit
      const [running, last, faults] = [new Set(), new Map(), []]
      const handler = async ({ value: { key, index }, deliveryCount }) => {
        if (running.has(key) || index < (last.get(key) ?? 0)) faults.push(`${key} ${index}`)
        running.add(key)
        await pass(deliveryCount < 3 && below(4) === 0 ? below(50_000) : below(200))
        running.delete(key)
        last.set(key, index)
      }
      const values = Array.from({ length: 30 }, (_, index) => ({ key: `k${index % 5}`, index }))
      await world.run(Promise.all(values.map((value) => jobs.add(value, { key: value.key }))))
      const options = () => ({ concurrency: 1 + below(4), handlerTimeoutMs: [1000, undefined][below(2)] })
      let worker = work('w0', handler, options())
      for (let round = 1; round < 8; round++) {
        await world.clock.advance(below(20_000))
        void worker.close()
        worker = work(`w${round}`, handler, options(), below(2) === 0)
      }
      await world.run(() => values.slice(-5).every(({ key, index }) => last.get(key) === index), {
        limitMs: 400_000,
      })
      expect(faults).toEqual([])
    },
  )
})
