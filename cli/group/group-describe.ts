/** `millrace group describe`: shows a group's members, their assignments, and the group's lag. */
import { Command } from 'commander'
import type {
  Client,
  GroupDescription,
  GroupMember,
  GroupOffsets,
  OffsetRange,
  QueueDescription,
  TopicPartition,
} from '../../src/index.ts'
import { askTogether } from '../ask-together.ts'
import { addConnectOptions, TELL_TIMEOUT_MS, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { findRanges, getGroup, memberHost, memberName, placeOf } from './group-view.ts'
import { counted } from '../terminal/format.ts'
import { humanCount } from '../../src/base/human-count.ts'
import {
  addOutputOption,
  outputFormat,
  printDescriptions,
  printRows,
  toObject,
  type Column,
} from '../terminal/output.ts'

interface PartitionRow extends TopicPartition {
  readonly group: string
  /** Null if the group has no committed offset for the partition. */
  readonly committedOffset: number | null
  /** Null while the partition has no leader to report it. */
  readonly startOffset: number | null
  readonly endOffset: number | null
  readonly lag: number | null
  /** The member that the partition is assigned to, or null. */
  readonly owner: GroupMember | null
}

type Ranges = ReadonlyMap<string, OffsetRange>

interface Described {
  readonly group: GroupDescription
  readonly partitions: readonly PartitionRow[]
  readonly totalLag: number
}

const PARTITION_COLUMNS: readonly Column<PartitionRow>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'committedOffset', title: 'COMMITTED', value: ({ committedOffset }) => committedOffset },
  { name: 'startOffset', title: 'START', value: ({ startOffset }) => startOffset, isDetail: true },
  { name: 'endOffset', title: 'END', value: ({ endOffset }) => endOffset },
  {
    name: 'lag',
    title: 'LAG',
    value: ({ lag }) => lag,
    style: ({ lag }) => (lag === 0 ? null : 'yellow'),
  },
  { name: 'owner', title: 'OWNER', value: ({ owner }) => (owner === null ? null : memberName(owner)) },
  { name: 'ownerMemberId', title: 'OWNER ID', value: ({ owner }) => owner?.memberId ?? null, isDetail: true },
]

/** The partition columns plus the group's name, for output that combines several groups. */
const COLUMNS: readonly Column<PartitionRow>[] = [
  { name: 'group', title: 'GROUP', value: ({ group }) => group },
  ...PARTITION_COLUMNS,
]

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  { name: 'name', title: 'MEMBER', value: memberName },
  { name: 'clientId', title: 'CLIENT', value: ({ clientId }) => clientId },
  { name: 'host', title: 'HOST', value: memberHost },
  { name: 'instanceId', title: 'INSTANCE', value: ({ instanceId }) => instanceId, isDetail: true },
  { name: 'rack', title: 'RACK', value: ({ rack }) => rack },
  { name: 'epoch', title: 'EPOCH', value: ({ epoch }) => epoch, unit: 'id' },
  { name: 'memberId', title: 'ID', value: ({ memberId }) => memberId },
  {
    name: 'partitions',
    title: 'PARTITIONS',
    value: ({ assignment }) => (assignment === null ? null : shortList(assignment)),
  },
]

/** Formats sorted partitions compactly, such as `events:0-2,5 orders:1`. */
export function shortList(partitions: readonly TopicPartition[]): string {
  const topics = new Map<string, string[]>()
  for (let index = 0; index < partitions.length;) {
    const { topic, partition: first } = partitions[index]!
    let last = first
    for (index++; index < partitions.length; index++, last++)
      if (partitions[index]!.topic !== topic || partitions[index]!.partition !== last + 1) break
    const ranges = topics.get(topic) ?? []
    topics.set(topic, ranges)
    ranges.push(first === last ? String(first) : `${first}-${last}`)
  }
  return Array.from(topics, ([topic, ranges]) => `${topic}:${ranges.join(',')}`).join(' ')
}

export function describeCommand(context: Context): Command {
  const command = new Command('describe')
    .summary('show members, committed offsets and lag of groups')
    .description(
      'Show the members of a group and their assignments. For each partition, show the committed offset ' +
        '(the next record to read), the log END offset, and the LAG between the two. A dash marks a value that is ' +
        'unknown or not committed.',
    )
    .argument('<groups...>', 'group names')
  addOutputOption(command)
  return addConnectOptions(command).action((groupIds: string[], options: OutputOptions) =>
    withClient(context, options, async (client) => {
      const described = await askTogether(
        groupIds,
        async (ids) => describeAll(client, await client.admin().describeGroups(ids)),
        async (id) => (await describeAll(client, [await getGroup(client, id)]))[0]!,
      )
      await printDescriptions(context.out, outputFormat(options.output, context.out), described, {
        toJson,
        columns: COLUMNS,
        rows: ({ partitions }) => partitions,
        showTable: (one) => showTable(context, one),
      })
    }),
  )
}

async function describeAll(client: Client, groups: readonly GroupDescription[]): Promise<Described[]> {
  const admin = client.admin()
  const queueIds = groups.filter(({ kind }) => kind === 'share').map(({ groupId }) => groupId)
  const otherIds = groups.filter(({ kind }) => kind !== 'share').map(({ groupId }) => groupId)
  const queues = queueIds.length === 0 ? [] : await admin.describeQueues(queueIds)
  const listed = await admin.listGroupOffsets(otherIds)
  const places: TopicPartition[] = [
    ...queues.flatMap(({ partitions }) => partitions),
    ...listed.flatMap(({ offsets }) => offsets),
    ...groups.flatMap(({ members }) => members.flatMap(({ assignment }) => assignment ?? [])),
  ]
  const ranges = await findRanges(client, places, { timeoutMs: TELL_TIMEOUT_MS })
  const queuesById = new Map(queues.map((queue) => [queue.groupId, queue]))
  const offsetsById = new Map(listed.map(({ groupId, offsets }) => [groupId, offsets]))
  return groups.map((group) =>
    group.kind === 'share'
      ? describeQueue(group, queuesById.get(group.groupId)!, ranges)
      : describe(group, offsetsById.get(group.groupId)!, ranges),
  )
}

function describe(group: GroupDescription, offsets: GroupOffsets['offsets'], ranges: Ranges): Described {
  const { groupId } = group
  const committed = new Map(offsets.map((one) => [placeOf(one), one.offset]))
  const owners = new Map<string, GroupMember>()
  const places = new Map<string, TopicPartition>(offsets.map((one) => [placeOf(one), one]))
  for (const member of group.members) {
    for (const place of member.assignment ?? []) {
      owners.set(placeOf(place), member)
      places.set(placeOf(place), place)
    }
  }
  const partitions = Array.from(places, ([name, { topic, partition }]): PartitionRow => {
    const { startOffset = null, endOffset = null } = ranges.get(name) ?? {}
    const committedOffset = committed.get(name) ?? null
    const isKnown = committedOffset !== null && endOffset !== null
    return {
      group: groupId,
      topic,
      partition,
      committedOffset,
      startOffset,
      endOffset,
      // A truncated log can end before the committed offset. The lag is then 0.
      lag: isKnown ? Math.max(0, endOffset - committedOffset) : null,
      owner: owners.get(name) ?? null,
    }
  })
  partitions.sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
  return { group, partitions, totalLag: partitions.reduce((sum, { lag }) => sum + (lag ?? 0), 0) }
}

/** A share group has start offsets instead of committed ones, and its partitions have no single owner. */
function describeQueue(group: GroupDescription, queue: QueueDescription, ranges: Ranges): Described {
  const partitions = queue.partitions.map((one): PartitionRow => {
    const { topic, partition, startOffset: committedOffset, depth: lag } = one
    const { startOffset = null, endOffset = null } = ranges.get(placeOf(one)) ?? {}
    return {
      group: group.groupId,
      topic,
      partition,
      committedOffset,
      startOffset,
      endOffset,
      lag,
      owner: null,
    }
  })
  return { group, partitions, totalLag: queue.depth ?? 0 }
}

async function showTable({ out }: Context, { group, partitions, totalLag }: Described): Promise<void> {
  const { groupId, state, kind, assignor, epoch, coordinator, members } = group
  const unknownCount = partitions.filter(({ lag }) => lag === null).length
  const beside = unknownCount === 0 ? '' : ` (unknown for ${counted(unknownCount, 'partition')})`
  const facts = [
    ...[state, `${kind} protocol`, ...(assignor === null ? [] : [`assignor ${assignor}`])],
    ...[...(epoch === null ? [] : [`epoch ${epoch}`]), `coordinator ${coordinator}`],
    ...[counted(members.length, 'member'), `total lag ${humanCount(totalLag)}${beside}`],
  ]
  await out.line(`${out.style('bold', groupId)}  ${out.style('dim', facts.join(', '))}`)
  await out.line()
  await printRows(
    out,
    'table',
    PARTITION_COLUMNS,
    partitions,
    'The group has no committed offsets or assigned partitions',
  )
  if (members.length === 0) return
  await out.line()
  await printRows(out, 'table', MEMBER_COLUMNS, members)
}

function toJson({ group, partitions, totalLag }: Described): object {
  const { groupId, kind, state, protocolType, assignor, epoch, coordinator, members } = group
  return {
    groupId,
    kind,
    state,
    protocolType,
    assignor,
    epoch,
    coordinator,
    totalLag,
    partitions: partitions.map((row) => toObject(PARTITION_COLUMNS, row)),
    members: members.map((member) => ({
      ...toObject(MEMBER_COLUMNS, member),
      partitions: member.assignment,
      target: member.target,
    })),
  }
}
