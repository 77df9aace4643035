/** Our workers on simulated clusters: crashing jobs, idle workers, new partitions, dead letters and shutdown. */
import { describe, expect, it, onTestFinished } from 'vitest'
import { RejectError, text } from '../../../../src/index.ts'
import { simulate } from '../../../../src/testing.ts'

const NEVER = new Promise(() => undefined)
const numbered = (count, prefix = 'job') => Array.from({ length: count }, (_, at) => `${prefix} ${at}`)

/** A worker would give the queue other values for these. */
const KAFKA_DEFAULTS = {
  deliveryLimit: 5,
  retryBackoffMs: 0,
  delays: false,
  adaptivePrefetch: false,
  isolation: 'read_uncommitted',
}

async function start({ brokers = 3, partitions = 3, topicConfigs = {}, ...settings } = {}) {
  const world = await simulate({ brokers })
  onTestFinished(() => world.close())
  const client = world.client('operator')
  const admin = client.admin()
  await world.run(
    admin.createTopics([
      { name: 'jobs', partitions, configs: { 'deduplication.window.ms': 0, ...topicConfigs } },
      { name: 'dead', partitions: 1 },
    ]),
  )
  await world.run(
    admin.configureQueue('q', { ...KAFKA_DEFAULTS, from: 'beginning', deadLetterTopic: 'dead', ...settings }),
  )
  const describeQueue = async () => (await world.run(admin.describeQueues(['q'])))[0]
  return {
    world,
    admin,
    client,
    describeQueue,
    send: (values, count = partitions, topic = 'jobs') =>
      world.run(
        client.producer().sendAll(values.map((value, at) => ({ topic, partition: at % count, value }))),
      ),
    work(name, handler, options = {}, { topics = ['jobs'], ...clientOptions } = {}) {
      const queue = world.client(name, clientOptions).queue({ group: 'q', topics, value: text })
      return { queue, running: queue.run(handler, { onError: () => undefined, ...options }) }
    },
    async deadLetters() {
      for (let count = 0; count < 100; count++) {
        await world.clock.advance(1000)
        if ((await describeQueue()).depth === 0) return world.run(admin.listDeadLetters('q'))
      }
      throw new Error('Cannot list the dead letters: the queue does not become empty')
    },
  }
}

const valuesOf = (letters) => letters.map(({ value }) => text.deserialize(value))

describe('a job that crashes its worker', () => {
  it.each([
    { brokers: 1, partitions: 1, deliveryLimit: 5, fatalCount: 1, prefetch: 0 },
    { brokers: 3, partitions: 3, deliveryLimit: 5, fatalCount: 1, prefetch: 0 },
    { brokers: 3, partitions: 6, deliveryLimit: 2, fatalCount: 3, prefetch: 4 },
  ])('Q6: is the only one that is dead-lettered: %j', async ({ fatalCount, prefetch, ...options }) => {
    const { world, send, work, deadLetters } = await start(options)
    const fatal = numbered(fatalCount, 'fatal')
    await send([...fatal, ...numbered(7 * fatalCount)])
    const machine = world.machine('worker')
    const done = new Set()
    const supervisor = world.machine('supervisor').clock
    const handler = async ({ value }) => {
      await machine.clock.sleep(fatal.includes(value) ? 100 : 200)
      if (!fatal.includes(value)) return done.add(value)
      machine.kill()
      supervisor.after(100, () => (machine.restart(), work('worker', handler, { prefetch })))
      return NEVER
    }
    work('worker', handler, { prefetch })
    const letters = await deadLetters()
    expect(valuesOf(letters).sort()).toEqual(fatal)
    expect(letters[0].error).toContain('crashed')
    expect(done.size).toBe(7 * fatalCount)
  })

  it('is tried alone by a worker that never runs out of other jobs', async () => {
    const { world, send, work } = await start({ deliveryLimit: 2 })
    await send(['suspect'])
    let isHeld = false
    work('first', () => ((isHeld = true), NEVER), { concurrency: 1 })
    await world.run(() => isHeld)
    await send(numbered(3000))
    const { clock } = world.machine('second')
    let [runningCount, doneCount, besideSuspect] = [0, 0, null]
    work('second', async ({ value, offset }) => {
      runningCount++
      await clock.sleep(500 + 77 * (offset % 10))
      if (value === 'suspect') besideSuspect = runningCount - 1
      runningCount--
      doneCount++
    })
    await world.run(() => doneCount > 10)
    world.machine('first').kill()
    await world.run(() => besideSuspect !== null, { limitMs: 10_000 })
    expect(besideSuspect).toBe(0)
    await world.run(() => runningCount === 8)
  })
})

describe('workers', () => {
  it('take any ready job while one of them is busy', async () => {
    const { world, send, work } = await start()
    let [isLongRunning, doneCount] = [false, 0]
    const handler = ({ value }) => (value === 'long' ? ((isLongRunning = true), NEVER) : doneCount++)
    for (const name of ['a', 'b', 'c']) work(name, handler, { concurrency: 1 })
    await world.clock.advance(11_000)
    await send(['long'])
    await world.run(() => isLongRunning, { limitMs: 100 })
    await send(numbered(30))
    await world.run(() => doneCount === 30, { limitMs: 2000 })
  })

  it.each([1, 3])(
    'hold exactly concurrency + prefetch records when %i of three brokers have some',
    async (count) => {
      const { world, send, work, describeQueue } = await start()
      await world.run(work('a', () => NEVER, { concurrency: 3, prefetch: 2 }).queue.ready())
      await send(numbered(60), count)
      await world.clock.advance(5000)
      expect((await describeQueue()).inFlight).toBe(5)
    },
  )

  it('serve their brokers in turn', async () => {
    const { world, send, work } = await start()
    await send(numbered(300))
    const partitions = []
    work('a', ({ partition }) => (partitions.push(partition), world.machine('a').clock.sleep(20)), {
      concurrency: 1,
    })
    await world.run(() => partitions.length === 30)
    expect(new Set(partitions.slice(-6)).size).toBe(3)
  })

  it('take many jobs with each replicated write while handlers finish at once, and starve no broker', async () => {
    const { world, admin, send, work } = await start()
    await send(numbered(2400))
    const countWrites = async () => {
      const [{ partitions }] = await world.run(admin.describeTopics(['__consumer_offsets']))
      const wanted = partitions.map(({ partition }) => ({ topic: '__consumer_offsets', partition }))
      const ranges = await world.run(admin.listOffsetRanges(wanted))
      return ranges.reduce((sum, { endOffset }) => sum + endOffset, 0)
    }
    const servedAtMs = new Map()
    let [doneCount, waitMsMax] = [0, 0]
    work('a', ({ partition }) => {
      const nowMs = world.clock.elapsedMs
      waitMsMax = Math.max(waitMsMax, nowMs - (servedAtMs.get(partition) ?? nowMs))
      servedAtMs.set(partition, nowMs)
      doneCount++
    })
    await world.run(() => doneCount > 200)
    const [writesBefore, doneBefore] = [await countWrites(), doneCount]
    await world.run(() => doneCount > 1200)
    const writes = (await countWrites()) - writesBefore
    // Eight slots that are divided among three brokers give 3.
    expect((doneCount - doneBefore) / writes).toBeGreaterThan(6)
    expect(servedAtMs.size).toBe(3)
    expect(waitMsMax).toBeLessThan(200)
  })

  it.each([50, 1000])('keep their rate at the other brokers when one is %i ms away', async (delayMs) => {
    const { world, send, work } = await start()
    await send(numbered(3000))
    let doneCount = 0
    work('a', ({ partition }) => void (doneCount += Number(world.leaderOf('jobs', partition) !== 2)))
    await world.run(() => doneCount > 200)
    world.delay(['a'], ['b2'], [delayMs, delayMs])
    const startMs = world.clock.elapsedMs
    await world.run(() => doneCount > 1500)
    // The first late fetch may hold all slots.
    expect(world.clock.elapsedMs - startMs).toBeLessThan(2 * delayMs + 1500)
  })

  it('continue at the other brokers when one hangs during its turn', async () => {
    const { world, admin, send, work } = await start()
    await send(numbered(2400))
    const [{ partitions }] = await world.run(admin.describeTopics(['jobs']))
    const done = []
    work('a', ({ partition }) => done.push(partition))
    await world.run(
      () => done.length > 200 && new Set(done.slice(-24)).size === 1 && done.at(-40) !== done.at(-1),
    )
    const hung = done.at(-1)
    world.partition(['a'], [`b${partitions[hung].leader}`])
    const before = done.length
    await world.run(() => done.slice(before).filter((each) => each !== hung).length > 100, { limitMs: 5000 })
  })

  it('continue at the other brokers when one hangs during a fetch', async () => {
    const { world, send, work } = await start()
    await send(numbered(3000))
    let doneCount = 0
    work('a', () => (doneCount++, world.machine('a').clock.sleep(20)), { concurrency: 1 })
    await world.run(() => doneCount > 10)
    world.partition(['a'], ['b2'])
    const before = doneCount
    await world.run(() => doneCount > before + 20, { limitMs: 5000 })
  })

  it.each(['kill', 'pause'])(
    'stop within closeTimeoutMs after a %s of the broker, and report the record',
    async (fault) => {
      const { world, send, work } = await start({ brokers: 1, partitions: 1 })
      await send(['job'])
      const outcomes = []
      const stop = new AbortController()
      let stoppedMs
      const handler = () => {
        world.broker(1)[fault]()
        stoppedMs = world.clock.elapsedMs
        stop.abort()
      }
      const options = { signal: stop.signal, onSettled: (outcome) => outcomes.push(outcome) }
      await world.run(work('a', handler, options, { closeTimeoutMs: 2000 }).running)
      expect(world.clock.elapsedMs - stoppedMs).toBeLessThanOrEqual(2000)
      expect(outcomes).toEqual(['unconfirmed'])
    },
  )
})

describe('a queue that starts at the end', () => {
  it.each(['busy', 'stopped'])(
    'gets all of a partition or topic that is added while its worker is %s',
    async (state) => {
      const { world, admin, send, work, describeQueue } = await start({ partitions: 1, from: 'end' })
      await send(['before'])
      const seen = []
      let release
      const blocked = new Promise((resolve) => (release = resolve))
      const handler = ({ value }) => (seen.push(value), blocked)
      const startWorker = () => work('a', handler, { concurrency: 1 }, { topics: ['jobs', 'later'] }).queue
      const queue = startWorker()
      await world.run(queue.ready())
      await (state === 'busy' ? send(['long']) : world.run(queue.close()))
      await world.run(admin.createPartitions([{ name: 'jobs', count: 3 }]))
      await world.run(admin.createTopics([{ name: 'later', partitions: 1 }]))
      await send(numbered(30), 3)
      await send(['late'], 1, 'later')
      if (state === 'stopped') startWorker()
      await world.clock.advance(6000)
      const total = state === 'busy' ? 32 : 31
      expect((await describeQueue()).depth).toBe(total)
      release()
      await world.run(() => seen.length === total)
      expect(seen).not.toContain('before')
    },
  )
})

describe('dead letters', () => {
  it('do not include prefetched jobs that wait behind a long one at every shutdown', async () => {
    const { world, send, work, deadLetters } = await start({ brokers: 1, partitions: 1 })
    await send(['long', ...numbered(2)])
    const done = []
    const handler = ({ value }) => (value === 'long' ? NEVER : done.push(value))
    for (let count = 0; count < 6; count++) {
      const { queue } = work(`worker-${count}`, handler, { concurrency: 1, prefetch: 4, drainTimeoutMs: 100 })
      await world.clock.advance(2000)
      await world.run(queue.close())
    }
    expect(valuesOf(await deadLetters())).toEqual(['long'])
    expect(done.sort()).toEqual(numbered(2))
  })

  it('carry the bounded error of the last delivery, also across a restart', async () => {
    const { world, admin, send, work, deadLetters } = await start({
      brokers: 1,
      partitions: 1,
      deliveryLimit: 2,
    })
    await world.run(admin.createQueue('q', { topic: 'jobs' }))
    await world.run(admin.deleteTopics(['dead']))
    await send(['reject', 'throw', 'long'])
    work('a', ({ value, deliveryCount }) => {
      if (value === 'reject') throw new RejectError('no recipient')
      if (value === 'long') throw new RejectError('é'.repeat(100_000))
      throw new TypeError(`attempt ${deliveryCount}`, { cause: new Error('refused') })
    })
    await world.clock.advance(2000)
    world.broker(1).powerCut()
    await world.broker(1).restart()
    await world.run(
      world
        .client('other')
        .admin()
        .createTopics([{ name: 'dead', partitions: 1 }]),
    )
    expect((await deadLetters()).map(({ error }) => error)).toEqual([
      'no recipient',
      'TypeError: attempt 2 (cause: refused)',
      `${'é'.repeat(1023)}…`,
    ])
  })

  it('describe plain objects, aggregates and chains of causes, and onError sees each', async () => {
    const { send, work, deadLetters } = await start({ brokers: 1, partitions: 1, deliveryLimit: 2 })
    const circular = { message: 'status 502' }
    const refused = new AggregateError([new Error('refused ::1'), new Error('refused 127.0.0.1')])
    const cases = [
      [{ status: 500 }, '{"status":500}'],
      [Object.assign(circular, { request: circular }), 'status 502'],
      [Object.assign(Object.create(null), { code: 7 }), '{"code":7}'],
      [new RangeError(), 'RangeError'],
      [
        new Error('no invoice', { cause: new TypeError('fetch failed', { cause: refused }) }),
        'no invoice (cause: fetch failed (cause: refused ::1; refused 127.0.0.1))',
      ],
      [new Error('no user', { cause: 'timeout' }), 'no user (cause: timeout)'],
    ]
    await send(cases.map((_, index) => String(index)))
    const reported = new Set()
    const onError = (_, { offset }) => reported.add(offset)
    work('a', ({ offset }) => Promise.reject(cases[offset][0]), { onError, concurrency: 1 })
    expect((await deadLetters()).map(({ error }) => error)).toEqual(cases.map(([, reason]) => reason))
    expect(reported.size).toBe(cases.length)
  })

  it.each([
    { compression: 'gzip', size: 2_500_000, topicConfigs: {} },
    { compression: 'none', size: 1_048_500, topicConfigs: {} },
    { compression: 'none', size: 1_500_000, topicConfigs: { 'max.message.bytes': '2000000' } },
  ])(
    'accept every record that the source accepted, and can be redriven: %j',
    async ({ compression, size, topicConfigs }) => {
      const { world, client, admin, work, deadLetters } = await start({ partitions: 1, topicConfigs })
      await world.run(client.producer({ compression }).send({ topic: 'jobs', value: 'x'.repeat(size) }))
      const sizes = []
      work('a', ({ value }) => {
        if (sizes.push(value.length) === 1) throw new RejectError('no')
      })
      expect((await deadLetters()).map(({ value }) => value.length)).toEqual([size])
      await world.run(admin.redriveDeadLetters('q'))
      await world.run(() => sizes.length === 2)
      expect(sizes).toEqual([size, size])
    },
  )

  it('can be selected for a redrive or for discarding', async () => {
    const { world, admin, send, work, deadLetters, describeQueue } = await start({
      brokers: 1,
      partitions: 1,
    })
    await send(numbered(6))
    const redriven = []
    work('a', ({ value, offset }) =>
      offset < 6 ? Promise.reject(new RejectError('no')) : redriven.push(value),
    )
    const letters = await deadLetters()
    const redrive = (options) => world.run(admin.redriveDeadLetters('q', options))
    expect(await redrive({ only: [letters[4], letters[1]] })).toBe(2)
    expect(await world.run(admin.discardDeadLetters('q', { only: [letters[2]] }))).toBe(1)
    await expect(redrive({ only: [letters[0], letters[1]] })).rejects.toThrow('dead letter 0:1')
    await expect(redrive({ only: [null] })).rejects.toMatchObject({ code: 'CLIENT_BAD_ARGUMENT' })
    expect(await redrive({ only: [] })).toBe(0)
    expect(valuesOf(await deadLetters())).toEqual(['job 0', 'job 3', 'job 5'])
    expect((await describeQueue()).deadLetters).toBe(3)
    expect(await redrive({ limit: 1 })).toBe(1)
    expect(await redrive()).toBe(2)
    expect(await deadLetters()).toEqual([])
    expect(redriven).toEqual(['job 1', 'job 4', 'job 0', 'job 3', 'job 5'])
  })
})

describe('a worker', () => {
  const ONE = { brokers: 1, partitions: 1 }
  const logged = (world, event) => world.said.filter(({ fields }) => fields.event === event)

  it.each([
    [undefined, 8],
    [0, 16],
  ])(
    'with reconnectGraceMs %s starts eight jobs %i times through resets',
    async (reconnectGraceMs, expected) => {
      const { world, send, work } = await start(ONE)
      let count = 0
      await send(numbered(8))
      for (const name of ['first', 'second']) {
        work(name, () => (count++, NEVER), { reconnectGraceMs })
        await world.clock.advance(1000)
      }
      for (let round = 0; round < 5; round++) {
        world.reset(['first'], ['b1'])
        await world.clock.advance(6000)
      }
      expect(count).toBe(expected)
    },
  )

  it.each([
    [{}, 5500],
    [{ concurrency: 2 }, 5500],
    [{ handlerGraceMs: 2000 }, 2500],
    [{ handlerGraceMs: 70_000 }, 70_500],
  ])('retries a hung job on its only worker after the grace period: %j', async (options, expectedMs) => {
    const { world, send, work, describeQueue } = await start(ONE)
    let count = 0
    await send(['hangs once'])
    work('first', () => ++count === 1 && NEVER, { handlerTimeoutMs: 500, ...options })
    await world.clock.advance(expectedMs)
    expect(count).toBe(1)
    await world.clock.advance(3000)
    expect(count).toBe(2)
    expect(await describeQueue()).toMatchObject({ depth: 0, deadLettered: 0 })
    expect(logged(world, 'client.handler_abandoned')).toHaveLength(1)
  })

  it('starts the retry as soon as the timed-out handler ends within the grace period', async () => {
    const { world, send, work } = await start(ONE)
    const events = []
    await send(['slow'])
    const handler = async ({ deliveryCount }) => {
      events.push(`start ${deliveryCount}`)
      if (deliveryCount === 1) await world.machine('first').clock.sleep(3000)
      events.push(`end ${deliveryCount}`)
    }
    work('first', handler, { handlerTimeoutMs: 500 })
    await world.clock.advance(4500)
    expect(events).toEqual(['start 1', 'end 1', 'start 2', 'end 2'])
  })

  it('retries each of several hung jobs, also one that hangs twice', async () => {
    const { world, send, work, describeQueue } = await start(ONE)
    work('first', ({ value, deliveryCount }) => deliveryCount <= (value === 'twice' ? 2 : 1) && NEVER, {
      handlerTimeoutMs: 500,
    })
    for (const values of [['twice'], numbered(4)]) {
      await send(values)
      await world.clock.advance(30_000)
      expect(await describeQueue()).toMatchObject({ depth: 0, dropped: 0 })
    }
  })

  it('uses no attempt while a job waits out a long grace period for the second time', async () => {
    const { world, send, work, describeQueue } = await start(ONE)
    let count = 0
    await send(['hangs twice'])
    work('first', () => ++count <= 2 && NEVER, { handlerTimeoutMs: 1000, handlerGraceMs: 55_000 })
    await world.clock.advance(125_000)
    expect([count, logged(world, 'client.handler_hung')]).toEqual([3, []])
    expect(await describeQueue()).toMatchObject({ depth: 0, dropped: 0 })
  })

  it('leaves the retry to another worker if the hung handler has the only slot', async () => {
    const { world, send, work } = await start(ONE)
    const runs = []
    await send(['hangs'])
    work('first', () => (runs.push('first'), NEVER), {
      handlerTimeoutMs: 500,
      handlerGraceMs: Infinity,
      concurrency: 1,
      prefetch: 1,
    })
    await world.clock.advance(20_000)
    expect(logged(world, 'client.worker_stuck')).toHaveLength(1)
    work('second', ({ deliveryCount }) => runs.push(deliveryCount))
    await world.clock.advance(3000)
    expect(runs).toEqual(['first', 2])
  })

  it('starts no retry beside a hung handler with an infinite grace period, and leaves the job its attempts', async () => {
    const { world, send, work } = await start(ONE)
    const runs = []
    await send(['hangs'])
    work('first', ({ value }) => (runs.push(value), value === 'hangs' && NEVER), {
      handlerTimeoutMs: 500,
      handlerGraceMs: Infinity,
      concurrency: 2,
    })
    await world.clock.advance(40_000)
    await send(['fine'])
    await world.clock.advance(1000)
    work('second', ({ deliveryCount }) => runs.push(deliveryCount))
    await world.clock.advance(8000)
    expect(runs).toEqual(['hangs', 'fine', 2])
  })

  it.each([
    ['dead', { depth: 0, deadLettered: 1 }],
    [null, { depth: 1, dropped: 0 }],
  ])(
    'abandons a job that hangs every worker only if there is a dead-letter topic: %s',
    async (deadLetterTopic, counts) => {
      const { world, send, work, describeQueue } = await start({ ...ONE, deadLetterTopic })
      let count = 0
      await send(['hangs'])
      for (const name of ['first', 'second'])
        work(name, () => (count++, NEVER), { handlerTimeoutMs: 500, handlerGraceMs: Infinity })
      await world.clock.advance(120_000)
      expect(await describeQueue()).toMatchObject(counts)
      expect(count).toBe(2)
      expect(logged(world, 'client.handler_hung')).toHaveLength(2)
    },
  )

  it.each([false, true])(
    'warns when hung handlers fill it; rejectWhenStuck is %s',
    async (rejectWhenStuck) => {
      const { world, send, work } = await start(ONE)
      const events = []
      await send(numbered(3))
      const options = {
        handlerTimeoutMs: 500,
        handlerGraceMs: Infinity,
        concurrency: 2,
        prefetch: 1,
        rejectWhenStuck,
      }
      work('first', () => NEVER, options).running.catch(({ code }) => events.push(code))
      await world.clock.advance(3000)
      expect(logged(world, 'client.worker_stuck')).toHaveLength(1)
      expect(events).toEqual(rejectWhenStuck ? ['CLIENT_TIMED_OUT'] : [])
      const counts = []
      work('second', ({ deliveryCount }) => counts.push(deliveryCount))
      await world.clock.advance(3000)
      expect(counts).toEqual([2, 2, 1])
    },
  )

  it.each([1, 3])('alternates suspected jobs with other jobs, on %i brokers', async (brokers) => {
    const { world, send, work } = await start({ brokers, deliveryLimit: 2 })
    await send(numbered(6, 'long'))
    work('first', () => NEVER, { reconnectGraceMs: 0 })
    await world.clock.advance(3000)
    world.machine('first').kill()
    const done = []
    work('second', async ({ value }) => {
      if (value.startsWith('long')) await world.machine('second').clock.sleep(10_000)
      done.push(value)
    })
    await world.clock.advance(2000)
    await send(numbered(50))
    await world.clock.advance(12_000)
    expect(done).toHaveLength(51)
    await world.clock.advance(55_000)
    expect(done).toHaveLength(56)
  })

  it.each([
    [true, 40],
    [false, 8],
  ])(
    'with adaptivePrefetch %s takes %i jobs after quick ones, and returns slow ones',
    async (adaptivePrefetch, count) => {
      const { world, send, work, admin } = await start({ ...ONE, adaptivePrefetch })
      work('first', ({ value }) => value.startsWith('slow') && NEVER)
      await send(numbered(300))
      await world.clock.advance(3000)
      await send(numbered(40, 'slow'))
      await world.clock.advance(30)
      expect(await world.run(admin.describeQueues(['q']))).toMatchObject([{ inFlight: count }])
      const counts = []
      work('second', ({ deliveryCount }) => counts.push(deliveryCount))
      await world.clock.advance(2000)
      expect(counts).toEqual(Array(32).fill(1))
    },
  )

  it('warns once for each reason why a due time had no effect', async () => {
    const { world, client, work } = await start(ONE)
    work('first', () => undefined)
    for (const [time, count] of [
      ['100000000000', 0],
      ['1.5', 1],
      ['2030-01-01', 1],
      ['9'.repeat(14), 2],
      ['1900000000', 3],
    ] as const) {
      await world.run(
        client.producer().send({ topic: 'jobs', value: '', headers: { 'millrace-not-before': time } }),
      )
      await world.clock.advance(2000)
      expect(logged(world, 'client.delay_ignored')).toHaveLength(count)
    }
  })

  it.each(['none', 'gzip'] as const)(
    'downloads bulk jobs with mixed delays about once, with compression %s',
    async (compression) => {
      const { world, client } = await start({ ...ONE, delays: true })
      const nowMs = Math.floor(world.clock.now())
      const jobs = numbered(600).map((_, at) => ({
        topic: 'jobs',
        value: String(Math.sin(at)).padEnd(100),
        headers: { 'millrace-not-before': String(nowMs + ((at * 7919) % 5000)) },
      }))
      await world.run(client.producer({ compression }).sendAll(jobs))
      void client.queue({ group: 'q', topics: ['jobs'] }).run(() => undefined)
      await world.clock.advance(7000)
      expect(client.stats().consumer.records).toBe(600)
      expect(client.stats().consumer.bytes).toBeLessThan(3 * 600 * 100)
    },
  )
})
