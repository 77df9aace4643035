/** What Millrace's own features tell a user whose broker is Apache Kafka, and the table, which works there. */
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
import { QUEUE_SETTINGS } from '../../client/queue/suite.ts'
import { kafkaMissing, startKafka } from '../kafka/kafka.ts'

it.skipIf(kafkaMissing !== null)('keys, locks and conditions say that they need Millrace', async () => {
  const kafka = await startKafka({})
  onTestFinished(() => kafka.stop())
  await using client = new Client({ bootstrap: kafka.bootstrap, logger: silentLogger })
  const [admin, producer, keys] = [client.admin(), client.producer(), client.keys()]
  await admin.createTopics([{ name: 't', partitions: 1 }])
  const record = { topic: 't', key: 'k', value: 'v' }
  const configs = [
    { 'conditional.append.enable': true },
    { 'key.condition.enable': true },
    { 'fencing.lock': 'l' },
  ]
  const calls = [
    () => keys.get('k'),
    () => keys.put('k', 'v', { ttlMs: 1000 }),
    () => keys.watch('k').next(),
    () => keys.lease(),
    () => client.lock('l', () => 0),
    () => client.election('e').observe().next(),
    () => client.service('s').register('me'),
    ...[{ expectedOffset: 0 }, { keyUnchangedSince: 0 }, { token: 1 }].map(
      (options) => () => producer.send(record, options),
    ),
    ...configs.map((one) => () => admin.createTopics([{ name: 'c', partitions: 1, configs: one }])),
    ...configs.map((set) => () => admin.alterConfigs([{ type: 'topic', name: 't', set }])),
  ]
  for (const call of calls) await expect(call(), String(call)).rejects.toThrow('needs Millrace')

  await producer.send(record)
  const table = client.table({ topic: 't', value: text })
  await table.ready()
  expect(table.row('k')).toEqual({ value: 'v', partition: 0, nextOffset: 1 })
})

it.skipIf(kafkaMissing !== null)(
  'createQueue and the other admin calls of Millrace name what Kafka lacks',
  async () => {
    const kafka = await startKafka({ settings: QUEUE_SETTINGS })
    onTestFinished(() => kafka.stop())
    await using client = new Client({ bootstrap: kafka.bootstrap, logger: silentLogger })
    const admin = client.admin()
    await expect(admin.createQueue('emails')).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringMatching(
        /is Apache Kafka or another product, which lacks Millrace's queue settings(?!.*upgrade)/,
      ),
    })
    expect((await admin.listTopics()).map(({ name }) => name)).toEqual([])

    const job = { topic: 't', partition: 0, offset: 0 }
    await admin.createTopics([{ name: 't', partitions: 1 }])
    await client.producer().send({ topic: 't', value: 'v' })
    await admin.alterQueueOffsets('q', [job])
    const queueSettings = {
      ...{ retryBackoffMs: 5, retryBackoffMaxMs: 5, delays: true, orderByKey: true, adaptivePrefetch: true },
      ...{ paused: true, rateLimit: 5, rateLimitIntervalMs: 1000, deadLetterTopic: 'dead' },
    }
    const topicConfigs = {
      durability: 'x',
      'key.placement': 'x',
      'deduplication.window.ms': 1000,
      'retention.share.groups': 'q',
      'queue.owner': 'q',
    }
    const calls = [
      ...Object.entries(queueSettings).map(([name, value]) => ['configureQueue', 'q', { [name]: value }]),
      ...Object.entries(topicConfigs).map(([name, value]) => [
        'createTopics',
        [{ name: 'c', configs: { [name]: value } }],
      ]),
      ['pauseQueue', 'q'],
      ['listJobs', 'q'],
      ['cancelJob', 'q', job],
      ['cancelJobs', 'q', [job]],
      ['runJobNow', 'q', job],
      ['revokeTokens', 'alice'],
      ['checkPermissions', [{ resourceType: 'TOPIC', resourceName: 't', operation: 'READ' }]],
      ['drainBroker', 1],
      ...['createRestorePoint', 'listRestorePoints', 'restoreFromBucket', 'planBalance'].map((name) => [
        name,
      ]),
    ]
    for (const [method, ...args] of calls)
      await expect(admin[method](...args), JSON.stringify([method, args])).rejects.toThrow('needs Millrace')

    const warned = []
    const logger = { ...silentLogger, warn: (_, { setting }) => void (setting && warned.push(setting)) }
    await using app = new Client({ bootstrap: kafka.bootstrap, logger })
    const open = () =>
      app.jobs('q', { topic: 't', orderByKey: true, rateLimit: 5, paused: false, deliveryLimit: 5 })
    await open().add(1)
    await expect(open().add(1, { notBefore: Date.now() + 60_000 })).rejects.toThrow('would run at once')
    const given = {
      topic: 't',
      deliveryLimit: 3,
      from: 'beginning',
      topicConfigs: { 'retention.ms': 7_200_000 },
    }
    const jobs = app.jobs('q', { ...given, orderByKey: true })
    await jobs.configure()
    const stored = async (type, name, key) =>
      (await admin.describeConfigs([{ type, name }], { keys: [key] }))[0].configs[0].value
    await expect.poll(() => stored('group', 'q', 'share.delivery.count.limit')).toBe('3')
    await expect.poll(() => stored('topic', 't', 'retention.ms')).toBe('7200000')
    await expect(jobs.setSchedule('s', { everyMs: 1000 }, 1)).rejects.toThrow('Use a Millrace cluster')
    const values = []
    void jobs.run(({ value }) => void values.push(value))
    await expect.poll(() => values, { timeout: 60_000 }).toContain(1)
    await jobs.untilIdle({ timeoutMs: 60_000 })
    expect(await jobs.isPaused()).toBe(false)
    expect(warned).toEqual(['orderByKey', 'rateLimit'])
  },
)
