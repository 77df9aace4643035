/** Groups of the classic protocol. */
import {
  commit,
  deleteGroup,
  deleteOffset,
  describeConsumerGroup,
  describeGroup,
  join,
  joinNew,
  leave,
  listGroups,
  toCoordinator,
} from './requests.ts'

const memberOf = ({ memberId, generationId }, fields) => ({
  memberId,
  generationId,
  generationIdOrMemberEpoch: generationId,
  ...fields,
})

function sync(s, label, group, member, assignees = []) {
  const assignments = assignees.map(({ memberId }, at) => ({
    memberId,
    assignment: Buffer.from(`share ${at}`),
  }))
  return toCoordinator(s, label, 'SyncGroup', group, {
    protocolType: 'consumer',
    protocolName: 'range',
    assignments,
    ...member,
  })
}

/** Requests that do not change the membership, from a member and from callers that are none. */
async function probe(s, state, group, topic, member) {
  const callers = {
    member,
    'wrong generation': memberOf({ ...member, generationId: 77 }),
    'unknown member': { ...member, memberId: 'x' },
    'no member': memberOf({ memberId: '', generationId: -1 }),
  }
  for (const [name, caller] of Object.entries(callers)) {
    await toCoordinator(s, `${state}, ${name}`, 'Heartbeat', group, caller)
    await commit(s, `${state}, ${name}`, group, topic, 1, caller)
    if (caller !== member) await sync(s, `${state}, ${name}`, group, caller)
  }
  await describeGroup(s, state, group, { includeAuthorizedOperations: true })
  await listGroups(s, state, group)
  await deleteOffset(s, state, group, topic)
  await deleteGroup(s, state, group)
}

async function lifecycle(s) {
  const topic = await s.createTopic('t')
  const group = await s.group('g')
  await describeGroup(s, 'unknown group', group)
  await leave(s, 'unknown group', group, { memberId: 'x' })
  await join(s, 'member of an unknown group', group, { memberId: 'x' })
  await probe(s, 'unknown group', group, topic, memberOf({ memberId: 'y', generationId: 1 }))
  for (const sessionTimeoutMs of [5999, 1_800_001])
    await join(s, `session timeout ${sessionTimeoutMs}`, group, { sessionTimeoutMs })
  await join(s, 'no protocols', group, { protocols: [] })
  await join(s, 'no protocol type', group, { protocolType: '' })

  let first = memberOf(await joinNew(s, 'first member', group))
  await probe(s, 'completing', group, topic, first)
  await sync(s, 'leader', group, first, [first])
  await sync(s, 'repeated', group, first)
  await sync(s, 'wrong protocol', group, { ...first, protocolName: 'other' })
  await sync(s, 'null protocol', group, { ...first, protocolName: null, protocolType: null })
  await probe(s, 'stable', group, topic, first)
  await describeConsumerGroup(s, 'classic group', group)
  for (const filter of ['Stable', 'stable', 'Empty', 'x'])
    await listGroups(s, `state ${filter}`, group, { statesFilter: [filter] })
  for (const filter of ['classic', 'Classic', 'consumer', 'x'])
    await listGroups(s, `type ${filter}`, group, { typesFilter: [filter] })
  await join(s, 'another protocol type', group, { protocolType: 'connect' })
  await join(s, 'no common protocol', group, { protocols: [{ name: 'other' }] })
  await join(s, 'unknown member', group, { memberId: 'x' })

  const joining = joinNew(s, 'second member', group)
  await s.poll('Heartbeat', { ...group, ...first }, group, ({ errorCode }) => errorCode !== 0)
  await probe(s, 'preparing', group, topic, first)
  await sync(s, 'preparing', group, first)
  first = memberOf(await join(s, 'first member rejoins', group, first))
  const second = memberOf(await joining)
  await Promise.all([
    sync(s, 'follower', group, second),
    sync(s, 'leader of two', group, first, [first, second]),
  ])
  await join(s, 'unchanged follower rejoins', group, second)
  await describeGroup(s, 'two members', group)

  await leave(s, 'unknown member', group, { memberId: 'x' })
  await leave(s, 'leader', group, first)
  const remaining = memberOf(await join(s, 'follower takes over', group, second))
  await sync(s, 'no assignment', group, remaining)
  await leave(s, 'last member', group, remaining)
  await probe(s, 'empty', group, topic, remaining)
}

async function staticMembers(s) {
  if (s.version('JoinGroup') < 5) return join(s, 'version without static members', await s.group('g'))
  const topic = await s.createTopic('t')
  const group = await s.group('g')
  const instance = { groupInstanceId: 'instance' }
  const old = memberOf(await join(s, 'static member', group, instance), instance)
  await sync(s, 'static member', group, old, [old])
  const restarted = memberOf(await join(s, 'restarted', group, instance), instance)
  await sync(s, 'restarted', group, restarted)
  await probe(s, 'fenced', group, topic, old)
  await join(s, 'fenced', group, old)
  await sync(s, 'fenced', group, old)
  await leave(s, 'fenced', group, old)
  await join(s, 'unknown instance', group, { ...restarted, groupInstanceId: 'x' })
  await leave(s, 'unknown instance', group, { groupInstanceId: 'x' })
  await toCoordinator(s, 'no members', 'LeaveGroup', group, {})
  await leave(s, 'by instance ID', group, instance)
  await describeGroup(s, 'static member left', group)
}

export const classicGroupScenarios = [
  {
    name: 'groups: classic lifecycle',
    apis: [
      'JoinGroup',
      'SyncGroup',
      'Heartbeat',
      'LeaveGroup',
      'DescribeGroups',
      'ListGroups',
      'OffsetCommit',
    ],
    run: lifecycle,
  },
  { name: 'groups: classic static members', apis: ['JoinGroup'], run: staticMembers },
]
