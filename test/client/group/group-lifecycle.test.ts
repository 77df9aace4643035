/** A group member's life on virtual time: idle members, shutdown without a broker, new partitions, slow records, clock steps. */
import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { simulate } from '../../../src/testing.ts'

async function start(settings = {}) {
  const world = await simulate({ brokers: 1, stallMs: Infinity, limitMs: 400_000, settings })
  const driver = world.client('driver')
  const admin = driver.admin()
  const producer = driver.producer()
  await world.run(admin.createTopics(['t', 'out'].map((name) => ({ name, partitions: 1 }))))
  return {
    world,
    admin,
    driver,
    send: (value, partition = 0, topic = 't') => world.run(producer.send({ topic, partition, value })),
    events: (event) => world.said.filter(({ fields }) => fields.event === event),
    /** How long the promise takes, in virtual ms. */
    async time(promise) {
      const { clock } = world.machine('driver')
      const startMs = clock.now()
      await world.run(promise)
      return clock.now() - startMs
    },
    [Symbol.asyncDispose]: () => world.close(),
  }
}

function collect(consumer) {
  const values = []
  void consumer.run(({ value }) => void values.push(value))
  return values
}

describe.each(['consumer', 'classic'])('under the %s protocol', (protocol) => {
  const options = { group: 'g', topics: ['t'], value: text, protocol }
  const fromBeginning = { ...options, from: 'beginning' }

  it.each([
    [
      'run has rejected',
      (consumer) => consumer.run(() => Promise.reject(new Error('down'))).catch(() => undefined),
    ],
    [
      'its loop was left',
      async (consumer) => {
        for await (const { value } of consumer) if (value === 'a') break
      },
    ],
    ['it never reads', (consumer) => consumer.ready()],
    ['its iterator is never used', (consumer) => (consumer.batches(), consumer.ready())],
  ])('a member leaves after handlerTimeoutMs when %s', async (_, use) => {
    await using scene = await start()
    const { world } = scene
    await scene.send('a')
    const idle = world.client('idle').consumer({ ...fromBeginning, handlerTimeoutMs: 20_000 })
    await world.run(use(idle))
    await world.clock.advance(19_000)
    expect(idle.assignment).toHaveLength(1)
    await world.clock.advance(2_000)
    expect(idle.assignment).toEqual([])
    const values = collect(world.client('healthy').consumer(fromBeginning))
    await world.run(() => values.length === 1, { limitMs: 10_000 })
  })

  it('a member stays while its loop waits for records, and rejoins with its next loop', async () => {
    await using scene = await start()
    const { world } = scene
    const consumer = world.client('a').consumer({ ...fromBeginning, handlerTimeoutMs: 5_000 })
    const loop = consumer.records()
    const first = loop.next()
    await world.clock.advance(20_000)
    expect(scene.events('client.member_idle')).toEqual([])
    await scene.send('a')
    await world.run(first)
    await loop.return()
    await world.run(() => consumer.assignment.length === 0)
    const values = collect(consumer)
    await world.run(() => values.length === 1)
    expect(values).toEqual(['a'])
  })

  describe.each([
    ['is killed', (broker) => broker.kill()],
    ['hangs', (broker) => broker.pause()],
  ])('while the broker %s, a whole shutdown ends in time', (_, fail) => {
    it.each([
      [{}, 30_000],
      [{ closeTimeoutMs: 2_000 }, 2_000],
    ])('after run, with %j', async (clientOptions, limitMs) => {
      await using scene = await start()
      const { world } = scene
      await scene.send('a')
      const client = world.client('a', clientOptions)
      const producer = client.producer()
      const stop = new AbortController()
      const handler = () => {
        fail(world.broker(1))
        producer.send({ topic: 'out', value: 'x' }).catch(() => undefined)
        stop.abort()
      }
      const running = client.consumer(fromBeginning).run(handler, { signal: stop.signal })
      await world.run(() => stop.signal.aborted)
      expect(await scene.time(running.then(() => client.close()))).toBeLessThanOrEqual(limitMs)
      expect(scene.events('client.commit_failed')[0].fields.uncommitted).toBe('t-0: none to 1')
    })

    it('after transform', async () => {
      await using scene = await start()
      const { world } = scene
      await scene.send('a')
      const client = world.client('a', { closeTimeoutMs: 2_000 })
      const stop = new AbortController()
      const handler = ({ value }) => {
        fail(world.broker(1))
        stop.abort()
        return { topic: 'out', value }
      }
      const running = client
        .consumer({ ...fromBeginning, commit: 'manual', isolation: 'read_committed' })
        .transform(client.producer({ transactionalId: 'a' }), handler, { signal: stop.signal })
      await world.run(() => stop.signal.aborted)
      expect(await scene.time(running.then(() => client.close()))).toBeLessThanOrEqual(2_000)
      expect(scene.events('client.commit_failed')[0].fields.uncommitted).toBe('t-0: none to 1')
    })

    it('when a listener commits', async () => {
      await using scene = await start()
      const { world } = scene
      const client = world.client('a', { closeTimeoutMs: 2_000 })
      const errors = []
      const onRevoked = () => consumer.commit().catch(({ code }) => void errors.push(code))
      const consumer = client.consumer({ ...fromBeginning, commit: 'manual', onRevoked })
      await world.run(consumer.ready())
      fail(world.broker(1))
      expect(await scene.time(client.close())).toBeLessThanOrEqual(2_000)
      expect(errors).toEqual(['CLIENT_TIMED_OUT'])
    })
  })

  describe("with from: 'end'", () => {
    const fromEnd = { ...options, from: 'end' }

    it.each(['running', 'stopped'])(
      'reads a partition that was added while the group was %s',
      async (state) => {
        await using scene = await start()
        const { world, admin } = scene
        await scene.send('old')
        let consumer = world.client('a').consumer(fromEnd)
        await world.run(consumer.ready())
        if (state === 'stopped') await world.run(consumer.close())
        await world.run(admin.createPartitions([{ name: 't', count: 2 }]))
        await scene.send('new', 1)
        if (state === 'stopped') consumer = world.client('b').consumer(fromEnd)
        const values = collect(consumer)
        await world.clock.advance(30_000)
        expect(values).toEqual(['new'])
        const [{ offsets }] = await world.run(admin.listGroupOffsets(['g']))
        const committed = await world.run(consumer.committed())
        expect([...offsets, ...committed].map(({ metadata }) => metadata)).toEqual(['', '', '', ''])
      },
    )

    it('skips the old records of a partition that was always there and never committed', async () => {
      await using scene = await start()
      const { world, admin } = scene
      await world.run(admin.createPartitions([{ name: 't', count: 2 }]))
      await scene.send('old', 1)
      const first = world.client('a').consumer({ ...fromEnd, commit: 'manual' })
      await world.run(first.ready())
      await world.run(first.commit([{ topic: 't', partition: 0, offset: 0 }]))
      await world.run(first.close())
      const values = collect(world.client('b').consumer(fromEnd))
      await world.clock.advance(15_000)
      await scene.send('new', 1)
      await world.run(() => values.length > 0)
      expect(values).toEqual(['new'])
    })

    it.each([[['t', 'later']], [/^(t|later)$/], [{ pattern: 't|lat.*' }]])(
      'reads a topic that was created after it subscribed to %s',
      async (topics) => {
        await using scene = await start()
        const { world, admin } = scene
        await scene.send('old')
        const consumer = world.client('a').consumer({ ...fromEnd, topics })
        await world.run(consumer.ready())
        await world.run(admin.createTopics([{ name: 'later', partitions: 1 }]))
        await scene.send('new', 0, 'later')
        const values = collect(consumer)
        await world.clock.advance(40_000)
        expect(values).toEqual(['new'])
      },
    )
  })

  it('a static member that restarts gets its partition back at once', async () => {
    await using scene = await start()
    const { world } = scene
    const first = world.client('a').consumer({ ...options, instanceId: 'one' })
    await world.run(first.ready())
    await world.run(first.close())
    const second = world.client('b').consumer({ ...options, instanceId: 'one' })
    expect(await scene.time(second.ready())).toBeLessThan(1_000)
    expect(second.assignment).toHaveLength(1)
  })

  it.each([10, -10])("steps of the client's wall clock by %i days change only timestamps", async (days) => {
    await using scene = await start()
    const { world } = scene
    const client = world.client('a')
    const consumer = client.consumer(fromBeginning)
    const values = collect(consumer)
    const producer = client.producer({ lingerMs: 100 })
    await world.run(consumer.ready())
    const sends = [producer.send({ topic: 't', value: 'before' })]
    await world.clock.advance(50)
    world.machine('a').jumpClock(days * 86_400_000)
    sends.push(producer.send({ topic: 't', value: 'after' }))
    // A broker rejects timestamps far in its future.
    const outcomes = await world.run(Promise.allSettled(sends), { limitMs: 1_000 })
    await scene.send('last')
    await world.clock.advance(60_000)
    expect(values).toEqual([
      ...['before', 'after'].filter((_, index) => outcomes[index].status === 'fulfilled'),
      'last',
    ])
    expect(client.stats().rebalances).toBe(1)
    expect(await world.run(consumer.committed())).toMatchObject([{ offset: values.length }])
  })
})

describe.each(['auto', 1])('with transaction protocol %s', (transactionProtocol) => {
  const producerOptions = { transactionalId: 'a', transactionTimeoutMs: 3_000, transactionProtocol }
  const reading = { from: 'beginning', isolation: 'read_committed', value: text }

  it('transform gets past records that outlast transactionTimeoutMs, or names the timeout', async () => {
    await using scene = await start()
    const { world } = scene
    const input = ['quick 1', 'slow 1', 'quick 2', 'slow 2', 'quick 3']
    for (const value of input) await scene.send(value)
    const client = world.client('a')
    const started = []
    let failure = null
    client
      .consumer({ ...reading, group: 'g', topics: ['t'], commit: 'manual' })
      .transform(client.producer(producerOptions), async ({ value }) => {
        started.push(value)
        if (value.startsWith('slow')) await world.machine('a').clock.sleep(20_000)
        return { topic: 'out', value }
      })
      .catch((error) => (failure = error))
    const output = collect(scene.driver.consumer({ ...reading, group: 'output', topics: ['out'] }))
    await world.run(() => output.length === input.length || failure !== null)
    if (transactionProtocol === 1 && failure !== null)
      return expect(failure.message).toContain('transactionTimeoutMs is 3000')
    expect(output).toEqual(input)
    expect(started.filter((value) => value === 'slow 2')).toHaveLength(1)
  })

  it('the error of a transaction that timed out names the timeout', async () => {
    await using scene = await start()
    const { world } = scene
    const committing = world
      .client('a')
      .producer(producerOptions)
      .transaction(async (transaction) => {
        await transaction.send({ topic: 'out', value: 'x' })
        await world.machine('a').clock.sleep(20_000)
      })
    await expect(world.run(committing)).rejects.toThrow('transactionTimeoutMs is 3000')
  })
})

it('transform stops calling its handler while the output is not accepted', async () => {
  await using scene = await start()
  const { world, driver } = scene
  await world.run(driver.producer().sendAll(Array.from({ length: 1000 }, () => ({ topic: 't', value: 'x' }))))
  const client = world.client('a')
  let calls = 0
  const handler = () => {
    if (++calls === 2) world.broker(1).pause()
    return { topic: 'out', value: new Uint8Array(100_000) }
  }
  const consumer = client.consumer({
    group: 'g',
    topics: ['t'],
    from: 'beginning',
    commit: 'manual',
    isolation: 'read_committed',
  })
  consumer
    .transform(client.producer({ transactionalId: 'a', bufferBytesMax: 1_000_000 }), handler)
    .catch(() => undefined)
  await world.run(() => calls >= 2)
  await world.clock.advance(5_000)
  expect(calls).toBeLessThan(15)
})
