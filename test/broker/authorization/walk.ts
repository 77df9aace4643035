/**
 * Sends every version of every API as users with different ACLs, and reduces each response to what authorization decides:
 * denials, authorized operations and listed names. The golden file holds the results of Kafka's StandardAuthorizer.
 */
import { join } from 'node:path'
import { expect } from 'vitest'
import { errorByCode } from '../../../src/protocol/errors.ts'
import { TRANSACTIONAL } from '../../compat/differential/batches.ts'
import { versionsOf } from '../../support/raw-client.ts'
import { acl, createTopics, errorsOf, EVERY_ACL, recordsOf } from './support.ts'

export const GOLDEN = join(import.meta.dirname, '../../golden/authorization/standard-authorizer.json')

const single = (label, resource, operations) =>
  Object.fromEntries(
    operations.split(' ').map((each) => [`${label}_${each.toLowerCase()}`, [`${each} ${resource}`]]),
  )
const COMMON = 'DELETE DESCRIBE DESCRIBE_CONFIGS ALTER_CONFIGS'
const OWNER = ['ALL GROUP app-*', 'ALL TRANSACTIONAL_ID app-*']

export const GRANTS = {
  nobody: [],
  ...single('topic', 'TOPIC app-*', `READ WRITE CREATE ALTER ${COMMON}`),
  ...single('group', 'GROUP app-group', `READ ${COMMON}`),
  ...single('cluster', 'CLUSTER', `CREATE ALTER CLUSTER_ACTION IDEMPOTENT_WRITE ${COMMON}`),
  ...single('txn', 'TRANSACTIONAL_ID app-txn', 'WRITE DESCRIBE'),
  owner: OWNER,
  reader: [...OWNER, 'READ TOPIC app-topic'],
  writer: [...OWNER, 'WRITE TOPIC app-topic'],
  creator: ['CREATE CLUSTER', 'DESCRIBE TOPIC *'],
  all: [...OWNER, 'ALL CLUSTER', 'ALL TOPIC *'],
  denied: [...OWNER, 'ALL TOPIC app-*', '!WRITE TOPIC app*', '!READ TOPIC app-topic', '!DELETE GROUP *'],
}

const groupId = 'app-group'
const transactionalId = 'app-txn'
const SHARE_GROUP = 'app-share'
const GROUPS = [groupId, 'secret-group']
const LISTED = new Set(['app-topic', 'secret', ...GROUPS, transactionalId])
const ABSENT_ID = 'AQIDBAUGBwgJCgsMDQ4PEA'

/** Requests by title, which starts with the API. Few of them change anything, so the order of users does not matter. */
export function casesFor(ids) {
  const topics = (fields, names = ['app-topic', 'secret', 'absent']) =>
    names.map((name) => ({ name, topic: name, topicName: name, topicId: ids[name] ?? ABSENT_ID, ...fields }))
  const names = topics().map(({ name }) => ({ name }))
  const partitions = (fields) => topics({ partitions: [{ ...fields }] })
  const indexes = topics({ partitionIndexes: [0] })
  const producing = (records) => ({
    acks: 1,
    timeoutMs: 10_000,
    topicData: topics({ partitionData: [{ records }] }),
  })
  const member = { groupId, memberId: 'unknown', generationId: 5 }
  const producer = { transactionalId, producerId: 987_654 }
  const resources = [
    [2, 'app-topic'],
    [2, 'secret'],
    [2, 'absent'],
    [4, ''],
    [32, groupId],
  ].map(([resourceType, resourceName]) => ({
    resourceType,
    resourceName,
    configurationKeys: ['retention.ms'],
  }))
  const offsets = (wanted) => ({
    groupId,
    topics: wanted,
    groups: GROUPS.map((id) => ({ groupId: id, topics: wanted })),
  })
  const describing = {
    allowAutoTopicCreation: false,
    includeTopicAuthorizedOperations: true,
    includeClusterAuthorizedOperations: true,
  }
  const inShareSession = ({ user, version }, shareSessionEpoch) => ({
    groupId,
    memberId: `${user} ${version}`,
    shareSessionEpoch,
    topics: topics({ partitions: [{}] }, ['app-topic', 'secret']),
  })
  const voter = { clusterId: 'other', voterId: 99, voterDirectoryId: ABSENT_ID, timeoutMs: 10_000 }
  return {
    ApiVersions: { clientSoftwareName: 'walk', clientSoftwareVersion: '1' },
    Produce: producing(recordsOf()),
    'Produce transactional': {
      ...producing(
        recordsOf(5, { attributes: TRANSACTIONAL, producerId: 987_654, producerEpoch: 0, sequence: 0 }),
      ),
      transactionalId,
    },
    Fetch: { topics: partitions({ partitionMaxBytes: 1 }) },
    ListOffsets: { replicaId: -1, topics: partitions({ timestamp: -1 }) },
    OffsetForLeaderEpoch: { topics: partitions() },
    DeleteRecords: { topics: partitions(), timeoutMs: 10_000 },
    Metadata: ({ version }) => ({ ...describing, topics: version < 4 ? names.slice(0, 2) : names }),
    'Metadata by id': ({ version }) => version >= 12 && { topics: topics({ name: null }) },
    'Metadata listing': ({ version }) => ({ topics: version === 0 ? [] : null }),
    DescribeTopicPartitions: { topics: names },
    'DescribeTopicPartitions listing': {},
    CreateTopics: {
      topics: topics({ numPartitions: 1, replicationFactor: -1 }, ['app-new', 'secret', 'absent']),
      validateOnly: true,
    },
    CreatePartitions: {
      topics: topics({ count: 2, assignments: null }),
      validateOnly: true,
      timeoutMs: 10_000,
    },
    FindCoordinator: { key: groupId, coordinatorKeys: GROUPS },
    'FindCoordinator transaction': {
      keyType: 1,
      key: transactionalId,
      coordinatorKeys: [transactionalId, 'secret'],
    },
    'ListGroups listing': {},
    OffsetFetch: offsets(indexes),
    'OffsetFetch listing': ({ version }) => version >= 2 && offsets(null),
    OffsetCommit: { groupId, topics: partitions() },
    OffsetDelete: { groupId, topics: partitions({ partitionIndex: 7 }) },
    JoinGroup: member,
    SyncGroup: { ...member, protocolType: 'consumer', protocolName: 'range' },
    Heartbeat: member,
    LeaveGroup: { ...member, members: [member] },
    ConsumerGroupHeartbeat: { ...member, memberEpoch: 5, subscribedTopicNames: ['app-topic'] },
    DescribeGroups: { groups: GROUPS, includeAuthorizedOperations: true },
    ConsumerGroupDescribe: { groupIds: GROUPS },
    DeleteGroups: { groupsNames: GROUPS },
    InitProducerId: { transactionalId: null },
    'InitProducerId transactional': { transactionalId, transactionTimeoutMs: -1 },
    AddPartitionsToTxn: {
      v3AndBelowTransactionalId: transactionalId,
      v3AndBelowProducerId: 987_654,
      v3AndBelowTopics: topics({ partitions: [0] }),
      transactions: [{ ...producer, verifyOnly: true, topics: topics({ partitions: [0] }) }],
    },
    AddOffsetsToTxn: { ...producer, groupId },
    EndTxn: producer,
    TxnOffsetCommit: { ...producer, ...member, topics: partitions() },
    WriteTxnMarkers: { markers: [{ ...producer, topics: topics({ partitionIndexes: [0] }, ['absent']) }] },
    DescribeProducers: { topics: indexes },
    DescribeTransactions: { transactionalIds: [transactionalId, 'secret'] },
    'ListTransactions listing': {},
    DescribeConfigs: { resources },
    AlterConfigs: { resources, validateOnly: true },
    IncrementalAlterConfigs: { resources, validateOnly: true },
    'IncrementalAlterConfigs loggers': {
      resources: [{ resourceType: 8, resourceName: '1' }],
      validateOnly: true,
    },
    ListConfigResources: {},
    DescribeLogDirs: {},
    AlterReplicaLogDirs: { dirs: [{ path: '/absent', topics: topics({ partitions: [0] }) }] },
    CreateDelegationToken: { ownerPrincipalType: null, ownerPrincipalName: null },
    RenewDelegationToken: {},
    ExpireDelegationToken: {},
    DescribeDelegationToken: { owners: null },
    DescribeCluster: describing,
    DescribeQuorum: { topics: [{ topicName: '__cluster_metadata', partitions: [{}] }] },
    ElectLeaders: { topicPartitions: topics({ partitions: [0] }, ['secret']) },
    AlterPartitionReassignments: { topics: topics({ partitions: [{ replicas: null }] }, ['secret']) },
    ListPartitionReassignments: {},
    UpdateFeatures: { featureUpdates: [{ feature: 'unknown', maxVersionLevel: 1 }] },
    UnregisterBroker: { brokerId: 99 },
    AddRaftVoter: voter,
    RemoveRaftVoter: voter,
    DescribeAcls: { ...EVERY_ACL, principalFilter: 'User:other' },
    CreateAcls: { creations: [acl('other', 'READ TOPIC other')] },
    DeleteAcls: { filters: [{ ...EVERY_ACL, principalFilter: 'User:none' }] },
    DescribeClientQuotas: {},
    AlterClientQuotas: {
      entries: [{ entity: [{ entityType: 'user', entityName: 'other' }] }],
      validateOnly: true,
    },
    DescribeUserScramCredentials: { users: [{ name: 'other' }] },
    AlterUserScramCredentials: { deletions: [{ name: 'other', mechanism: 1 }] },
    ShareGroupHeartbeat: { ...member, memberEpoch: 5, subscribedTopicNames: ['app-topic'] },
    ShareGroupDescribe: { groupIds: GROUPS },
    ShareFetch: (caller) => inShareSession(caller, 0),
    ShareAcknowledge: (caller) => inShareSession(caller, -1),
    DescribeShareGroupOffsets: {
      groups: GROUPS.map((id) => ({ groupId: id, topics: topics({ partitions: [0] }) })),
    },
    AlterShareGroupOffsets: { groupId, topics: [] },
    'AlterShareGroupOffsets topics': { groupId: SHARE_GROUP, topics: partitions() },
    DeleteShareGroupOffsets: { groupId, topics: [] },
    'DeleteShareGroupOffsets topics': { groupId: SHARE_GROUP, topics: topics({}, ['secret', 'absent']) },
    'DescribeShareGroupOffsets listing': { groups: [{ groupId: SHARE_GROUP, topics: null }] },
    'Metadata creating': ({ user, version }) =>
      [0, 12].includes(version) && { topics: [{ name: `app-${user}-${version}.new` }] },
    DeleteTopics: async ({ victim }) => {
      const topicNames = [(await victim()).name, 'app-absent', 'absent']
      return { topicNames, topics: topicNames.map((name) => ({ name })), timeoutMs: 30_000 }
    },
    'DeleteTopics by id': async ({ version, victim }) =>
      version >= 6 && { topics: [{ topicId: (await victim()).topicId }], timeoutMs: 30_000 },
  }
}

/**
 * @param connect - Of a user and the id of the broker that can handle the request.
 * @returns Users by result, by request and version range.
 */
export async function walk({ connect, pause }) {
  const connections = new Map()
  const connection = async (user, brokerId) => {
    const key = `${user} ${brokerId}`
    if (!connections.has(key)) connections.set(key, await connect(user, brokerId))
    return connections.get(key)
  }
  const eventually = async (brokerId, api, body, isDone = (response) => errorsOf(response).length === 0) => {
    for (let attempt = 0; ; attempt++) {
      const response = await (await connection('admin', brokerId))(api, body)
      if (isDone(response)) return response
      expect(attempt, `${api}: ${errorsOf(response)}`).toBeLessThan(1000)
      await pause(50)
    }
  }
  const coordinator = async (keyType, key) =>
    (await eventually(1, 'FindCoordinator', { keyType, coordinatorKeys: [key] })).coordinators[0].nodeId
  const creations = Object.entries(GRANTS).flatMap(([user, texts]) => texts.map((text) => acl(user, text)))
  await eventually(1, 'CreateAcls', { creations })
  const home = await coordinator(0, groupId)
  const transactionHome = await coordinator(1, transactionalId)
  const admin = await connection('admin', home)
  const ids = await createTopics(admin, ['app-topic', 'secret'], [home])
  const committed = Object.values(ids).map((topicId) => ({ topicId, partitions: [{}] }))
  for (const id of GROUPS) await eventually(home, 'OffsetCommit', { groupId: id, topics: committed })
  await eventually(transactionHome, 'InitProducerId', { transactionalId, transactionTimeoutMs: 60_000 })
  const victim = async () => {
    const name = 'app-victim'
    const created = (await createTopics(admin, [name], [home]))[name]
    if (!/^A+$/.test(created)) ids[name] = created
    return { name, topicId: ids[name] }
  }

  const results = {}
  for (const [title, request] of Object.entries(casesFor(ids))) {
    const [api] = title.split(' ')
    const ranges = []
    for (const version of versionsOf(api)) {
      const users = {}
      for (const user of Object.keys(GRANTS)) {
        const body = typeof request === 'function' ? await request({ user, version, victim }) : request
        if (body === false) continue
        const call = await connection(user, api.endsWith('Transactions') ? transactionHome : home)
        const response = await call(api, body, version).catch((cause) => {
          throw new Error(`${title} v${version} as ${user}`, { cause })
        })
        const result =
          [...new Set(decisions(response, ids, title.endsWith('listing')))].sort().join(', ') || 'no denial'
        users[result] = `${users[result] ?? ''} ${user}`.trim()
      }
      if (JSON.stringify(ranges.at(-1)?.users) === JSON.stringify(users)) ranges.at(-1).last = version
      else if (Object.keys(users).length > 0) ranges.push({ first: version, last: version, users })
    }
    for (const { first, last, users } of ranges) results[`${title} v${first}-${last}`] = users
  }
  for (const { raw } of connections.values()) raw.close()
  return results
}

function* decisions(value, ids, isListing, parent = '') {
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return
  const byId = Object.keys(ids).find((name) => ids[name] === value.topicId)
  const name =
    value.name ||
    value.topic ||
    value.topicName ||
    value.groupId ||
    value.key ||
    value.resourceName ||
    value.transactionalId
  const label = name?.replace(/.*\.new$/, 'new') || (byId ? `id of ${byId}` : parent)
  if (isListing && LISTED.has(name || byId)) yield `lists ${label}`
  for (const [field, each] of Object.entries(value)) {
    if (/errorCode$/i.test(field)) {
      const [, resource] = /^(.*)_AUTHORIZATION_FAILED$/.exec(errorByCode(each).name) ?? []
      if (resource === undefined) continue
      yield `${label}${field === 'topicConfigErrorCode' ? ' configs' : ''} denied:${resource}`.trim()
      // Clients read nothing below an error.
      return
    } else if (/authorizedOperations$/i.test(field)) {
      if (each >= 0 && !isListing) yield `${label} operations:${each}`.trim()
    } else {
      yield* decisions(each, ids, isListing, label)
    }
  }
}
