/** Topics that were deleted and created anew under the same name, as clients that had used them meet them. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { text, silentLogger, type Client } from '../../../src/index.ts'
import { errorCode } from '../../../src/protocol/errors.ts'
import { Cluster } from '../../../src/testing.ts'
import { metadata, produced, ScriptedBroker } from '../scripted-broker.ts'

let cluster: Cluster
let client: Client

beforeEach(async () => {
  cluster = await Cluster.start({ brokers: 1 })
  client = cluster.client({ logger: silentLogger })
})

afterEach(async () => {
  await client.close()
  await cluster.close()
})

async function makeAnew(values: readonly string[], partitions = 1): Promise<void> {
  await using other = cluster.client()
  await other.admin().deleteTopics(['t'])
  await other.admin().createTopics([{ name: 't', partitions }])
  await using producer = other.producer()
  for (const value of values) await producer.send({ topic: 't', partition: 0, value })
}

async function begin(values: readonly string[], partitions = 1): Promise<void> {
  await client.admin().createTopics([{ name: 't', partitions }])
  await using producer = client.producer()
  for (const value of values) await producer.send({ topic: 't', partition: 0, value })
}

describe('A topic that was deleted and created anew', () => {
  it('ends a consumer rather than skip what it has not read, and can be read from its beginning', async () => {
    await begin(['a', 'b'])
    await using consumer = client.consumer({ topics: ['t'], from: 'beginning', value: text })
    const loop = consumer.records()
    for (const value of ['a', 'b']) expect((await loop.next()).value).toMatchObject({ value })
    await makeAnew(['new a', 'new b', 'new c'])
    await expect(loop.next()).rejects.toMatchObject({ code: 'CLIENT_LOG_TRUNCATED' })
    consumer.seek({ topic: 't', partition: 0 }, 'beginning')
    expect((await consumer.records().next()).value).toMatchObject({ value: 'new a' })
  })

  it('is read from its beginning by a consumer that has a policy for lost positions', async () => {
    await begin(['a', 'b'])
    await using consumer = client.consumer({
      ...{ topics: ['t'], from: 'beginning', onOutOfRange: 'end', value: text },
    })
    const loop = consumer.records()
    for (const value of ['a', 'b']) expect((await loop.next()).value).toMatchObject({ value })
    await makeAnew(['new a', 'new b', 'new c'])
    expect((await loop.next()).value).toMatchObject({ value: 'new a' })
  })

  it('is another assignment to a member of a group, which reads on from its beginning', async () => {
    await begin(['a', 'b'])
    await using consumer = client.consumer({ group: 'g', topics: ['t'], from: 'beginning', value: text })
    const loop = consumer.records()
    for (const value of ['a', 'b']) expect((await loop.next()).value).toMatchObject({ value })
    const next = loop.next()
    await makeAnew(['new a', 'new b', 'new c'])
    expect((await next).value).toMatchObject({ value: 'new a' })
  })

  it('gets the records of a producer that knew it with more partitions', async () => {
    await begin([], 4)
    await using producer = client.producer({ partitioner: (_topic, _key, count) => count - 1 })
    expect(await producer.send({ topic: 't', value: 'a' })).toMatchObject({ partition: 3, offset: 0 })
    await makeAnew([])
    await producer.send({ topic: 't', partition: 0, value: 'b' }) // finds out
    expect(await producer.send({ topic: 't', value: 'c' })).toMatchObject({ partition: 0, offset: 1 })
    const missing = producer.send({ topic: 't', partition: 3, value: 'd' })
    await expect(missing).rejects.toThrow('it has partitions 0 to 0')
  })
})

describe('After deleteTopics, the same client', () => {
  it('has the topic created again at once for what it sends, by old and new producers, and reads that', async () => {
    await using producer = client.producer()
    for (const value of ['a', 'b', 'c']) {
      expect(await producer.send({ topic: 't', value })).toMatchObject({ offset: 0 })
      await using another = client.producer()
      expect(await another.send({ topic: 't', value })).toMatchObject({ offset: 1 })
      await using consumer = client.consumer({ topics: ['t'], from: 'beginning', value: text })
      expect((await consumer.records().next()).value).toMatchObject({ value })
      await client.admin().deleteTopics(['t'])
    }
  })

  it('tells who comes to read the topic in some seconds that there is none', async () => {
    await begin(['a'])
    await client.admin().deleteTopics(['t'])
    await using consumer = client.consumer({ topics: ['t'], from: 'beginning' })
    await expect(consumer.records().next()).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC_OR_PARTITION' })
  })
})

it('a topic has not lost partitions because a broker that lags behind does not know them yet', async () => {
  let count = 4
  const broker = new ScriptedBroker({
    Metadata: (request) => metadata(request, count),
    Produce: (request) => produced(request),
  })
  await broker.listen()
  const producer = broker
    .client({ metadataMaxAgeMs: 1_000 })
    .producer({ partitioner: (_topic, _key, partitions) => partitions - 1 })
  expect(await broker.settled(producer.send({ topic: 't', value: 'a' }))).toMatchObject({ partition: 3 })
  count = 2
  await broker.pass(2_000)
  await broker.settled(producer.send({ topic: 't', value: 'b' })) // asks again
  await broker.pass(100)
  expect(await broker.settled(producer.send({ topic: 't', value: 'c' }))).toMatchObject({ partition: 3 })
})

it('a topic that was deleted is none for whoever comes to read it, though the client has known it', async () => {
  const UNKNOWN_TOPIC = errorCode('UNKNOWN_TOPIC_OR_PARTITION')
  let isDeleted = false
  const broker = new ScriptedBroker({
    Metadata: (request) => {
      const answer = metadata(request, 1)
      const gone = answer.topics.map(({ name }) => ({ name, errorCode: UNKNOWN_TOPIC, partitions: [] }))
      return isDeleted ? { ...answer, topics: gone } : answer
    },
    Produce: (request) => produced(request),
    ListOffsets: ({ topics }) => ({
      topics: topics.map(({ name }) => ({
        name,
        partitions: [{ partitionIndex: 0, errorCode: UNKNOWN_TOPIC, timestamp: -1, offset: -1 }],
      })),
    }),
  })
  await broker.listen()
  const client = broker.client()
  await broker.settled(client.producer().send({ topic: 't', value: 'a' }))
  isDeleted = true
  const reading = client
    .consumer({ topics: ['t'], from: 'beginning' })
    .records()
    .next()
  await expect(broker.settled(reading, 60_000)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC_OR_PARTITION' })
})
