/** Configs of topics, brokers and groups. */
import { configList } from '../session.ts'
import {
  alterConfigs,
  APPEND,
  BROKER,
  BROKER_LOGGER,
  DELETE,
  describeConfigs,
  GROUP,
  SET,
  SUBTRACT,
  TOPIC,
  topicResource,
} from './requests.ts'

const NUMBERS = [
  '-2',
  '-1',
  '0',
  '1',
  '10',
  '23',
  '1024',
  '1048576',
  '2147483648',
  '9223372036854775807',
  '9223372036854775808',
  ' 5 ',
  '+5',
  '1.5',
  '',
]
const BOOLEANS = ['true', 'FALSE', '1', '']
const REPLICA_LISTS = ['', '*', '0:1,1:2', '0:1, 1:2', '0', '*,0:1']
const each = (keys, values) => keys.map((key) => [key, values])

/** All topic configs of Kafka 4.3, with values on both sides of their limits. */
const TOPIC_VALUES = [
  ...each(
    [
      'compression.gzip.level',
      'compression.lz4.level',
      'compression.zstd.level',
      'delete.retention.ms',
      'file.delete.delay.ms',
      'flush.messages',
      'flush.ms',
      'index.interval.bytes',
      'local.retention.bytes',
      'local.retention.ms',
      'max.compaction.lag.ms',
      'max.message.bytes',
      'message.timestamp.after.max.ms',
      'message.timestamp.before.max.ms',
      'min.compaction.lag.ms',
      'min.insync.replicas',
      'retention.bytes',
      'retention.ms',
      'segment.bytes',
      'segment.index.bytes',
      'segment.jitter.ms',
      'segment.ms',
    ],
    NUMBERS,
  ),
  ...each(
    [
      'preallocate',
      'remote.log.copy.disable',
      'remote.log.delete.on.disable',
      'remote.storage.enable',
      'unclean.leader.election.enable',
    ],
    BOOLEANS,
  ),
  ...each(
    ['follower.replication.throttled.replicas', 'leader.replication.throttled.replicas'],
    REPLICA_LISTS,
  ),
  ['cleanup.policy', ['', 'compact', 'delete, compact', 'delete,delete', 'Compact', 'delete,']],
  ['compression.type', ['producer', 'uncompressed', 'none', 'lz4', 'LZ4', '']],
  ['message.timestamp.type', ['LogAppendTime', 'createtime', '']],
  ['min.cleanable.dirty.ratio', ['-0.1', '0', '.5', '1e-2', '1', '1.1', '']],
]

async function topicValues(s) {
  const resource = topicResource(await s.createTopic('t'))
  for (const [key, values] of TOPIC_VALUES)
    for (const value of values)
      await alterConfigs(s, `${key}=${value}`, resource, [[SET, key, value]], { validateOnly: true })
}

async function describe(s) {
  const configs = {
    'retention.ms': ' 5000',
    'cleanup.policy': 'compact, delete',
    'min.cleanable.dirty.ratio': '1',
    'unclean.leader.election.enable': 'TRUE',
    'delete.retention.ms': '9223372036854775807',
  }
  const resource = topicResource(await s.createTopic('t', { configs }))
  await describeConfigs(s, 'all keys', resource, null, { includeSynonyms: true, includeDocumentation: true })
  await describeConfigs(s, 'empty key list', resource, [], {
    ignore: ['value', 'configSource', 'configType'],
  })
  await describeConfigs(s, 'known and unknown key', resource, ['retention.bytes', 'x'])
  await describeConfigs(s, 'unknown topic', topicResource(s.unknownTopic), null)
  await describeConfigs(s, 'invalid topic name', topicResource({ name: 'a b' }), null)
  await describeConfigs(s, 'unknown resource type', { resourceType: 99, resourceName: 'x' }, null)
  await describeConfigs(s, 'broker', { resourceType: BROKER, resourceName: '2', node: 2 }, [
    'node.id',
    'num.partitions',
    'message.max.bytes',
  ])
  for (const resourceType of [BROKER, BROKER_LOGGER])
    for (const resourceName of ['9', 'x'])
      await describeConfigs(s, `unknown broker, type ${resourceType}`, { resourceType, resourceName }, null)
  for (const resourceTypes of [[TOPIC], [BROKER], [BROKER_LOGGER], [GROUP], [16], [99]])
    await s.compare(`type ${resourceTypes}`, 'ListConfigResources', { resourceTypes })
}

const KEYS = ['retention.ms', 'retention.bytes', 'cleanup.policy']

async function replace(s) {
  const resource = topicResource(await s.createTopic('t', { configs: { 'retention.bytes': 5000 } }))
  async function alter(label, resources, validateOnly) {
    await s.compare(label, 'AlterConfigs', { resources, validateOnly })
    await describeConfigs(s, `after replacing: ${label}`, resource, KEYS)
  }
  const to = (...configs) => ({ ...resource, configs: configs.flatMap(configList) })
  await alter('validate only', [to({ 'retention.ms': 1 })], true)
  await alter('valid', [to({ 'retention.ms': 2 })])
  await alter('unknown key', [to({ 'retention.ms': 3, x: 1 })])
  await alter('duplicate key', [to({ 'retention.ms': 4 }, { 'retention.ms': 5 })])
  // A duplicate resource cannot be compared: Kafka never responds.
  await alter('unknown topic', [topicResource(s.unknownTopic)])
  await alter('unknown resource type', [{ resourceType: 99, resourceName: 'x' }])
  await alter('null value', [to({ 'retention.ms': null })])
  await alter('no keys', [to()])
}

async function incremental(s) {
  const resource = topicResource(await s.createTopic('t'))
  const cases = {
    set: [[SET, 'retention.ms', '5']],
    'append to the default': [[APPEND, 'cleanup.policy', 'compact']],
    'append again': [[APPEND, 'cleanup.policy', 'compact']],
    subtract: [[SUBTRACT, 'cleanup.policy', 'delete']],
    'subtract an absent item': [[SUBTRACT, 'cleanup.policy', 'x']],
    'append to a number': [[APPEND, 'retention.ms', '1']],
    'null value': [[SET, 'retention.ms']],
    'duplicate key': [
      [SET, 'retention.ms', '6'],
      [DELETE, 'retention.ms'],
    ],
    'partly invalid': [
      [SET, 'retention.ms', '7'],
      [SET, 'retention.bytes', 'x'],
    ],
    'contradictory lags': [
      [SET, 'min.compaction.lag.ms', '9'],
      [SET, 'max.compaction.lag.ms', '8'],
    ],
    'set an unknown key': [[SET, 'x', '1']],
    'delete an unknown key': [[DELETE, 'x']],
    'unknown operation': [[9, 'retention.ms', '8']],
    delete: [[DELETE, 'retention.ms']],
    'subtract the last item': [[SUBTRACT, 'cleanup.policy', 'compact']],
  }
  for (const [label, changes] of Object.entries(cases)) {
    await alterConfigs(s, label, resource, changes)
    await describeConfigs(s, `after: ${label}`, resource, KEYS)
  }
  await alterConfigs(s, 'unknown topic', topicResource(s.unknownTopic), cases.set)
  await alterConfigs(s, 'empty topic name', topicResource({ name: '' }), cases.set)
  await alterConfigs(s, 'duplicate resource', resource, [], { resources: [resource, resource] })
}

async function brokers(s) {
  const topic = { ...topicResource(await s.createTopic('t')), node: 1, direct: true }
  const all = { resourceType: BROKER, resourceName: '' }
  const one = { resourceType: BROKER, resourceName: '1', node: 1 }
  const key = 'message.max.bytes'
  for (const [label, resource, change] of [
    ['cluster default', all, [SET, key, '5000']],
    ['one broker', one, [SET, key, '6000']],
    ['one broker reset', one, [DELETE, key]],
    ['cluster default reset', all, [DELETE, key]],
  ]) {
    await alterConfigs(s, label, resource, [change])
    for (const described of [all, one, topic])
      await describeConfigs(s, label, described, [key, 'max.message.bytes'], { includeSynonyms: true })
  }
  for (const pair of [
    'node.id=5',
    'x=1',
    `${key}=x`,
    'max.connections=1000',
    'max.connections=0',
    'max.connections.per.ip.overrides=localhost:100',
    'max.connections.per.ip=1000',
    'leader.replication.throttled.rate=1000',
    'log.retention.ms=1000000',
    'log.retention.hours=1',
  ])
    await alterConfigs(s, `broker ${pair}`, one, [[SET, ...pair.split('=')]], { validateOnly: true })
  await alterConfigs(s, 'invalid broker ID', { ...all, resourceName: 'x' }, [[SET, key, '5000']])
  await alterConfigs(s, 'unknown logger', { ...one, resourceType: BROKER_LOGGER }, [
    [SET, 'no.such.logger', 'INFO'],
  ])
}

async function groups(s) {
  const resource = { resourceType: GROUP, resourceName: s.name('g') }
  const keys = ['consumer.session.timeout.ms', 'consumer.heartbeat.interval.ms']
  await describeConfigs(s, 'group defaults', resource, keys)
  for (const key of [...keys, 'x'])
    for (const value of ['1', '6000', '50000', '999999', 'x'])
      await alterConfigs(s, `group ${key}=${value}`, resource, [[SET, key, value]])
  await describeConfigs(s, 'group overrides', resource, keys)
  await s.compare('groups', 'ListConfigResources', { resourceTypes: [GROUP] })
  await describeConfigs(s, 'empty group ID', { ...resource, resourceName: '' }, keys)
  await alterConfigs(s, 'empty group ID', { ...resource, resourceName: '' }, [[SET, keys[0], '50000']])
}

export const configScenarios = [
  { name: 'configs: describe', apis: ['DescribeConfigs', 'ListConfigResources'], run: describe },
  { name: 'configs: values of every topic key', apis: [], run: topicValues },
  { name: 'configs: replace', apis: ['AlterConfigs'], run: replace },
  { name: 'configs: alter incrementally', apis: ['IncrementalAlterConfigs'], run: incremental },
  { name: 'configs: brokers', apis: [], run: brokers, changesCluster: true },
  { name: 'configs: groups', apis: [], run: groups },
]
