/**
 * Decides which clients may commit and fetch the offsets of a consumer-protocol group (docs/development/faults.md G3).
 *
 * A heartbeat can raise a member's epoch while its commit is in flight. Such a commit is still accepted if the member has
 * held every committed partition without interruption since that epoch (KIP-1251).
 */
import type { ErrorName } from '../../../../protocol/errors.ts'
import type { CommittedPartition, CommittingMember } from '../group.ts'
import type { ConsumerMember } from './consumer-member.ts'
import type { GroupState } from './group-state.ts'

/** The first version of OffsetCommit that has STALE_MEMBER_EPOCH. */
const MEMBER_EPOCH_COMMIT_VERSION = 9

export function findCommitFault(
  state: GroupState,
  member: CommittingMember,
  apiVersion: number,
  isTransactional: boolean,
  partitions: Iterable<CommittedPartition>,
): ErrorName | null {
  const { memberId, groupInstanceId, generationIdOrMemberEpoch: epoch } = member
  // Tools and consumers with a manual assignment may commit while the group is empty.
  if (epoch < 0 && state.members.size === 0) return null
  if (isTransactional && epoch < 0 && memberId === '' && groupInstanceId === null) return null
  const known = state.members.get(memberId)
  if (known === undefined) return 'UNKNOWN_MEMBER_ID'
  const isClassic = known.classicMetadata !== null
  if (!isTransactional && !isClassic && apiVersion < MEMBER_EPOCH_COMMIT_VERSION) return 'UNSUPPORTED_VERSION'
  if (epoch < known.epoch && hasHeldSince(known, epoch, partitions)) return null
  return findEpochMismatch(known, epoch)
}

export function findFetchFault(
  state: GroupState,
  memberId: string | null,
  memberEpoch: number,
): ErrorName | null {
  if (memberId === null && memberEpoch < 0) return null
  const known = state.members.get(memberId ?? '')
  return known === undefined ? 'UNKNOWN_MEMBER_ID' : findEpochMismatch(known, memberEpoch)
}

function hasHeldSince(
  member: ConsumerMember,
  epoch: number,
  partitions: Iterable<CommittedPartition>,
): boolean {
  for (const { topicId, partition } of partitions) {
    const assignmentEpoch = member.assignmentEpochs.get(topicId)?.get(partition)
    if (assignmentEpoch === undefined || assignmentEpoch > epoch) return false
  }
  return true
}

function findEpochMismatch(member: ConsumerMember, epoch: number): ErrorName | null {
  if (epoch >= 0 && epoch === member.epoch) return null
  return member.classicMetadata === null ? 'STALE_MEMBER_EPOCH' : 'ILLEGAL_GENERATION'
}
