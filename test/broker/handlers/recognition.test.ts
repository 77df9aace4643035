/** What Kafka's tools ask a broker in order to learn its version, and settings that their tests rely on. */
import { expect, it } from 'vitest'
import { makeBatch, produceRequest } from '../support/batches.ts'
import { nameOf, SimBroker } from '../support/sim-broker.ts'

it('advertises every API of Kafka up to share groups that a client may send', async () => {
  const { apiKeys } = await (
    await SimBroker.start()
  ).call('ApiVersions', 3, { clientSoftwareName: 'a', clientSoftwareVersion: '1' })
  const keys = apiKeys.map(({ apiKey }) => apiKey)
  expect(Array.from({ length: 44 }, (_, index) => 8 + index).filter((key) => !keys.includes(key))).toEqual([])
})

it('names a version of Kafka in its configs', async () => {
  const resources = [{ resourceType: 4, resourceName: '1', configurationKeys: null }]
  const { results } = await (await SimBroker.start()).call('DescribeConfigs', 4, { resources })
  expect(results[0].configs.find(({ name }) => name === 'inter.broker.protocol.version')).toMatchObject({
    value: '4.3',
    readOnly: true,
  })
})

it('leaves a replica in its only log directory', async () => {
  const host = await SimBroker.start()
  await host.createTopic('t')
  const [{ logDir }] = (await host.call('DescribeLogDirs', 4, { topics: null })).results
  const dirs = [
    { path: logDir, topics: [{ name: 't', partitions: [0, 1] }] },
    { path: '/other', topics: [{ name: 't', partitions: [2] }] },
  ]
  const { results } = await host.call('AlterReplicaLogDirs', 2, { dirs })
  expect(results[0].partitions.map(({ errorCode }) => nameOf(errorCode))).toEqual([
    'NONE',
    'UNKNOWN_TOPIC_OR_PARTITION',
    'LOG_DIR_NOT_FOUND',
  ])
})

it.each([
  [{}, 1],
  [{ 'producer.id.expiration.check.interval.ms': '500' }, 0],
])('with %j, remembers %i producers soon after their expiry', async (settings, count) => {
  const host = await SimBroker.start({ settings: { 'producer.id.expiration.ms': '2000', ...settings } })
  await host.createTopic('t')
  const { producerId } = await host.call('InitProducerId', 4, {
    transactionalId: null,
    transactionTimeoutMs: 0,
  })
  const batch = makeBatch({ producerId, producerEpoch: 0, baseSequence: 0 })
  await host.call('Produce', 9, produceRequest({ name: 't' }, batch))
  const producers = async () =>
    (await host.call('DescribeProducers', 0, { topics: [{ name: 't', partitionIndexes: [0] }] })).topics[0]
      .partitions[0].activeProducers
  expect(await producers()).toHaveLength(1)
  await host.pass(3000)
  expect(await producers()).toHaveLength(count)
})
