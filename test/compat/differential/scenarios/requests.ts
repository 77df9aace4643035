/**
 * Compared requests that several scenarios send. `fields` is spread into every level of the request and into the
 * options of `Session.compare`; each takes the fields that it knows.
 */
import { LEADER, TIMEOUT_MS } from '../session.ts'

export const TOPIC = 2
export const BROKER = 4
export const BROKER_LOGGER = 8
export const GROUP = 32
export const [SET, DELETE, APPEND, SUBTRACT] = [0, 1, 2, 3]

function toLeader(s, label, api, topic, fields) {
  const { partition = 0 } = fields
  const partitions = [{ partition, partitionIndex: partition, index: partition, ...fields }]
  const topics = [{ ...topic, partitions, partitionData: partitions }]
  const body = { timeoutMs: TIMEOUT_MS, replicaId: -1, topics, topicData: topics, ...fields }
  return s.compare(label, api, body, { node: LEADER, ...fields })
}

export const produce = (s, label, topic, records, fields) =>
  toLeader(s, label, 'Produce', topic, { acks: -1, records, ...fields })

export const fetch = (s, label, topic, fetchOffset, fields) =>
  toLeader(s, label, 'Fetch', topic, { fetchOffset, partitionMaxBytes: 2 ** 22, ...fields })

export const listOffsets = (s, label, topic, timestamp, fields) =>
  toLeader(s, label, 'ListOffsets', topic, { timestamp, ...fields })

export const deleteRecords = (s, label, topic, offset, fields) =>
  toLeader(s, label, 'DeleteRecords', topic, { offset, ...fields })

export const epochEnd = (s, label, topic, leaderEpoch, fields) =>
  toLeader(s, label, 'OffsetForLeaderEpoch', topic, { leaderEpoch, ...fields })

export function metadata(s, label, names, fields) {
  const topics = names.map((name) => ({ name }))
  return s.compare(label, 'Metadata', { topics, allowAutoTopicCreation: false, ...fields }, fields)
}

export function reassign(s, label, topic, replicas, fields) {
  const topics = [{ ...topic, partitions: [{ replicas, ...fields }] }]
  return s.compare(label, 'AlterPartitionReassignments', { topics, ...fields }, fields)
}

export function elect(s, label, topic, partitions, fields) {
  return s.compare(label, 'ElectLeaders', { topicPartitions: [{ ...topic, partitions }], ...fields }, fields)
}

export const topicResource = ({ name }) => ({ resourceType: TOPIC, resourceName: name })

export function describeConfigs(s, label, resource, configurationKeys, fields) {
  const resources = [{ ...resource, configurationKeys }]
  return s.compare(label, 'DescribeConfigs', { resources, ...fields }, { ...resource, ...fields })
}

/** @param changes - `[operation, key, value]` for each. */
export function alterConfigs(s, label, resource, changes, fields) {
  const configs = changes.map(([configOperation, name, value = null]) => ({ configOperation, name, value }))
  const body = { resources: [{ ...resource, configs }], ...fields }
  return s.compare(label, 'IncrementalAlterConfigs', body, { ...resource, ...fields })
}

export function toCoordinator(s, label, api, group, fields) {
  return s.compare(label, api, { ...group, ...fields }, { ...group, ...fields })
}

export function commit(s, label, group, topic, committedOffset, fields) {
  const topics = [{ ...topic, partitions: [{ committedOffset, ...fields }] }]
  return toCoordinator(s, label, 'OffsetCommit', group, { topics, ...fields })
}

/** @param topic - Null for all topics. */
export function fetchOffsets(s, label, group, topic, fields) {
  const topics = topic && [{ ...topic, partitionIndexes: [0, 1], ...fields }]
  const groups = [{ ...group, topics, ...fields }]
  return toCoordinator(s, label, 'OffsetFetch', group, { topics, groups, ...fields })
}

export function deleteOffset(s, label, group, topic, partitionIndex = 0) {
  return toCoordinator(s, label, 'OffsetDelete', group, {
    topics: [{ ...topic, partitions: [{ partitionIndex }] }],
  })
}

export const describeGroup = (s, label, group, fields) =>
  toCoordinator(s, label, 'DescribeGroups', group, { groups: [group.groupId], ...fields })

export const describeConsumerGroup = (s, label, group, fields) =>
  toCoordinator(s, label, 'ConsumerGroupDescribe', group, { groupIds: [group.groupId], ...fields })

export const deleteGroup = (s, label, group, fields) =>
  toCoordinator(s, label, 'DeleteGroups', group, { groupsNames: [group.groupId], ...fields })

/** A broker lists only the groups that it coordinates, so this is determined only while the session has one group. */
export const listGroups = (s, label, group, fields) =>
  toCoordinator(s, label, 'ListGroups', group, { direct: true, ...fields })

export function join(s, label, group, fields) {
  const protocols = [{ name: 'range', metadata: subscription(s.name('t')) }]
  const defaults = {
    sessionTimeoutMs: 300_000,
    rebalanceTimeoutMs: 300_000,
    protocolType: 'consumer',
    protocols,
  }
  return toCoordinator(s, label, 'JoinGroup', group, { ...defaults, ...fields })
}

/** Joins as a new member, with the second round trip that JoinGroup v4 and later require. */
export async function joinNew(s, label, group, fields) {
  const first = await join(s, label, group, fields)
  const MEMBER_ID_REQUIRED = 79
  if (first.errorCode !== MEMBER_ID_REQUIRED) return first
  return join(s, `${label}, with its ID`, group, { ...fields, memberId: first.memberId })
}

export function leave(s, label, group, member) {
  return toCoordinator(s, label, 'LeaveGroup', group, { ...member, members: [member] })
}

/** Version 0 of the consumer protocol's subscription, to one topic and without user data. */
export function subscription(topic) {
  return Buffer.concat([
    Buffer.of(0, 0, 0, 0, 0, 1, 0, topic.length),
    Buffer.from(topic),
    Buffer.alloc(4, 0xff),
  ])
}
