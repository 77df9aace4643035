/** Every call that fails with TOPIC_AUTHORIZATION_FAILED names the topic. */
import { describe, expect, it } from 'vitest'
import { subscriptionError } from '../../../src/client/client-error.ts'
import { errorCode } from '../../../src/protocol/errors.ts'
import { saslOf, startSecured } from './support.ts'

const [topic, partition] = ['secret', 0]
const place = { topic, partition, offset: 0 }
const topics = ['open', topic]
const handle = () => undefined
const transaction = (work) => (client) => client.producer({ transactionalId: 't' }).transaction(work)

const CALLS = {
  send: (client) => client.producer().send({ topic, value: 'x' }),
  'a transaction': transaction((own) => own.send({ topic, value: 'x' })),
  'offsets in a transaction': transaction((own) => own.sendOffsets('g', [place])),
  'a consumer': (client) => client.consumer({ topics })[Symbol.asyncIterator]().next(),
  'a member': (client) => client.consumer({ group: 'g', topics }).run(handle),
  'a classic member': (client) => client.consumer({ group: 'g', topics, protocol: 'classic' }).run(handle),
  'a classic member with a pattern': (client) =>
    client.consumer({ group: 'g', topics: [/^o/, topic], protocol: 'classic' }).run(handle),
  'a worker': (client) => client.queue({ group: 'w', topics }).run(handle),
  cancelJob: (client) => client.admin().cancelJob('q', place),
  'a dead-letter topic': (client) => client.admin().createQueue('other', { deadLetterTopic: topic }),
  createQueue: (client) => client.admin().createQueue('other', { topic }),
  alterGroupOffsets: (client) => client.admin().alterGroupOffsets('g', [place]),
  deleteRecords: (client) => client.admin().deleteRecords([{ topic, partition, before: 0 }]),
  deleteTopics: (client) => client.admin().deleteTopics([topic]),
  describeConfigs: (client) => client.admin().describeConfigs([{ type: 'topic', name: topic }]),
  describeProducers: (client) => client.admin().describeProducers([{ topic, partition }]),
}

describe.each([[[]], [['DESCRIBE TOPIC secret']]])('with the rights %j on it', (rights) => {
  it.each(Object.keys(CALLS))('%s names the denied topic', async (name) => {
    const { cluster, grant } = await startSecured()
    const admin = cluster.client('operator', { sasl: saslOf('admin') }).admin()
    await cluster.run(admin.createTopics([{ name: 'open', partitions: 1 }]))
    await cluster.run(admin.createQueue('q', { topic, partitions: 1 }))
    await grant('alice', 'ALL GROUP *', 'ALL TRANSACTIONAL_ID *', 'ALL TOPIC o*', ...rights)
    const client = cluster.client('app', { sasl: saslOf('alice') })
    const error = await cluster.run(CALLS[name](client).catch((thrown) => thrown))
    expect(error).toMatchObject({
      code: 'TOPIC_AUTHORIZATION_FAILED',
      message: expect.stringContaining(topic),
      topic,
    })
  })
})

it('lists the subscribed topics if the broker does not name the denied one', () => {
  const response = { errorCode: errorCode('TOPIC_AUTHORIZATION_FAILED'), errorMessage: null }
  const errorFor = (names) => subscriptionError('Cannot join', response, names)
  expect(errorFor([topic])).toMatchObject({ topic, message: expect.stringContaining(topic) })
  expect(errorFor(topics).message).toContain("one of the topics 'open', 'secret'")
  expect(errorFor(Array.from({ length: 1000 }, (_, index) => `t${index}`)).message).toContain(
    "'t19' and 980 more",
  )
})

it('a consumer needs CREATE only for a dead-letter topic that is missing, and waits without it', async () => {
  const { cluster, grant } = await startSecured()
  const operator = cluster.client('operator', { sasl: saslOf('admin') })
  await cluster.run(operator.admin().createTopics([{ name: 'open', partitions: 1 }]))
  await cluster.run(operator.producer().send({ topic: 'open', value: 'bad' }))
  await grant('alice', 'ALL GROUP *', 'READ TOPIC open', 'WRITE TOPIC dead')
  const client = cluster.client('app', { sasl: saslOf('alice') })
  const errors = []
  const options = { deadLetterTopic: 'dead', deliveryLimit: 1, onError: (error) => errors.push(error) }
  void client.consumer({ group: 'g', topics: ['open'] }).run(() => Promise.reject(new Error('no')), options)
  await cluster.run(() => errors.length === 2)
  expect(errors[1]).toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
    message: expect.stringContaining("Cannot create topic 'dead'"),
  })
  await cluster.run(operator.admin().createTopics([{ name: 'dead', partitions: 1 }]))
  await cluster.run(() => client.stats().consumer.deadLetterRecords === 1)
})
