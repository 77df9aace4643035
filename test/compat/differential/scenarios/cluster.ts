/** Requests about the cluster as a whole. */
import { batch, someRecords } from '../batches.ts'
import { IS_ONE_DOWN } from '../clusters.ts'
import { LEADER, UNKNOWN_ID } from '../session.ts'
import { produce } from './requests.ts'

async function apiVersions(s) {
  const ignore = ['finalizedFeaturesEpoch']
  await s.compare(
    'valid',
    'ApiVersions',
    { clientSoftwareName: 'a', clientSoftwareVersion: '1.0' },
    { ignore },
  )
  if (s.version('ApiVersions') < 3) return
  for (const clientSoftwareName of ['', 'a b', '-a'])
    await s.compare(`software name "${clientSoftwareName}"`, 'ApiVersions', {
      clientSoftwareName,
      clientSoftwareVersion: '1',
    })
}

async function describeCluster(s) {
  // A tagged field of our own.
  const ignore = ['foundingId']
  await s.compare('plain', 'DescribeCluster', {}, { ignore })
  await s.compare(
    'everything',
    'DescribeCluster',
    {
      includeClusterAuthorizedOperations: true,
      includeFencedBrokers: true,
    },
    { ignore },
  )
  for (const endpointType of [0, 2, 3])
    await s.compare(`endpoint type ${endpointType}`, 'DescribeCluster', { endpointType }, { ignore })
}

async function quorum(s) {
  const ignore = [
    'leaderId',
    'leaderEpoch',
    'highWatermark',
    'logEndOffset',
    'replicaDirectoryId',
    'listeners',
    'lastCaughtUpTimestamp',
  ]
  // It is -1 for the stopped voter if that one was the controller, and each cluster elects its own.
  if (IS_ONE_DOWN) ignore.push('lastFetchTimestamp')
  const describe = (label, topicName, partitionIndex) =>
    s.compare(
      label,
      'DescribeQuorum',
      { topics: [{ topicName, partitions: [{ partitionIndex }] }] },
      { ignore },
    )
  await describe('metadata log', '__cluster_metadata', 0)
  await describe('unknown partition', '__cluster_metadata', 1)
  await describe('unknown topic', 'other', 0)
  await s.compare('no topics', 'DescribeQuorum', {})
}

async function membership(s) {
  const { clusterId } = await s.send('DescribeCluster', {})
  const voter = { clusterId, voterId: 9, voterDirectoryId: UNKNOWN_ID, timeoutMs: 1000 }
  for (const api of ['AddRaftVoter', 'RemoveRaftVoter']) {
    await s.compare('wrong cluster ID', api, { ...voter, clusterId: UNKNOWN_ID })
    await s.compare('negative voter ID', api, { ...voter, voterId: -1 })
  }
  await s.compare('no listeners', 'AddRaftVoter', voter)
  await s.compare('unknown voter', 'RemoveRaftVoter', voter)
  await s.compare('unknown broker', 'UnregisterBroker', { brokerId: 9 })
}

async function features(s) {
  const update = (label, ...featureUpdates) => s.compare(label, 'UpdateFeatures', { featureUpdates })
  await update('no features')
  await update('unknown feature', { feature: 'x', maxVersionLevel: 1 })
  await update('empty name', { feature: '', maxVersionLevel: 1 })
  // Each cluster is asked about its own main feature.
  const { finalizedFeatures } = await s.send('ApiVersions', {
    clientSoftwareName: 'a',
    clientSoftwareVersion: '1',
  })
  const { name: feature, maxVersionLevel } = finalizedFeatures.find(({ name }) =>
    /^(metadata|millrace)\./.test(name),
  )
  s.aliases.set(feature, 'main feature')
  await update('current level', { feature, maxVersionLevel })
  await update('unsupported level', { feature, maxVersionLevel: 999 })
  await update('negative level', { feature, maxVersionLevel: -1 })
  await update('lower level as an upgrade', { feature, maxVersionLevel: maxVersionLevel - 1 })
}

async function logDirs(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  await produce(s, 'records', topic, batch(someRecords(3)))
  // Millrace's own tagged fields, which Kafka's clients skip.
  const ignore = ['brokerVersion', 'brokerCommit']
  const describe = (label, topics, direct = true) =>
    s.compare(label, 'DescribeLogDirs', { topics }, { node: LEADER, direct, ignore })
  await describe('two partitions', [{ ...topic, partitions: [0, 1] }], false)
  await describe('unknown partition', [{ ...topic, partitions: [7] }])
  await describe('unknown topic', [{ ...s.unknownTopic, partitions: [0] }])
  await describe('no topics', [])
  const dirs = [{ path: '/absent', topics: [{ name: topic.name, partitions: [0, 7] }] }]
  await s.compare('another directory', 'AlterReplicaLogDirs', { dirs }, { node: LEADER })
}

async function delegationTokens(s) {
  const owner = { ownerPrincipalType: null, ownerPrincipalName: null }
  await s.compare('anonymous', 'CreateDelegationToken', { ...owner, maxLifetimeMs: -1 })
  await s.compare('anonymous', 'RenewDelegationToken', {})
  await s.compare('anonymous', 'ExpireDelegationToken', {})
  await s.compare('anonymous', 'DescribeDelegationToken', { owners: null })
}

async function findCoordinator(s) {
  const find = (label, keys, keyType = 0) =>
    s.compare(
      label,
      'FindCoordinator',
      { key: keys[0], coordinatorKeys: keys, keyType },
      { ignore: ['nodeId'] },
    )
  await find('groups', ['a', 'grüße'])
  await find('duplicate group', ['a', 'a'])
  await find('empty group ID', [''])
  await find('no keys', [])
  await find('unknown key type', ['a'], 9)
  await find('malformed share key', ['a'], 2)
}

export const clusterScenarios = [
  { name: 'cluster: API versions', apis: ['ApiVersions'], run: apiVersions },
  { name: 'cluster: brokers', apis: ['DescribeCluster'], run: describeCluster },
  { name: 'cluster: quorum', apis: ['DescribeQuorum'], run: quorum },
  {
    name: 'cluster: invalid membership changes',
    apis: ['AddRaftVoter', 'RemoveRaftVoter', 'UnregisterBroker'],
    run: membership,
    changesCluster: true,
  },
  { name: 'cluster: features', apis: ['UpdateFeatures'], run: features },
  { name: 'cluster: log directories', apis: ['DescribeLogDirs', 'AlterReplicaLogDirs'], run: logDirs },
  {
    name: 'cluster: delegation tokens',
    apis: ['Create', 'Renew', 'Expire', 'Describe'].map((verb) => `${verb}DelegationToken`),
    run: delegationTokens,
  },
  { name: 'cluster: coordinators', apis: ['FindCoordinator'], run: findCoordinator },
]
