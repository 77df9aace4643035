/** No setting damages an internal topic (docs/development/faults.md K7). */
import { expect, it } from 'vitest'
import { text } from '../../../../src/client.ts'
import { encodeMetadataRecord } from '../../../../src/metadata/records.ts'
import { INTERNAL_TOPICS, KEYS_TOPIC } from '../../../../src/metadata/topic-name.ts'
import { errorByCode } from '../../../../src/protocol/errors.ts'
import { SimCluster } from '../../support/sim-cluster.ts'

const SETTINGS = {
  'default.replication.factor': '1',
  'min.insync.replicas': '1',
  'offsets.topic.num.partitions': '1',
  'transaction.state.log.num.partitions': '1',
  'log.retention.check.interval.ms': '200',
  'log.retention.ms': '1',
  'log.durability': 'os',
  'unclean.leader.election.enable': 'true',
}

async function start(seed) {
  const cluster = await SimCluster.start({ seed, brokers: 1, settings: SETTINGS })
  const [host] = cluster.hosts
  const client = cluster.client('client')
  await cluster.run(client.keys().put('key', 'value'))
  await cluster.run(client.schemas().register('s', { schema: '"int"' }))
  for (const keyType of [0, 1]) await cluster.call(host, 'FindCoordinator', 3, { key: 'k', keyType })
  const alter = (name, set) => cluster.run(client.admin().alterConfigs([{ type: 'topic', name, set }]))
  const survives = async () => {
    await cluster.pass(3000)
    await cluster.restart(host, 'power cut')
    expect(await cluster.run(client.keys({ value: text }).get('key')), 'K7').toMatchObject({ value: 'value' })
    await cluster.run(client.keys().put('other', 'value'))
    expect(await cluster.run(client.schemas().register('t', { schema: '"long"' }))).toBe(2)
  }
  return {
    cluster,
    host,
    alter,
    survives,
    configOf: (topic) => host.broker.view.partitions.topicConfig(topic),
  }
}

it('K7: refuses the settings that would damage an internal topic', async () => {
  const { alter } = await start('refused')
  const harmful = [
    ['cleanup.policy', 'delete'],
    ['cleanup.policy', 'compact,delete'],
    ['cleanup.policy', ''],
    ['remote.storage.enable', 'true'],
    ['remote.log.copy.disable', 'TRUE'],
  ]
  const cases = [
    ...[...INTERNAL_TOPICS].flatMap((topic) => harmful.map((entry) => [topic, ...entry])),
    [KEYS_TOPIC, 'durability', 'os'],
    [KEYS_TOPIC, 'unclean.leader.election.enable', 'true'],
    [KEYS_TOPIC, 'max.message.bytes', '1'],
  ]
  for (const [topic, name, value] of cases)
    await expect(alter(topic, { [name]: value }), 'K7').rejects.toThrow(
      `the internal topic ${topic} requires ${name}=`,
    )
})

it('K7: allows the timing of compaction to change, and loses nothing to other settings', async () => {
  const { alter, survives, configOf } = await start('accepted')
  const set = {
    ...{ 'segment.ms': 1, 'min.compaction.lag.ms': 0, 'max.compaction.lag.ms': 1, 'delete.retention.ms': 0 },
    ...{ 'retention.ms': 0, 'retention.bytes': 0, 'local.retention.ms': 0, 'compression.type': 'gzip' },
    ...{ 'message.timestamp.before.max.ms': 0, 'message.timestamp.after.max.ms': 0, 'fencing.lock': 'x' },
    ...{ 'confluent.key.schema.validation': true, 'cleanup.policy': ' compact' },
  }
  for (const topic of INTERNAL_TOPICS) await alter(topic, set)
  expect(configOf(KEYS_TOPIC)).toMatchObject({ segmentMs: 1, maxCompactionLagMs: 1 })
  await survives()
})

it('K7: the defaults do not apply when AlterConfigs removes the settings', async () => {
  const { cluster, host, survives, configOf } = await start('removed')
  const resources = [...INTERNAL_TOPICS].map((resourceName) => ({
    resourceType: 2,
    resourceName,
    configs: [],
  }))
  const { responses } = await cluster.call(host, 'AlterConfigs', 2, { resources, validateOnly: false })
  expect(responses.map(({ errorCode }) => errorCode)).toEqual([0, 0, 0, 0])
  for (const topic of INTERNAL_TOPICS) expect(configOf(topic).cleanupPolicy, 'K7').toEqual(['compact'])
  expect(configOf(KEYS_TOPIC)).toMatchObject({ durability: 'disk', uncleanLeaderElectionEnable: false })
  await survives()
})

it.each([
  { 'cleanup.policy': 'delete', 'retention.ms': '1', durability: 'os', 'max.message.bytes': '1' },
  { 'cleanup.policy': 'delete', 'remote.storage.enable': 'true', 'local.retention.ms': '1' },
])('K7: settings that an earlier release stored lose no data: %j', async (stored) => {
  const { cluster, host, survives } = await start('stored')
  const { quorum } = host.broker.view
  const records = Object.entries(stored).map(([name, value]) =>
    encodeMetadataRecord({ kind: 'config', resourceType: 2, resourceName: KEYS_TOPIC, name, value }),
  )
  await cluster.run(quorum.append(quorum.leaderEpoch, records))
  await cluster.restart(host, 'close')
  await survives()
})

it('K7: refuses to create an internal topic in memory', async () => {
  const cluster = await SimCluster.start({ seed: 'memory', brokers: 1, settings: SETTINGS })
  const configs = Object.entries({ 'cleanup.policy': 'compact', durability: 'memory' }).map(
    ([name, value]) => ({ name, value }),
  )
  const topics = [...INTERNAL_TOPICS].map((name) => ({
    name,
    numPartitions: 1,
    replicationFactor: 1,
    assignments: [],
    configs,
  }))
  const response = await cluster.call(cluster.hosts[0], 'CreateTopics', 5, {
    topics,
    timeoutMs: 1000,
    validateOnly: false,
  })
  expect(
    response.topics.map(({ errorCode }) => errorByCode(errorCode).name),
    'K7',
  ).toEqual(Array(4).fill('INVALID_CONFIG'))
})
