/** Committed offsets of groups without members. */
import { TIMEOUT_MS } from '../session.ts'
import { BEYOND_DOUBLE, LONG_MAX, LONG_MIN } from '../wire.ts'
import {
  commit,
  deleteGroup,
  deleteOffset,
  describeGroup,
  fetchOffsets,
  join,
  leave,
  listGroups,
  toCoordinator,
  describeConsumerGroup,
} from './requests.ts'

async function commits(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  const group = await s.group('g')
  await fetchOffsets(s, 'unknown group', group, topic)
  await deleteOffset(s, 'unknown group', group, topic)
  await deleteGroup(s, 'unknown group', group)
  await commit(s, 'generation of an unknown group', group, topic, 1, {
    generationIdOrMemberEpoch: 1,
    memberId: 'x',
  })
  for (const offset of [0, -1, -5, LONG_MAX, LONG_MIN, 5]) {
    await commit(s, `offset ${offset}`, group, topic, offset)
    await fetchOffsets(s, `offset ${offset}`, group, topic)
  }
  const cases = {
    'longest metadata': { committedMetadata: 'ü'.repeat(4096) },
    'metadata too long': { committedMetadata: 'x'.repeat(4097) },
    'null metadata': { committedMetadata: null },
    'leader epoch': { committedLeaderEpoch: 7, committedMetadata: 'note' },
    'negative leader epoch': { committedLeaderEpoch: -7 },
    'retention time': { retentionTimeMs: 86_400_000 },
    'unknown partition': { partitionIndex: 2 },
    'negative partition': { partitionIndex: -1 },
    'unknown member': { memberId: 'x', generationIdOrMemberEpoch: 0 },
    'member without a generation': { memberId: 'x' },
    'no topics': { topics: [] },
    'duplicate partition': {
      topics: [{ ...topic, partitions: [{ committedOffset: 2 }, { committedOffset: 1 }] }],
    },
  }
  for (const [at, [label, fields]] of Object.entries(cases).entries()) {
    await commit(s, label, group, topic, 10 + at, fields)
    await fetchOffsets(s, `after: ${label}`, group, topic)
  }
  await commit(s, 'unknown topic', group, s.unknownTopic, 1)
  await fetchOffsets(s, 'unknown topic', group, s.unknownTopic)
  await fetchOffsets(s, 'unknown partitions', group, topic, {
    partitionIndexes: [-1, 9],
    requireStable: true,
  })
  if (s.version('OffsetFetch') >= 2) await fetchOffsets(s, 'all topics', group, null)
  await describeGroup(s, 'offsets only', group)
  await listGroups(s, 'offsets only', group)
  await deleteOffset(s, 'unknown topic', group, s.unknownTopic)
  for (const partition of [9, 1, 0]) await deleteOffset(s, `partition ${partition}`, group, topic, partition)
  await fetchOffsets(s, 'offset deleted', group, topic)
  await commit(s, 'before deleting the group', group, topic, 3)
  await deleteGroup(s, 'duplicate group', group, { groupsNames: [group.groupId, group.groupId] })
  await fetchOffsets(s, 'group deleted', group, topic)
}

async function recreatedTopic(s) {
  const topic = await s.createTopic('t')
  const group = await s.group('g')
  await commit(s, 'old topic', group, topic, 3)
  await s.send('DeleteTopics', { topics: [{ name: topic.name }], timeoutMs: TIMEOUT_MS })
  await fetchOffsets(s, 'recreated topic', group, await s.createTopic('t'))
  await commit(s, 'ID of the deleted topic', group, topic, 4)
  const other = await s.createTopic('u')
  await commit(s, 'offset 2^53+1', group, other, BEYOND_DOUBLE)
  await fetchOffsets(s, 'offset 2^53+1', group, other)
}

async function everyGroupRequest(s, label, group, topic) {
  await describeGroup(s, label, group)
  await describeConsumerGroup(s, label, group)
  await join(s, label, group)
  for (const api of ['SyncGroup', 'Heartbeat', 'ConsumerGroupHeartbeat'])
    await toCoordinator(s, label, api, group, {
      memberId: 'x',
      memberEpoch: 1,
      protocolType: 'consumer',
      protocolName: 'range',
    })
  await leave(s, label, group, { memberId: 'x' })
  await commit(s, label, group, topic, 1)
  await fetchOffsets(s, label, group, topic)
  await deleteOffset(s, label, group, topic)
  await deleteGroup(s, label, group)
}

async function misdirected(s) {
  const topic = await s.createTopic('t')
  const group = await s.group('g')
  await everyGroupRequest(s, 'wrong coordinator', { ...group, node: (group.node % 3) + 1, tcp: true }, topic)
  await everyGroupRequest(s, 'empty group ID', await s.group(''), topic)
}

export const offsetScenarios = [
  {
    name: 'groups: committed offsets',
    apis: ['OffsetCommit', 'OffsetFetch', 'OffsetDelete', 'DeleteGroups'],
    run: commits,
  },
  { name: 'groups: offsets of a recreated topic', apis: [], run: recreatedTopic },
  {
    name: 'groups: wrong coordinator and empty group ID',
    apis: ['OffsetFetch', 'JoinGroup', 'LeaveGroup', 'DescribeGroups'],
    run: misdirected,
    changesCluster: true,
  },
]
