/** Creating, describing, growing, moving and deleting topics. */
import { batch, someRecords } from '../batches.ts'
import { NODES } from '../clusters.ts'
import { configList, TIMEOUT_MS, UNKNOWN_ID } from '../session.ts'
import { elect, epochEnd, fetch, listOffsets, metadata, produce, reassign } from './requests.ts'

/** Chosen at random unless the request assigns replicas. */
const PLACEMENT = ['leaderId', 'replicaNodes', 'isrNodes']

function assigned(...lists) {
  const assignments = lists.map((brokerIds, partitionIndex) => ({ partitionIndex, brokerIds }))
  return { numPartitions: -1, replicationFactor: -1, assignments }
}

async function createTopics(s) {
  const topic = (name, fields) => ({ name: s.name(name), numPartitions: 1, replicationFactor: 1, ...fields })
  const create = (label, topics, fields) =>
    s.compare(label, 'CreateTopics', { topics, ...fields }, { ignore: ['configs'], ...fields })
  const validate = (label, topics) =>
    create(label, topics, { validateOnly: true, ignore: ['configs', 'topicId'] })
  await create('with configs', [topic('a.b', { configs: configList({ 'retention.ms': 1000 }) })], {
    ignore: [],
  })
  await create('partly valid', [topic('assigned', assigned([2, 3], [3, 1])), topic('a.b'), topic('bad name')])
  await create('duplicate name', [topic('twice'), topic('twice')])
  await create('no topics', [])
  await validate('names that collide in one request', [topic('x.y'), topic('x_y')])
  const cases = {
    valid: {},
    defaults: { numPartitions: -1, replicationFactor: -1 },
    'existing name': { name: s.name('a.b') },
    'existing name and invalid config': { name: s.name('a.b'), configs: configList({ x: 1 }) },
    'colliding name': { name: s.name('a_b') },
    'name that differs in case': { name: s.name('A.B') },
    'longest name': { name: s.name('').padEnd(249, 'x') },
    'name too long': { name: s.name('').padEnd(250, 'x') },
    '0 partitions': { numPartitions: 0 },
    '-2 partitions': { numPartitions: -2 },
    'a million partitions': { numPartitions: 1_000_000 },
    '0 replicas': { replicationFactor: 0 },
    '4 replicas': { replicationFactor: 4 },
    '0 partitions and 0 replicas': { numPartitions: 0, replicationFactor: 0 },
    'assignment and count': { ...assigned([1]), numPartitions: 1 },
    'assignment and factor': { ...assigned([1]), replicationFactor: 1 },
    'unknown broker': assigned([9]),
    'duplicate broker': assigned([1, 1]),
    'empty assignment': assigned([]),
    'uneven assignment': assigned([1], [1, 2]),
    'assignment with a gap': { ...assigned(), assignments: [{ partitionIndex: 1, brokerIds: [1] }] },
    'unknown config': { configs: configList({ x: 1 }) },
    'invalid config': { configs: configList({ 'retention.ms': 'x' }) },
    'null config': { configs: configList({ 'retention.ms': null }) },
    'duplicate config': { configs: [1, 2].flatMap((ms) => configList({ 'retention.ms': ms })) },
    'min.insync.replicas above the replication factor': { configs: configList({ 'min.insync.replicas': 2 }) },
  }
  for (const [label, fields] of Object.entries(cases)) await validate(label, [topic('validated', fields)])
  for (const name of ['', '.', '..', 'ü', 'a/b']) await validate(`name "${name}"`, [topic('', { name })])
  for (const name of [
    '__cluster_metadata',
    '__consumer_offsets',
    '__transaction_state',
    '__share_group_state',
    '__transaction.state',
  ])
    await validate('internal name', [topic('', { name })])
  await metadata(
    s,
    'afterwards',
    ['assigned', 'validated', 'twice'].map((name) => s.name(name)),
  )
}

async function deleteTopics(s) {
  const remove = (label, topics) =>
    s.compare(label, 'DeleteTopics', {
      topics,
      topicNames: topics.map(({ name }) => name),
      timeoutMs: TIMEOUT_MS,
    })
  const topic = await s.createTopic('t')
  const { name } = topic
  await produce(s, 'records', topic, batch(someRecords(2)))
  await remove('duplicate name', [{ name }, { name }])
  await remove('no topics', [])
  await remove('invalid names', [{ name: '' }, { name: 'a b' }, { name: '__cluster_metadata' }])
  await remove('known and unknown', [{ name }, { name: s.unknownTopic.name }])
  await metadata(s, 'deleted', [name])
  await remove('again', [{ name }])
  const recreated = await s.createTopic('t')
  await fetch(s, 'recreated', recreated, 0)
  await fetch(s, 'ID of the deleted topic', topic, 0)
  if (s.version('DeleteTopics') < 6) return
  const { topicId } = recreated
  await remove('name and ID', [{ name, topicId }])
  await remove('neither name nor ID', [{}])
  await remove('unknown ID', [{ topicId: UNKNOWN_ID }])
  await remove('duplicate ID', [{ topicId }, { topicId }])
  await remove('once by name and once by ID', [{ name }, { topicId }])
  await remove('by ID', [{ topicId }])
}

async function createPartitions(s) {
  const topic = await s.createTopic('t', { replicas: [1, 2] })
  const to = (count, lists) => ({
    ...topic,
    count,
    assignments: lists?.map((brokerIds) => ({ brokerIds })) ?? null,
  })
  const grow = (label, topics, validateOnly) =>
    s.compare(label, 'CreatePartitions', { topics, validateOnly, timeoutMs: TIMEOUT_MS })
  for (const count of [-1, 0, 1]) await grow(`to ${count}`, [to(count)])
  for (const lists of [[], [[]], [[1]], [[1, 1]], [[1, 9]]])
    await grow(`assignment ${JSON.stringify(lists)}`, [to(2, lists)])
  await grow('unknown topic', [{ ...to(2), ...s.unknownTopic }])
  await grow('duplicate topic', [to(2), to(3)])
  await grow('validate only', [to(5)], true)
  await grow('offsets topic', [{ ...to(5), name: '__consumer_offsets' }], true)
  await grow('assigned', [to(2, [[3, 1]])])
  await metadata(s, 'assigned', [topic.name])
  await grow('placed', [to(3)])
  await metadata(s, 'placed', [topic.name], { ignore: PLACEMENT })
}

async function describeTopics(s) {
  const version = s.version('Metadata')
  const { name, topicId } = await s.createTopic('t', { replicas: [2, 1] })
  await metadata(s, 'one topic', [name])
  await metadata(s, 'duplicate topic', [name, name])
  await metadata(s, 'empty list', [], { ignore: PLACEMENT })
  if (version >= 1) await metadata(s, 'all topics', [], { topics: null, ignore: PLACEMENT })
  await metadata(s, 'invalid names', ['', 'a b'])
  await metadata(s, 'invalid names with creation', ['', 'a b'], { allowAutoTopicCreation: true })
  await metadata(s, 'operations', [name], {
    includeClusterAuthorizedOperations: true,
    includeTopicAuthorizedOperations: true,
  })
  if (version >= 4)
    await metadata(s, 'unknown topics', [s.unknownTopic.name, '__cluster_metadata', '__transaction_state'], {
      ignore: PLACEMENT,
    })
  if (version >= 10) {
    // Versions 10 and 11 reject the whole request, so the cluster fields are filler.
    const ignore = version < 12 ? ['brokers', 'clusterId', 'controllerId'] : []
    await metadata(s, 'by ID', [], { ignore, topics: [{ name: null, topicId }] })
    await metadata(s, 'unknown ID', [], { ignore, topics: [{ name: null, topicId: UNKNOWN_ID }] })
  }
  const created = s.name('auto')
  await metadata(s, 'automatic creation', [created], { allowAutoTopicCreation: true })
  await s.poll('Metadata', { topics: [{ name: created }] }, {}, ({ topics }) => topics[0].errorCode === 0)
  await metadata(s, 'automatically created', [created], { ignore: PLACEMENT })
}

async function paginate(s) {
  const a = await s.createTopic('a', { partitions: 3 })
  const b = await s.createTopic('b', { partitions: 2 })
  const describe = (label, fields) =>
    s.compare(label, 'DescribeTopicPartitions', { topics: [b, a], ...fields })
  for (const limit of [-1, 0, 1, 3, 4, 5, 6])
    await describe(`limit ${limit}`, { responsePartitionLimit: limit })
  for (const partitionIndex of [-1, 0, 2, 3, 9])
    await describe(`cursor ${partitionIndex}`, { cursor: { topicName: a.name, partitionIndex } })
  await describe('cursor in the second topic', { cursor: { topicName: b.name, partitionIndex: 1 } })
  await describe('cursor in another topic', { cursor: { topicName: s.unknownTopic.name } })
  await describe('unknown, invalid and duplicate', { topics: [s.unknownTopic, { name: 'a b' }, a, a] })
}

async function moveReplicas(s) {
  const topic = await s.createTopic('t', { replicas: [1, 2] })
  await produce(s, 'first epoch', topic, batch(someRecords(3)))
  for (const replicas of [null, [], [1, 1], [9], [-1], [1, 2]])
    await reassign(s, `to ${JSON.stringify(replicas)}`, topic, replicas)
  await reassign(s, 'unknown topic', s.unknownTopic, [1])
  await reassign(s, 'unknown partition', topic, [1], { partitionIndex: 4 })
  if (s.version('AlterPartitionReassignments') >= 1)
    await reassign(s, 'fixed replication factor', topic, [1], { allowReplicationFactorChange: false })
  await elect(s, 'not needed', topic, [0, 7, -1])
  await elect(s, 'duplicate partition', topic, [0, 0])
  await elect(s, 'unknown topic', s.unknownTopic, [0])
  await elect(s, 'unclean', topic, [0], { electionType: 1 })
  await elect(s, 'unknown type', topic, [0], { electionType: 5 })
  await reassign(s, 'reorder', topic, [2, 1])
  await s.poll(
    'Metadata',
    { topics: [{ name: topic.name }] },
    {},
    ({ topics }) => topics[0].partitions[0].replicaNodes[0] === 2,
  )
  await metadata(s, 'reordered', [topic.name])
  await elect(s, 'preferred', topic, [0])
  await metadata(s, 'elected', [topic.name])

  const node = 2
  await produce(s, 'second epoch', topic, batch(someRecords(2)), { node })
  await produce(s, 'former leader', topic, batch(someRecords(2)), { tcp: true })
  for (const epoch of [0, 1, 2]) {
    await epochEnd(s, `end of epoch ${epoch}`, topic, epoch, { node })
    await fetch(s, `current epoch ${epoch}`, topic, 0, { node, currentLeaderEpoch: epoch })
    await fetch(s, `last fetched epoch ${epoch}`, topic, 4, { node, lastFetchedEpoch: epoch })
    await listOffsets(s, `current epoch ${epoch}`, topic, -2, { node, currentLeaderEpoch: epoch })
  }

  const target = NODES.at(-1)
  await reassign(s, 'move', topic, [target])
  const topics = [topic, s.unknownTopic].map((each) => ({ ...each, partitionIndexes: [0, 5] }))
  await s.poll('ListPartitionReassignments', { topics }, {}, (listed) => listed.topics.length === 0)
  await s.compare('finished', 'ListPartitionReassignments', { topics })
  await s.compare('all', 'ListPartitionReassignments', { topics: null })
  for (const each of NODES)
    await s.poll(
      'Metadata',
      { topics: [{ name: topic.name }] },
      { node: each, tcp: true },
      (described) => described.topics[0].partitions[0].leaderId === target,
    )
  const latest = { replicaId: -1, topics: [{ ...topic, partitions: [{ timestamp: -1 }] }] }
  await s.poll(
    'ListOffsets',
    latest,
    { node: target },
    (listed) => listed.topics[0].partitions[0].errorCode === 0,
  )
  await metadata(s, 'moved', [topic.name])
  await fetch(s, 'moved', topic, 0, { node: target })
}

export const topicScenarios = [
  { name: 'topics: create', apis: ['CreateTopics'], run: createTopics },
  { name: 'topics: delete', apis: ['DeleteTopics'], run: deleteTopics },
  { name: 'topics: add partitions', apis: ['CreatePartitions'], run: createPartitions },
  { name: 'topics: metadata', apis: ['Metadata'], run: describeTopics },
  { name: 'topics: paginated description', apis: ['DescribeTopicPartitions'], run: paginate },
  {
    name: 'topics: reassignments and elections',
    apis: [
      'AlterPartitionReassignments',
      'ListPartitionReassignments',
      'ElectLeaders',
      'OffsetForLeaderEpoch',
    ],
    run: moveReplicas,
  },
]
