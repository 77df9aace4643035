/** What the application has dropped is freed, and what it keeps goes on where it was. */
import { describe, expect, it } from 'vitest'
import { text } from '../../src/index.ts'
import { collectGarbage } from '../support/held-memory.ts'
import { startScene } from './group/service-scene.ts'
import { batchesOf, produced, ScriptedBroker } from './scripted-broker.ts'

const ALL = { topics: ['t'], from: 'beginning', value: text }
const record = { topic: 't', value: 'v' }

async function valuesOf(consumer, count = Infinity) {
  const values = []
  for await (const { value } of consumer) if (values.push(value) === count) break
  return values
}

const after = async (part, use) => (await use(part), part)

const USES = {
  'an unused producer': (client) => client.producer(),
  'a producer': (client) => after(client.producer(), (one) => one.send(record)),
  'a producer whose send failed': (client) =>
    after(client.producer({ mayCreateTopics: false }), (one) =>
      one.send({ topic: 'x', value: null }).catch(() => null),
    ),
  'a transactional producer': (client) =>
    after(client.producer({ transactionalId: 'x' }), (one) => one.transaction((tx) => tx.send(record))),
  'a finished loop': (client) => after(client.consumer({ ...ALL, untilEnd: true }), valuesOf),
  'a loop that was left': (client) => after(client.consumer(ALL), (one) => valuesOf(one, 1)),
  'a loop over a pattern': (client) =>
    after(client.consumer({ ...ALL, topics: [/^t$/] }), (one) => valuesOf(one, 1)),
  'a consumer that only looked up offsets': (client) =>
    after(client.consumer(ALL), (one) => one.endOffsets()),
  'a queue that has stopped': (client) =>
    after(client.queue({ group: 'q', topics: ['t'], from: 'beginning' }), (one) => {
      const stop = new AbortController()
      return one.run(() => stop.abort(), { signal: stop.signal })
    }),
}

it.each(Object.keys(USES))('frees %s, with its connections', async (name) => {
  await using scene = await startScene({ t: 1 })
  const { world, driver } = scene
  await scene.send(['a'])
  const references = []
  // The simulated broker shares this heap. It keeps the first queue's connection, whose abort reason has that queue in its stack trace.
  for (let count = 0; count < 4; count++) {
    await world.run(async () => void references.push(new WeakRef(await USES[name](driver))))
    await scene.send(['a'])
  }
  await world.run(scene.sleep(11_000))
  expect(driver.stats().connections.open).toBeLessThanOrEqual(2)
  await new Promise((resolve) => setImmediate(resolve))
  collectGarbage()
  expect(references.slice(1).map((one) => one.deref() !== undefined)).toEqual([false, false, false])
})

describe('an idle part that the application keeps', () => {
  it('is a producer with the same ID and epoch, and the next sequence number', async () => {
    const broker = new ScriptedBroker({ Produce: (request) => produced(request) })
    await broker.listen()
    const producer = broker.client().producer()
    for (const idleMs of [500, 3_600_000, 0]) {
      await broker.settled(producer.send(record))
      await broker.pass(idleMs)
    }
    expect(broker.requestsOf('InitProducerId')).toHaveLength(1)
    expect(broker.requestsOf('Produce').flatMap(batchesOf)).toMatchObject(
      [0, 1, 2].map((baseSequence) => ({ producerId: 7, producerEpoch: 0, baseSequence })),
    )
  })

  it('is a consumer that continues at its position, with the topics that were added', async () => {
    await using scene = await startScene({ t: 1 })
    const { world, driver, admin } = scene
    await scene.send(['a', 'b'])
    const consumer = driver.consumer({ ...ALL, topics: [/^t/] })
    expect(await world.run(valuesOf(consumer, 1))).toEqual(['a'])
    await world.run(scene.sleep(5_000))
    expect(driver.stats().consumer.partitions).toMatchObject([{ topic: 't', position: 1, lag: 1 }])
    await world.run(admin.createTopics([{ name: 't2', partitions: 1 }]))
    await scene.send(['c'])
    await scene.send(['d'], 0, 't2')
    expect((await world.run(valuesOf(consumer, 3))).sort()).toEqual(['b', 'c', 'd'])
  })

  it('closes with the client', async () => {
    await using scene = await startScene({ t: 1 })
    const client = scene.world.client('a')
    const parts = [client.consumer(ALL), client.queue({ group: 'q', topics: ['t'] })]
    const producer = client.producer()
    await scene.world.run(scene.sleep(11_000))
    await scene.world.run(client.close())
    expect(parts.map(({ isClosed }) => isClosed)).toEqual([true, true])
    await expect(producer.send(record)).rejects.toMatchObject({ code: 'CLIENT_CLOSED' })
  })
})

it('close() flushes a dropped producer, and aborts the transaction of another', async () => {
  await using scene = await startScene({ t: 1 })
  const { world } = scene
  const client = world.client('a')
  await world.run(async () => {
    await (await client.producer({ transactionalId: 'x' }).beginTransaction()).send(record)
    void client.producer({ lingerMs: 50_000 }).send({ topic: 't', value: 'lingering' })
    await scene.sleep(5_000)
  })
  collectGarbage()
  await world.run(client.close())
  await world.run(scene.sleep(1_000))
  expect((await scene.read('t')).map(({ value }) => value)).toEqual(['lingering'])
})
