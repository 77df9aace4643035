/** Which topics a client asks about, and for whom one that is gone is created anew. */
import { describe, expect, it } from 'vitest'
import { errorCode } from '../../../src/protocol/errors.ts'
import { simulate } from '../../../src/testing.ts'
import { metadata, produced, ScriptedBroker, TOPIC_ID, type Rules } from '../scripted-broker.ts'

const UNKNOWN_TOPIC = errorCode('UNKNOWN_TOPIC_OR_PARTITION')
const MINUTE_MS = 60_000

/** A broker that creates missing topics on request. Topics in `missing` are no more, or not yet. */
async function start(missing: Set<string>, rules: Rules = {}) {
  const broker = new ScriptedBroker({
    Metadata: (request) => {
      if (request.allowAutoTopicCreation) for (const { name } of request.topics!) missing.delete(name!)
      const answer = metadata(request, 1)
      const topics = answer.topics.map((topic) =>
        missing.has(topic.name!) ? { name: topic.name!, errorCode: UNKNOWN_TOPIC, partitions: [] } : topic,
      )
      return { ...answer, topics }
    },
    Produce: (request) =>
      produced(request, missing.size > 0 && request.topicData.length > 0 ? 'UNKNOWN_TOPIC_ID' : 'NONE'),
    ...rules,
  })
  await broker.listen()
  const askedAbout = () => {
    const names = new Set(
      broker.requestsOf('Metadata').flatMap(({ topics }) => topics!.map(({ name }) => name)),
    )
    broker.requests.length = 0
    return [...names]
  }
  return { broker, client: broker.client(), askedAbout }
}

describe('A topic that somebody else has deleted', () => {
  it('is not created anew for records that were sent before, but for the first one after that is known', async () => {
    const missing = new Set<string>()
    const { broker, client } = await start(missing)
    const producer = client.producer()
    await broker.settled(producer.send({ topic: 't', value: 'a' }))
    missing.add('t')
    const before = producer.send({ topic: 't', value: 'b' })
    await broker.pass(MINUTE_MS)
    expect(missing.has('t')).toBe(true)
    await broker.settled(producer.send({ topic: 't', value: 'c' }), 1_000)
    expect(missing.has('t')).toBe(false)
    await broker.settled(before, 1_000)
  })

  it('fails who sends after that is known in some seconds, where it may not be created', async () => {
    const missing = new Set<string>()
    const { broker, client } = await start(missing)
    const producer = client.producer({ mayCreateTopics: false })
    await broker.settled(producer.send({ topic: 't', value: 'a' }))
    missing.add('t')
    const before = producer.send({ topic: 't', value: 'b' }).catch(() => undefined)
    await broker.pass(10_000)
    for (const one of [producer, client.producer({ mayCreateTopics: false })]) {
      const after = one.send({ topic: 't', value: 'c' })
      await expect(broker.settled(after, 5_000)).rejects.toMatchObject({ code: 'UNKNOWN_TOPIC_OR_PARTITION' })
    }
    missing.clear()
    await broker.settled(before, 5_000)
  })
})

it('a topic that this client has deleted is gone, whatever a broker says that lags behind', async () => {
  const missing = new Set<string>()
  let isBehind = false
  const NEW_ID = 'TmV3VG9waWNPZk9sZE5hbQ'
  const { broker, client } = await start(missing, {
    DeleteTopics: () => ({ responses: [{ name: 't', topicId: TOPIC_ID, errorCode: 0 }] }),
    Metadata: (request) => {
      const answer = metadata(request, 1)
      return isBehind
        ? answer
        : { ...answer, topics: answer.topics.map((topic) => ({ ...topic, topicId: NEW_ID })) }
    },
    Produce: (request) =>
      produced(request, request.topicData[0]!.topicId === NEW_ID ? 'NONE' : 'UNKNOWN_TOPIC_ID'),
  })
  isBehind = true
  await broker.settled(client.admin().deleteTopics(['t']))
  const sent = client.producer().send({ topic: 't', value: 'a' })
  await broker.pass(1_000)
  expect(broker.requestsOf('Produce')).toEqual([])
  isBehind = false
  await broker.settled(sent, 2_000)
})

describe('A client', () => {
  it('forgets topics that nobody uses any more', async () => {
    const { broker, client, askedAbout } = await start(new Set())
    const producer = client.producer()
    for (let hour = 0; hour < 10; hour++) {
      await broker.settled(producer.send({ topic: `hour-${hour}`, value: 'a' }))
      await broker.pass(60 * MINUTE_MS)
      expect(askedAbout().length).toBeLessThanOrEqual(3)
    }
  })

  it('forgets at once those that are gone', async () => {
    const missing = new Set<string>()
    const { broker, client, askedAbout } = await start(missing, {
      DeleteTopics: ({ topics }) => {
        for (const { name } of topics) missing.add(name!)
        return { responses: topics.map(({ name }) => ({ name, errorCode: 0 })) }
      },
      Produce: (request) => produced(request),
    })
    const producer = client.producer()
    for (let test = 0; test < 20; test++) {
      await broker.settled(producer.send({ topic: `test-${test}`, value: 'a' }))
      await broker.settled(client.admin().deleteTopics([`test-${test}`]))
      expect(askedAbout().length).toBeLessThanOrEqual(3)
    }
  })

  it('P1: sends to a topic that it had forgotten under numbers that no broker takes for old ones', async () => {
    await using world = await simulate({ seed: 1, brokers: 1 })
    const producer = world.client('worker').producer()
    const offsets: number[] = []
    for (const topic of ['t', 'u', 'v', 't', 'u', 't']) {
      offsets.push((await world.run(producer.send({ topic, value: 'a' }))).offset)
      await world.clock.advance(10 * MINUTE_MS)
    }
    expect(offsets).toEqual([0, 0, 0, 1, 1, 2])
  })

  it('goes on asking about a topic whose consumer is paused', async () => {
    const { broker, client, askedAbout } = await start(new Set(), {
      ListOffsets: ({ topics }) => ({
        topics: topics.map(({ name }) => ({
          name,
          partitions: [{ partitionIndex: 0, errorCode: 0, timestamp: -1, offset: 0 }],
        })),
      }),
      Fetch: () => 'silence',
    })
    const consumer = client.consumer()
    consumer.assign([{ topic: 'read', partition: 0, from: 0 }])
    consumer.pause()
    await broker.settled(consumer.ready())
    const producer = client.producer()
    for (let hour = 0; hour < 3; hour++) {
      await broker.settled(producer.send({ topic: 'written', value: 'a' }))
      await broker.pass(60 * MINUTE_MS)
      expect(askedAbout()).toContain('read')
    }
  })
})
