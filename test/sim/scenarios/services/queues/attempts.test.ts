/** An attempt means that a handler ran: lost responses, last attempts, high limits and suspects. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { RetryError, text } from '../../../../../src/index.ts'
import { simulate } from '../../../../../src/testing.ts'

const NEVER = new Promise(() => undefined)
const SEEDS = Array.from({ length: Number(process.env['SEEDS'] ?? 8) }, (_, at) => at + 1)

async function start({ brokers = 1, seed = 1, ...queue } = {}) {
  const world = await simulate({ brokers, seed })
  onTestFinished(() => world.close())
  const client = world.client('operator')
  const admin = client.admin()
  await world.run(admin.createQueue('q', { partitions: brokers, retryBackoffMs: 0, ...queue }))
  const describeQueue = async () => (await world.run(admin.describeQueues(['q'])))[0]
  return {
    world,
    client,
    describeQueue,
    send(count, prefix = 'job') {
      const records = Array.from({ length: count }, (_, at) => ({
        topic: 'q',
        partition: at % brokers,
        value: `${prefix} ${at}`,
      }))
      return world.run(client.producer().sendAll(records))
    },
    work(name, handler, options = {}) {
      const worker = world.client(name).queue({ group: 'q', topics: ['q'], value: text })
      void worker.run(handler, { onError: () => undefined, ...options })
      return worker
    },
    async deadLetters() {
      for (let count = 0; (await describeQueue()).depth > 0; count++) {
        expect(count, 'seconds until the queue is empty').toBeLessThan(120)
        await world.clock.advance(1000)
      }
      const letters = await world.run(admin.listDeadLetters('q', { limit: 10_000 }))
      return letters.map(({ value }) => text.deserialize(value))
    },
  }
}

describe('Q17: no attempt is used without a start while the worker lives', () => {
  it.each([...new Set([...SEEDS, 34])])('through lost responses and restarts: seed %i', async (seed) => {
    const [brokers, deliveryLimit] = [seed % 2 === 0 ? 3 : 1, 1 + (seed % 3)]
    const { world, send, work, deadLetters } = await start({ brokers, seed, deliveryLimit })
    const machine = world.machine('a')
    const pick = (count) => Math.floor(machine.random() * count)
    const nodes = Array.from({ length: brokers }, (_, at) => world.broker(at + 1))
    const names = nodes.map(({ name }) => name)
    const attempts = new Map()
    const [running, overlaps] = [new Set(), []]
    let failsAll = true
    const handler = async ({ value, deliveryCount }) => {
      if (running.has(value)) overlaps.push(value)
      running.add(value)
      attempts.set(value, [...(attempts.get(value) ?? []), deliveryCount])
      await machine.clock.sleep(pick(50) === 0 ? 700 : pick(8))
      running.delete(value)
      if (failsAll || pick(2) === 0) throw new Error('down')
    }
    for (const name of ['a', 'b']) await world.run(work(name, handler).ready())
    const rounds = 10
    for (let round = 0; round < rounds; round++) {
      const node = nodes[pick(brokers)]
      await send(60, `round ${round}`)
      await world.clock.advance(pick(10))
      failsAll = round % 2 === 0
      const fault = pick(5)
      if (fault === 0) await world.run(node.stop())
      else if (fault === 1) node.kill()
      else {
        world.cut(names, ['a', 'b'])
        await world.clock.advance(1 + pick(100))
        world.reset(names, ['a', 'b'])
        world.heal()
      }
      if (fault < 2) await world.run(node.restart())
      await world.run(world.untilWhole())
    }
    const letters = await deadLetters()
    expect(attempts.size).toBe(60 * rounds)
    expect([...attempts].filter(([, counts]) => counts.some((count, at) => count !== at + 1))).toEqual([])
    expect(letters.filter((value) => attempts.get(value).length < deliveryLimit)).toEqual([])
    expect(overlaps).toEqual([])
  })

  it.each([
    ['returns after its grace', 7000, false],
    ['closes at once', 0, true],
    ['closes during a short outage', 1000, true],
  ])('when a worker loses a response and %s', async (_, outageMs, closes) => {
    const { world, send, work, deadLetters } = await start({ deliveryLimit: 1 })
    const [worker, broker] = [work('a', () => undefined), [world.broker(1).name]]
    await world.run(worker.ready())
    world.cut(broker, ['a'])
    await send(5)
    await world.clock.advance(100)
    world.heal()
    world.reset(broker, ['a'])
    world.partition(broker, ['a'])
    const closing = closes ? worker.close() : Promise.resolve()
    await world.clock.advance(outageMs)
    world.heal()
    await world.run(closing)
    work('b', () => undefined)
    expect(await deadLetters()).toEqual([])
  })

  it('when a busy worker loses a response, and returns after its grace', async () => {
    const { world, send, work, deadLetters } = await start({ deliveryLimit: 1 })
    const [started, broker] = [new Set(), [world.broker(1).name]]
    await send(1, 'slow')
    work(
      'a',
      ({ value }) => (started.add(value), value === 'slow 0' && world.machine('a').clock.sleep(20_000)),
    )
    await world.run(() => started.size === 1)
    await world.clock.advance(200)
    world.cut(broker, ['a'])
    await send(5)
    await world.clock.advance(1500)
    world.heal()
    world.reset(broker, ['a'])
    world.partition(broker, ['a'])
    await world.clock.advance(7000)
    world.heal()
    expect((await deadLetters()).filter((value) => !started.has(value))).toEqual([])
    expect(started.size).toBe(6)
  })

  it('when a response vanishes on a connection that stays open', async () => {
    const { world, send, work, deadLetters } = await start({ deliveryLimit: 1 })
    let count = 0
    await world.run(work('a', () => count++).ready())
    world.cut([world.broker(1).name], ['a'])
    await send(5)
    await world.clock.advance(21_000)
    world.heal()
    await world.clock.advance(1)
    expect(await deadLetters()).toEqual([])
    expect(count).toBe(5)
  })
})

describe("Q18: a queue's last attempts", () => {
  it.each([
    { brokers: 1, deliveryLimit: 2 },
    { brokers: 1, deliveryLimit: 4 },
    { brokers: 3, deliveryLimit: 3 },
  ])('go only to free slots: %j', async (options) => {
    const { world, send, work, deadLetters } = await start(options)
    await send(3000)
    const started = new Set()
    const handler = ({ value, deliveryCount }) => {
      if (deliveryCount < options.deliveryLimit) throw new Error('down')
      if (started.size === 1000) return NEVER
      started.add(value)
    }
    work('a', handler, { reconnectGraceMs: 0 })
    await world.run(() => started.size === 1000)
    world.machine('a').kill()
    work('b', () => undefined)
    expect((await deadLetters()).filter((value) => !started.has(value)).length).toBeLessThanOrEqual(8)
  })

  it.each(SEEDS)('do not wait behind what other brokers have sent: seed %i', async (seed) => {
    const { world, send, work, deadLetters } = await start({
      brokers: 3,
      seed,
      deliveryLimit: 2,
      retryBackoffMs: 20,
    })
    const machine = world.machine('a')
    const started = new Set()
    let [count, hungCount] = [0, 0]
    await send(3000)
    const handler = ({ value, deliveryCount }) => {
      if (deliveryCount === 2) started.add(value)
      if (++count > 1000) return (hungCount++, NEVER)
      if (deliveryCount === 1 && machine.random() < 0.2) throw new Error('down')
    }
    work('a', handler, { reconnectGraceMs: 0 })
    await world.run(() => hungCount === 8)
    await world.clock.advance(20)
    machine.kill()
    work('b', () => undefined)
    expect((await deadLetters()).filter((value) => !started.has(value))).toEqual([])
  })

  it.each([1, 3])('fill all slots of a worker that would prefetch, on %i brokers', async (brokers) => {
    const { world, send, work } = await start({ brokers, deliveryLimit: 3, retryBackoffMs: 300 })
    const { clock } = world.machine('a')
    let [runningCount, runningMax] = [0, 0]
    await send(40, 'failing')
    const handler = async ({ value, deliveryCount }) => {
      if (value.startsWith('job')) return clock.sleep(20)
      if (deliveryCount < 3) throw new Error('down')
      runningMax = Math.max(runningMax, ++runningCount)
      await clock.sleep(2000)
      runningCount--
    }
    work('a', handler, { concurrency: 20 })
    await send(3000)
    await world.run(() => runningMax === 20, { limitMs: 5000 })
    expect(runningCount).toBe(20)
  })
})

describe('a queue with 100 attempts', () => {
  it('gives them all', async () => {
    const { send, work, deadLetters } = await start({ deliveryLimit: 100 })
    await send(1)
    let count = 0
    work('a', () => Promise.reject(new Error(`attempt ${++count}`)))
    expect(await deadLetters()).toHaveLength(1)
    expect(count).toBe(100)
  })

  it("gives a job its own, above the queue's", async () => {
    const { world, client, work, deadLetters } = await start({ deliveryLimit: 2 })
    await world.run(client.jobs('q').add('job', { deliveryLimit: 12 }))
    let count = 0
    work('a', () => Promise.reject(new Error(`attempt ${++count}`)))
    expect(await deadLetters()).toHaveLength(1)
    expect(count).toBe(12)
  })

  it('isolates a job after its fifth crash', async () => {
    const { world, send, work, describeQueue } = await start({ deliveryLimit: 100 })
    await send(4)
    const heldCounts = []
    for (let crash = 0; crash < 6; crash++) {
      work(`worker-${crash}`, () => NEVER, { reconnectGraceMs: 0 })
      await world.clock.advance(1000)
      heldCounts.push((await describeQueue()).inFlight)
      world.machine(`worker-${crash}`).kill()
    }
    expect(heldCounts).toEqual([4, 4, 4, 4, 4, 1])
  })
})

it('a postponement clears the suspicion of a job', async () => {
  const { world, send, work, describeQueue } = await start({ deliveryLimit: 2 })
  await send(4)
  work('a', () => NEVER, { reconnectGraceMs: 0 })
  await world.clock.advance(1000)
  world.machine('a').kill()
  const polled = new Set()
  work('b', ({ value }) => {
    if (polled.has(value)) return NEVER
    polled.add(value)
    throw new RetryError('not ready', { afterMs: 500, usesAttempt: false })
  })
  await world.clock.advance(3000)
  expect((await describeQueue()).inFlight).toBe(4)
})

it('delayed jobs that became due without a worker go by their due times', async () => {
  const { world, client, work } = await start()
  const jobs = client.jobs('q')
  for (const seconds of [4, 2, 3, 1])
    await world.run(jobs.add(seconds, { notBefore: new Date(world.clock.now() + 1000 * seconds) }))
  await world.clock.advance(5000)
  const ran = []
  work('a', ({ value }) => ran.push(value), { concurrency: 1 })
  await world.run(() => ran.length === 4)
  expect(ran).toEqual(['1', '2', '3', '4'])
})

it.each(['ascending', 'shuffled'])('Q15: so do more than the leader tracks one by one: %s', async (order) => {
  const { world, client, send, work } = await start()
  const [count, startMs, producer] = [5000, world.clock.now(), client.producer()]
  const sendOne = (_, at) => {
    const rank = order === 'ascending' ? at : (at * 7919) % count
    return producer.send({ topic: 'q', value: `${rank}` }, { notBefore: new Date(startMs + 5000 + rank) })
  }
  await world.run(Promise.all(Array.from({ length: count }, sendOne)))
  await send(100)
  await world.clock.advance(20_000)
  const ran = []
  work('a', ({ value }) => ran.push(value), { concurrency: 1, prefetch: 0 })
  await world.run(() => ran.length === count + 100)
  expect(ran.findLastIndex((value) => value.startsWith('job'))).toBeLessThan(400)
  // The first fetches come before the leader has read all of them.
  const ranks = ran
    .filter((value) => !value.startsWith('job'))
    .map(Number)
    .slice(50)
  expect(ranks.filter((rank, at) => rank < ranks[at - 1])).toEqual([])
})

it('Q15: jobs that have waited for their key run after the limit is removed, beside due ones', async () => {
  const { world, client, send, work } = await start({ keyConcurrency: 1 })
  const recordOf = (_, at) => ({ topic: 'q', key: `${at % 40}`, value: `keyed ${at}` })
  await send(20, 'throttled')
  await world.run(client.producer().sendAll(Array.from({ length: 200 }, recordOf)))
  const ran = new Set()
  const handler = async ({ value }) => {
    await world.machine('a').clock.sleep(50)
    if (value.startsWith('throttled')) throw new RetryError('later', { afterMs: 1, usesAttempt: false })
    ran.add(value)
  }
  work('a', handler, { concurrency: 2 })
  await world.run(() => ran.size > 60)
  await world.run(client.admin().configureQueue('q', { keyConcurrency: 0 }))
  await world.clock.advance(20_000)
  expect(ran.size).toBe(200)
})

it('Q15: postponed jobs that are returned unstarted do not take the share of new ones', async () => {
  const { world, send, work } = await start()
  await send(400, 'throttled')
  const { clock } = world.machine('a')
  const ran = []
  let isSlow = false
  work('a', async ({ value }) => {
    if (isSlow) await clock.sleep(200)
    if (isSlow) ran.push(value)
    if (value.startsWith('throttled')) throw new RetryError('later', { afterMs: 1, usesAttempt: false })
  })
  await world.clock.advance(300)
  isSlow = true
  await send(100)
  await world.run(() => ran.length >= 60)
  expect(ran.filter((value) => value.startsWith('job')).length).toBeGreaterThanOrEqual(20)
})

it.each([
  ['postponed jobs on one of three brokers', { brokers: 3 }, { partitions: 1 }, {}],
  ['new jobs on one of three brokers', { brokers: 3 }, {}, { partitions: 1 }],
  [
    'a rate limit, and postponed jobs in one partition',
    { partitions: 6, rateLimit: 40 },
    { partitions: 1 },
    { partitions: 6 },
  ],
  [
    'a rate limit, and new jobs in one partition',
    { brokers: 3, partitions: 6, rateLimit: 40 },
    { partitions: 6 },
    { partitions: 1 },
  ],
  ['new jobs of few keys', { keyConcurrency: 2 }, { keys: 100 }, { keys: 3 }],
  ['postponed jobs of few keys', { keyConcurrency: 2 }, { keys: 3 }, { keys: 60 }],
])('Q15: each side gets a third, with %s', async (_, options, throttled, fresh) => {
  const { world, client, work } = await start(options)
  const send = (value, { partitions = options.brokers ?? 1, keys }) => {
    const recordOf = (_, at) => ({
      topic: 'q',
      partition: at % partitions,
      key: keys && `${value} ${at % keys}`,
      value,
    })
    return world.run(client.producer().sendAll(Array.from({ length: 600 }, recordOf)))
  }
  const ran = []
  await send('throttled', throttled)
  work('a', async ({ value }) => {
    ran.push(value)
    await world.machine('a').clock.sleep(50)
    if (value === 'throttled') throw new RetryError('later', { afterMs: 1, usesAttempt: false })
  })
  await world.run(() => ran.length > 1500)
  await send('new', fresh)
  const first = ran.length + 50
  await world.run(() => ran.length > first + 300)
  const share = ran.slice(first, first + 300).filter((value) => value === 'new').length / 300
  expect(Math.min(share, 1 - share)).toBeGreaterThanOrEqual(1 / 3)
})
