/** The brokers' topic defaults. */
import { expect, it } from 'vitest'
import { BROKER_RESOURCE, configsOf, GROUP_RESOURCE } from '../../src/metadata/cluster-image.ts'
import { nameOf, startController, topicRequest } from './support.ts'

it.each([
  [{}, 6],
  [{ 'num.partitions': '2' }, 2],
])('a broker’s defaults fill the gaps in the controller’s %j', async (staticEntries, numPartitions) => {
  const { controller } = await startController({ brokerCount: 3, staticEntries })
  const topics = [topicRequest('t', { numPartitions: -1, replicationFactor: -1 })]
  const response = await controller.createTopics({
    topics,
    defaultPartitions: 6,
    defaultReplicationFactor: 3,
  })
  expect(response.topics).toMatchObject([{ numPartitions, replicationFactor: 3 }])
})

it.each([
  [0, {}, '2'],
  [1, {}, '1'],
  [0, { 'min.insync.replicas': '1' }, '1'],
])(
  'a broker that follows %i others, with the controller’s %j, leaves min.insync.replicas at %s',
  async (brokerCount, staticEntries, expected) => {
    const { controller } = await startController({ brokerCount, staticEntries })
    const id = 'BBBBBBBBBBBBBBBBBBBBBA'
    const { error } = await controller.registerBroker({
      brokerId: 7,
      incarnationId: id,
      logDirs: [id],
      rack: null,
      listeners: [{ name: 'any', host: 'a', port: 1, securityProtocol: 0 }],
      minInsyncReplicas: 2,
    })
    expect(error).toBe('NONE')
    expect(configsOf(controller.image, { type: BROKER_RESOURCE, name: '' }).get('min.insync.replicas')).toBe(
      expected,
    )
  },
)

it.each([
  ['dlq.a', 'NONE'],
  ['orders', 'INVALID_CONFIG'],
])('the dead-letter topic %s gets %s with a required prefix', async (value, error) => {
  const { controller } = await startController({
    staticEntries: { 'errors.deadletterqueue.topic.name.prefix': 'dlq.' },
  })
  const configs = [{ name: 'errors.deadletterqueue.topic.name', configOperation: 0, value }]
  const { responses } = await controller.incrementalAlterConfigs({
    resources: [{ resourceType: GROUP_RESOURCE, resourceName: 'g', configs }],
  })
  expect(nameOf(responses[0].errorCode)).toBe(error)
})
