/** The limit on client metrics subscriptions, and what an unreadable value does. */
import { expect, it } from 'vitest'
import { reportUnreadableConfigs } from '../../src/broker/config/unreadable-configs.ts'
import { incrementalAlterConfigs } from '../../src/controller/configs.ts'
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

function alter(context, resourceType, name, value) {
  const configs = [{ name, configOperation: value === null ? 1 : 0, value }]
  const resources = [{ resourceType, resourceName: resourceType === 4 ? '1' : 't', configs }]
  const { records, response } = incrementalAlterConfigs.decide({ resources, validateOnly: false }, context)
  return [records.length, response.responses[0].errorMessage]
}

it('stores a client metrics subscription until there are too many', async () => {
  const subscribe = (context) => alter(context, 16, 'interval.ms', '100')
  expect(subscribe(await contextWith([]))).toEqual([1, null])
  const record = { kind: 'config', resourceType: 16, name: 'metrics', value: '*' }
  const many = Array.from({ length: 256 }, (_, index) => ({ ...record, resourceName: `s${index}` }))
  expect(subscribe(await contextWith(many))).toEqual([0, expect.stringContaining('256 subscriptions')])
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
