/** Groups of the consumer protocol (KIP-848). */
import { setTimeout as pause } from 'node:timers/promises'
import {
  commit,
  deleteGroup,
  deleteOffset,
  describeConsumerGroup,
  describeGroup,
  fetchOffsets,
  joinNew,
  listGroups,
  toCoordinator,
} from './requests.ts'

/** As in src/services/groups/state/consumer/group-timing.ts. */
const PAUSE_PER_ASSIGNMENT = 19

/**
 * After computing an assignment, Millrace defers the next one for a multiple of the time that took. The round trip is an
 * upper bound of that time, so after this wait the next response does not depend on the load of the machine.
 */
async function heartbeat(s, label, group, fields) {
  const startMs = performance.now()
  const response = await toCoordinator(s, label, 'ConsumerGroupHeartbeat', group, fields)
  if (response.errorCode === 0) await pause(PAUSE_PER_ASSIGNMENT * (performance.now() - startMs + 1))
  return response
}

function joining(memberId, topic, fields) {
  return {
    memberId,
    memberEpoch: 0,
    rebalanceTimeoutMs: 300_000,
    subscribedTopicNames: [topic.name],
    serverAssignor: 'range',
    topicPartitions: [],
    ...fields,
  }
}

/** The heartbeat that acknowledges a response. */
function following({ memberId, memberEpoch, assignment }) {
  return { memberId: memberId ?? '', memberEpoch, topicPartitions: assignment?.topicPartitions }
}

async function invalidJoins(s) {
  const topic = await s.createTopic('t')
  const cases = {
    'no rebalance timeout': { rebalanceTimeoutMs: -1 },
    'no subscription': { subscribedTopicNames: null },
    'empty subscription': { subscribedTopicNames: [] },
    'unknown topic': { subscribedTopicNames: [s.unknownTopic.name] },
    'null partitions': { topicPartitions: null },
    'owned partitions': { topicPartitions: [{ ...topic, partitions: [0] }] },
    'unknown assignor': { serverAssignor: 'x' },
    'default assignor': { serverAssignor: null },
    'empty instance ID': { instanceId: '' },
    'empty rack': { rackId: '' },
    'invalid pattern': { subscribedTopicRegex: '(' },
    'epoch 5': { memberEpoch: 5 },
    'epoch -1': { memberEpoch: -1 },
    'epoch -2': { memberEpoch: -2 },
    'epoch -3': { memberEpoch: -3 },
    'empty member ID': { memberId: '' },
  }
  for (const [label, fields] of Object.entries(cases))
    await heartbeat(s, `new group, ${label}`, await s.group(label), joining('a', topic, fields))
}

async function lifecycle(s) {
  const topic = await s.createTopic('t', { partitions: 2 })
  const group = await s.group('g')
  await describeConsumerGroup(s, 'unknown group', group)
  let a = await heartbeat(s, 'a joins', group, joining('a', topic, { rackId: 'rack' }))
  a = await heartbeat(s, 'a acknowledges', group, following(a))
  await describeConsumerGroup(s, 'one member', group, { includeAuthorizedOperations: true })
  await describeGroup(s, 'consumer group', group)
  await listGroups(s, 'consumer group', group)
  await deleteGroup(s, 'consumer group', group)
  await deleteOffset(s, 'subscribed topic', group, topic)
  for (const [label, memberId, memberEpoch] of [
    ['member', 'a', a.memberEpoch],
    ['old epoch', 'a', 0],
    ['future epoch', 'a', 50],
    ['unknown member', 'x', 1],
    ['no member', '', -1],
  ]) {
    for (const version of [8, 9])
      await commit(s, label, group, topic, 1, { memberId, generationIdOrMemberEpoch: memberEpoch, version })
    await fetchOffsets(s, label, group, topic, { memberId, memberEpoch })
  }
  await heartbeat(s, 'unknown member', group, { memberId: 'x', memberEpoch: 1 })
  await heartbeat(s, 'unknown member leaves', group, { memberId: 'x', memberEpoch: -1 })

  const firstEpoch = a.memberEpoch
  let b = await heartbeat(s, 'b joins', group, joining('b', topic))
  a = await heartbeat(s, 'a must revoke', group, following(a))
  await describeConsumerGroup(s, 'reconciling', group)
  b = await heartbeat(s, 'b waits', group, following(b))
  const revoked = following(a)
  await heartbeat(s, 'a has revoked', group, revoked)
  a = await heartbeat(s, 'a repeats after a lost response', group, revoked)
  b = await heartbeat(s, 'b is assigned', group, following(b))
  for (const partitionIndex of [0, 1])
    await commit(s, 'previous epoch', group, topic, 2, {
      memberId: 'a',
      generationIdOrMemberEpoch: firstEpoch,
      partitionIndex,
    })
  await describeConsumerGroup(s, 'two members', group)
  await heartbeat(s, 'future epoch', group, { ...following(b), memberEpoch: 50 })
  await heartbeat(s, 'b leaves', group, { memberId: 'b', memberEpoch: -1 })
  a = await heartbeat(s, 'a takes over', group, following(a))
  a = await heartbeat(s, 'a unsubscribes', group, { ...following(a), subscribedTopicNames: [] })
  await heartbeat(s, 'a has released everything', group, following(a))
  await heartbeat(s, 'a leaves', group, { memberId: 'a', memberEpoch: -1 })
  await describeConsumerGroup(s, 'empty', group)
  await joinNew(s, 'classic member in the empty group', group)
  await fetchOffsets(s, 'after the change of protocol', group, topic)
}

async function staticMembers(s) {
  const topic = await s.createTopic('t')
  const group = await s.group('g')
  const instanceId = 'instance'
  const a = await heartbeat(s, 'static member joins', group, joining('a', topic, { instanceId }))
  await heartbeat(s, 'instance in use', group, joining('b', topic, { instanceId }))
  await heartbeat(s, 'unknown instance', group, { ...following(a), instanceId: 'x' })
  await heartbeat(s, 'leaves temporarily', group, { memberId: 'a', memberEpoch: -2, instanceId })
  await describeConsumerGroup(s, 'member away', group)
  await heartbeat(s, 'returns', group, joining('b', topic, { instanceId }))
  await heartbeat(s, 'replaced member', group, { ...following(a), instanceId })
  await describeConsumerGroup(s, 'member replaced', group)
}

async function mixedProtocols(s) {
  const topic = await s.createTopic('t')
  const classic = await s.group('classic')
  await joinNew(s, 'classic member', classic)
  await heartbeat(s, 'joins a classic group', classic, joining('a', topic, { ignore: ['assignment'] }))
  const consumer = await s.group('consumer')
  await heartbeat(s, 'consumer member', consumer, joining('a', topic))
  await joinNew(s, 'joins a consumer group', consumer, { version: 3 })
}

const apis = ['ConsumerGroupHeartbeat', 'ConsumerGroupDescribe']

export const consumerGroupScenarios = [
  { name: 'groups: consumer protocol joins', apis, run: invalidJoins },
  { name: 'groups: consumer protocol lifecycle', apis, run: lifecycle },
  { name: 'groups: consumer protocol static members', apis, run: staticMembers },
  { name: 'groups: both protocols in one group', apis: [], run: mixedProtocols },
]
