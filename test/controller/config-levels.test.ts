/** Settings in a cluster of mixed versions: what may be written at level 1, and what an unreadable value does. */
import { expect, it } from 'vitest'
import { reportUnreadableConfigs } from '../../src/broker/config/unreadable-configs.ts'
import { incrementalAlterConfigs } from '../../src/controller/configs.ts'
import { createTopics } from '../../src/controller/topics.ts'
import { clusterConfigShape } from '../../src/metadata/broker-config.ts'
import { resolveConfigs, resolveTopicConfig, topicLayers } from '../../src/metadata/config-resolution.ts'
import { ImageBuilder } from '../../src/metadata/image-builder.ts'
import { create, SeededRandom, startController, topicRequest } from './support.ts'

async function contextWith(records) {
  const { controller } = await startController()
  await create(controller, [topicRequest('t')])
  const builder = new ImageBuilder(controller.image)
  for (const record of records) builder.replay(record)
  const settings = { nodeId: 1, staticEntries: new Map(), cluster: resolveConfigs(clusterConfigShape, []) }
  return { ...builder.finish(100, 1), settings, random: new SeededRandom(9) }
}

const atLevel = (featureLevel) =>
  contextWith([{ kind: 'featureLevel', name: 'millrace.version', featureLevel }])

function alter(context, resourceType, name, value) {
  const configs = [{ name, configOperation: value === null ? 1 : 0, value }]
  const resources = [{ resourceType, resourceName: resourceType === 4 ? '1' : 't', configs }]
  const { records, response } = incrementalAlterConfigs.decide({ resources, validateOnly: false }, context)
  return [records.length, response.responses[0].errorMessage]
}

it('stores a client metrics subscription only from level 5 on, and only so many', async () => {
  const subscribe = (context) => alter(context, 16, 'interval.ms', '100')
  expect(subscribe(await atLevel(4))).toEqual([0, expect.stringContaining('requires millrace.version 5')])
  expect(subscribe(await atLevel(5))).toEqual([1, null])
  const record = { kind: 'config', resourceType: 16, name: 'metrics', value: '*' }
  const many = Array.from({ length: 256 }, (_, index) => ({ ...record, resourceName: `s${index}` }))
  expect(subscribe(await contextWith(many))).toEqual([0, expect.stringContaining('256 subscriptions')])
})

it.each([
  [2, 'compression.type', 'lz4'],
  [2, 'compression.lz4.level', '9'],
  [2, 'cleanup.policy', ' '],
  [2, 'cleanup.policy', 'delete,delete'],
  [2, 'retention.bytes', '-2'],
  [2, 'segment.index.bytes', '4'],
  [2, 'segment.jitter.ms', '+0'],
  [2, 'flush.messages', '1'],
  [2, 'remote.storage.enable', 'FALSE'],
  [2, 'leader.replication.throttled.replicas', '*'],
  [4, 'log.flush.interval.ms', '5'],
  [4, 'max.connections', '5'],
  [32, 'consumer.session.timeout.ms', '50000'],
])('resource type %i needs level 2 for %s=%s', async (type, name, value) => {
  const old = await atLevel(1)
  const needsUpgrade = expect.stringContaining('requires millrace.version 2')
  expect(alter(old, type, name, value)).toEqual([0, needsUpgrade])
  expect(alter(old, type, name, null)).toEqual([0, null])
  expect(alter(await atLevel(2), type, name, value)).toEqual([1, null])
  if (type !== 2) return
  const topics = [topicRequest('u', { configs: { [name]: value } })]
  expect(createTopics.decide({ topics, validateOnly: false }, old)).toMatchObject({
    records: [],
    response: { topics: [{ errorMessage: needsUpgrade }] },
  })
})

it.each([
  [2, 'compression.type', ' producer'],
  [2, 'segment.bytes', '1024'],
  [4, 'log.durability', 'os'],
  [4, 'log.cleanup.policy', 'compact,delete'],
])('resource type %i accepts %s=%s at level 1', async (type, name, value) => {
  expect(alter(await atLevel(1), type, name, value)).toEqual([1, null])
})

it('an unreadable stored config deletes no data, is reported, and can be removed', async () => {
  const stored = {
    'compression.type': 'brotli',
    'retention.ms': '1y',
    'cleanup.policy': 'archive',
    durability: 'tape',
    'new.key': '1',
  }
  const context = await contextWith(
    Object.entries(stored).map(([name, value]) => ({
      kind: 'config',
      resourceType: 2,
      resourceName: 't',
      name,
      value,
    })),
  )
  const config = resolveTopicConfig(topicLayers('t', context.image, 1, new Map([['log.durability', 'os']])))
  expect(config).toMatchObject({
    compressionType: 'producer',
    retentionMs: -1,
    cleanupPolicy: [],
    durability: 'disk',
  })
  const reported = []
  reportUnreadableConfigs({ warn: (_message, { key }) => reported.push(key) }, context.delta)
  expect(reported).toEqual(Object.keys(stored))
  expect(alter(context, 2, 'segment.ms', '5')).toEqual([1, null])
  expect(alter(context, 2, 'new.key', null)).toEqual([1, null])
})
