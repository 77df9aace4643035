/** What Millrace's own features tell a user whose broker is Apache Kafka, and the table, which works there. */
import { expect, it, onTestFinished } from 'vitest'
import { Client, silentLogger, text } from '../../../src/index.ts'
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
