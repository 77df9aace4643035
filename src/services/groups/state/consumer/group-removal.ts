/** The records that remove members, or a whole group, of the consumer protocol. Nothing here changes state. */
import { pushAll } from '../../../../base/arrays.ts'
import type { CoordinatorRecord } from '../records/coordinator-record.ts'
import type { GroupContext } from '../group-context.ts'
import { memberTombstones, type ConsumerMember } from './consumer-member.ts'
import { namesRead, type GroupState } from './group-state.ts'
import { epochRecords, patternTombstones, targetMetadataRecord } from './group-step.ts'
import { hashTopics } from './target-assignment.ts'

export interface Removal {
  readonly records: readonly CoordinatorRecord[]
  /** The regular expressions that the remaining members subscribe with. */
  readonly patterns: ReadonlySet<string>
}

/** Frees the partitions of the removed members, and raises the group epoch so that the remaining ones get them. */
export function planRemoval(
  context: GroupContext,
  groupId: string,
  state: GroupState,
  removed: readonly ConsumerMember[],
  remaining: readonly ConsumerMember[],
): Removal {
  const patterns = new Set(remaining.flatMap(({ pattern }) => pattern ?? []))
  const epoch = state.epoch + 1
  const hash = hashTopics(namesRead(remaining, state.patterns), context.image())
  const records = [
    ...removed.flatMap(({ memberId }) => memberTombstones(groupId, memberId)),
    ...patternTombstones(groupId, state, patterns),
    ...epochRecords(groupId, state, epoch, hash),
  ]
  // An empty group's target assignment is final at once. Its timestamp starts the retention of the group's offsets.
  if (remaining.length === 0) records.push(targetMetadataRecord(groupId, epoch, context.clock.wallTimeMs()))
  return { records, patterns }
}

/** The tombstones that delete a group, in Kafka's order: dependent records first, the group epoch last. */
export function groupTombstones(groupId: string, state: GroupState): CoordinatorRecord[] {
  const memberKeys = [...state.members.keys()].map((memberId) => ({ groupId, memberId }))
  const targetKeys = [...state.targets.keys()].map((memberId) => ({ groupId, memberId }))
  const records: CoordinatorRecord[] = []
  for (const key of memberKeys) {
    records.push({ kind: 'ConsumerGroupCurrentMemberAssignment', key, value: null })
  }
  for (const key of targetKeys) {
    records.push({ kind: 'ConsumerGroupTargetAssignmentMember', key, value: null })
  }
  records.push({ kind: 'ConsumerGroupTargetAssignmentMetadata', key: { groupId }, value: null })
  for (const key of memberKeys) records.push({ kind: 'ConsumerGroupMemberMetadata', key, value: null })
  pushAll(records, patternTombstones(groupId, state, new Set()))
  if (state.hasPartitionMetadata) {
    records.push({ kind: 'ConsumerGroupPartitionMetadata', key: { groupId }, value: null })
  }
  records.push({ kind: 'ConsumerGroupMetadata', key: { groupId }, value: null })
  return records
}
