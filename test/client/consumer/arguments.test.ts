/** Dates, regular expressions and 2^63 - 1 as arguments. */
import { afterEach, beforeEach, expect, it } from 'vitest'
import { SimCluster } from '../../../src/sim/sim-cluster.ts'

const place = { topic: 't', partition: 0 }
let cluster, client, producer
const run = (promise) => cluster.run(promise, 60_000)

async function first(consumer) {
  const records = consumer.records()
  const { value } = await run(records.next())
  await records.return()
  return value
}

beforeEach(async () => {
  cluster = new SimCluster({ brokers: 1 })
  await cluster.begun()
  client = cluster.client('app')
  producer = client.producer()
  await run(producer.sendAll([1000, 2000, 3000].map((timestamp) => ({ ...place, value: null, timestamp }))))
})

afterEach(() => run(client.close()))

it.each([{}, { group: 'g' }])('takes a Date as a position (%j)', async (options) => {
  const consumer = client.consumer({ ...options, topics: ['t'], from: new Date(1500) })
  expect((await first(consumer)).offset).toBe(1)
  consumer.seek(place, { timestamp: new Date(0) })
  expect((await first(consumer)).offset).toBe(0)
  expect(() => consumer.seek(place, new Date(NaN))).toThrow('Invalid Date')
})

it('takes a Date as a record timestamp and in listOffsets', async () => {
  await run(producer.send({ ...place, value: null, timestamp: new Date(5000) }))
  expect(await run(client.admin().listOffsets([{ ...place, at: new Date(4000) }]))).toMatchObject([
    { offset: 3, timestamp: 5000 },
  ])
})

it.each([{}, { group: 'g' }])(
  'follows the topics that match a RegExp as they come and go (%j)',
  async (options) => {
    const send = (...topics) => run(producer.sendAll(topics.map((topic) => ({ topic, value: null }))))
    await send('Orders-eu', 'Orders-us', 'old-orders-eu')
    const consumer = client.consumer({
      ...options,
      topics: [/^orders-/gi, /offsets/, 't'],
      from: 'beginning',
    })
    const seen = []
    const reading = (async () => {
      for await (const { topic } of consumer) seen.push(topic)
    })()
    await run(() => seen.length === 5)
    await run(client.admin().deleteTopics(['Orders-eu']))
    await cluster.pass(15_000)
    await send('orders-new')
    await run(() => seen.length === 6)
    expect(seen.sort()).toEqual(['Orders-eu', 'Orders-us', 'orders-new', 't', 't', 't'])
    expect(consumer.assignment.map(({ topic }) => topic).sort()).toEqual(['Orders-us', 'orders-new', 't'])
    await run(Promise.all([consumer.close(), reading]))
  },
)

it.each([{}, { group: 'g' }])('takes a RegExp without an array (%j)', async (options) => {
  expect(await first(client.consumer({ ...options, topics: /^t$/, from: 0 }))).toMatchObject(place)
})

it('finds no record at timestamp 2^63 - 1, and reports that offset as out of range', async () => {
  const at = { timestamp: 2 ** 63 - 1 }
  expect(await run(client.admin().listOffsets([{ ...place, at }]))).toMatchObject([{ offset: null }])
  const consumer = client.consumer({ topics: ['t'], from: at })
  await run(consumer.ready())
  expect(consumer.position(place)).toBe(3)
  consumer.seek(place, 2 ** 63 - 1)
  await expect(first(consumer)).rejects.toMatchObject({
    code: 'OFFSET_OUT_OF_RANGE',
    ...place,
    offset: 2 ** 63,
  })
  expect(() => consumer.seek(place, 2 ** 64)).toThrow('Cannot read from')
})

it('commits offset 2^63 - 1, and a member resets from it', async () => {
  await run(client.admin().alterGroupOffsets('g', [{ ...place, offset: 2 ** 63 - 1 }]))
  expect(await run(client.admin().listGroupOffsets(['g']))).toMatchObject([
    { offsets: [{ offset: 2 ** 63 }] },
  ])
  const consumer = client.consumer({ group: 'g', topics: ['t'], onOutOfRange: 'beginning' })
  expect((await first(consumer)).offset).toBe(0)
})

it.each(['assign', 'assignMore'])('keeps the assignment if %s gets an invalid position', async (method) => {
  const consumer = client.consumer()
  consumer.assign([{ ...place, from: 1 }])
  expect(() => consumer[method]([{ ...place, from: -5 }])).toThrow('Cannot read from -5')
  expect(consumer.assignment).toEqual([place])
  expect((await first(consumer)).offset).toBe(1)
})
