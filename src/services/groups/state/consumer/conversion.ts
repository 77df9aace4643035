/**
 * Builds the records that convert a live group from the classic to the consumer protocol ("upgrade" in KIP-848) and back
 * ("downgrade"). The functions are pure. A conversion is written in one batch with the change that triggered it.
 *
 * Invariants (docs/development/faults.md G1):
 * - Upgrade: a classic member owns every partition that it may be using, until it rejoins and reports that it
 *   no longer has the partition. That covers its assignment in the current generation, whether or not it was
 *   sent. It also covers the partitions that the member reported at its last join, which a cooperative
 *   assignor keeps until they are revoked.
 * - If two members seem to own a partition, it goes to the one that it was assigned to, and otherwise to the
 *   one that got it in the later generation. A leader reassigns only partitions that the other members have
 *   reported as revoked.
 * - A group is not upgraded if its members depend on user data in their assignments, which the coordinator's assignors cannot write.
 * - Downgrade: the classic group begins with a rebalance, in which all members report their partitions. Until
 *   that completes, its record lists the partitions that they may own, for the next upgrade.
 */
import type { ClusterImage } from '../../../../metadata/cluster-image.ts'
import type { CoordinatorRecord } from '../records/coordinator-record.ts'
import type { Assignment } from '../assignors/assignor.ts'
import { ClassicMember, type ClassicGroupState } from '../classic/classic-member.ts'
import { isStickyState, readAssignment, readUserData, writeAssignment } from '../classic/consumer-protocol.ts'
import { groupRecord, groupRecordValue, type GroupRecordValue } from '../classic/group-record.ts'
import { MemberTable } from '../classic/member-table.ts'
import { gatherPartitions, unite, type TopicPartitions } from './assignment-sets.ts'
import {
  CONSUMER_PROTOCOL_TYPE,
  claimOfMember,
  readClaim,
  withClaim,
  type ClassicSpeakingMember,
  type ReadClaim,
} from './classic-claim.ts'
import {
  currentRecord,
  metadataRecord,
  newMember,
  targetRecord,
  type ConsumerMember,
} from './consumer-member.ts'
import { targetMetadataRecord } from './group-step.ts'
import { toAssignment, toNamed } from './named-partitions.ts'

/** The assignor of Kafka Streams, whose members fail on an assignment without user data. */
const STREAMS_ASSIGNOR = 'stream'
const STICKY_ASSIGNORS: ReadonlySet<string | null> = new Set(['sticky', 'cooperative-sticky'])

interface Convert {
  readonly member: ConsumerMember
  readonly claim: ReadClaim
  readonly assigned: Assignment
}

/**
 * Builds the records that convert a classic group to the consumer protocol.
 *
 * @param epochMin - The lowest epoch that the converted group may have.
 * @returns The records, or a human-readable reason why the group must stay classic.
 */
export function upgradeRecords(
  groupId: string,
  present: ClassicGroupState,
  epochMin: number,
  { image, wallTimeMs }: { readonly image: ClusterImage; readonly wallTimeMs: number },
): CoordinatorRecord[] | string {
  if (present.protocolType !== CONSUMER_PROTOCOL_TYPE) {
    return `its protocol type is ${JSON.stringify(present.protocolType)} instead of "consumer"`
  }
  const assignor = findAssignorWithUserData(present)
  if (assignor !== null) {
    return `its assignor ${JSON.stringify(assignor)} sends user data, which the consumer protocol would lose. Use another group, or change its members to a standard assignor first`
  }
  const converts: Convert[] = []
  for (const classic of present.members) {
    // A member that has had no JoinGroup response owns nothing, and may not know its ID. It will join as a
    // new member.
    if (classic.isNew) continue
    const claim = readClaim(classic.claim)
    if (typeof claim === 'string') return `member ${classic.id} cannot be converted: ${claim}`
    const named = readAssignment(classic.assignment)
    if (named === null) return `member ${classic.id} has a malformed assignment`
    const base = { ...newMember(classic.id), epoch: present.generation, previousEpoch: present.generation }
    const member = withClaim(base, classic.instanceId, classic.claim, claim)
    converts.push({ member, claim, assigned: toAssignment(named, image) })
  }
  const held = shareOut(converts, image)
  const epoch = Math.max(1, epochMin, present.numberTaken)
  const members = converts.map(({ member }) => ({ ...member, assigned: held.get(member.memberId)! }))
  return [
    groupRecord(groupId, null),
    // Store a metadata hash of 0, which means "no topics". The group then looks up its subscribed topics at once.
    { kind: 'ConsumerGroupMetadata', key: { groupId }, value: { epoch, metadataHash: 0 } },
    ...members.map((member) => metadataRecord(groupId, member)),
    ...members.map(({ memberId, assigned }) => targetRecord(groupId, memberId, assigned)),
    targetMetadataRecord(groupId, epoch, wallTimeMs),
    ...members.map((member) => currentRecord(groupId, member)),
  ]
}

/**
 * Returns the assignor whose user data prevents an upgrade, or null.
 *
 * Kafka rejects any user data in the current assignments. This check differs in two ways. It also protects a group whose
 * assignments are still pending. And it ignores the state that the sticky assignors of librdkafka and Sarama store there, because
 * their members work without it.
 */
function findAssignorWithUserData({ members, protocolName }: ClassicGroupState): string | null {
  for (const { claim, assignment, previousAssignment } of members) {
    if (claim.protocols.has(STREAMS_ASSIGNOR)) return STREAMS_ASSIGNOR
    const userData = readUserData(assignment.length > 0 ? assignment : previousAssignment)
    if (userData.length > 0 && !(STICKY_ASSIGNORS.has(protocolName) && isStickyState(userData)))
      return protocolName ?? ''
  }
  return null
}

/** Determines the partitions that each member may be using, and gives each partition to only one member. */
function shareOut(converts: readonly Convert[], image: ClusterImage): Map<string, Assignment> {
  const owners = new Map<string, Map<number, string>>()
  const lists = new Map<string, TopicPartitions[]>()
  const take = (memberId: string, wanted: Assignment): void => {
    const list = lists.get(memberId) ?? []
    lists.set(memberId, list)
    for (const [topicId, partitions] of wanted) {
      const taken = owners.get(topicId) ?? new Map<number, string>()
      owners.set(topicId, taken)
      const free = partitions.filter((partition) => !taken.has(partition))
      for (const partition of free) taken.set(partition, memberId)
      list.push({ topicId, partitions: free })
    }
  }
  for (const { member, assigned } of converts) take(member.memberId, assigned)
  const byGeneration = [...converts].sort((a, b) => b.claim.ownedGeneration - a.claim.ownedGeneration)
  for (const { member, claim } of byGeneration) take(member.memberId, toAssignment(claim.owned, image))
  return new Map(Array.from(lists, ([memberId, list]) => [memberId, gatherPartitions(list)]))
}

/**
 * Builds the record of a classic group from members that all use the classic protocol. The group starts with a rebalance.
 *
 * @param members - Must not be empty.
 * @returns Null if the members have no assignment strategy in common.
 */
export function downgradedGroup(
  members: readonly ClassicSpeakingMember[],
  generation: number,
  { image, wallTimeMs }: { readonly image: ClusterImage; readonly wallTimeMs: number },
): GroupRecordValue | null {
  const table = new MemberTable()
  for (const member of members) {
    const classic = new ClassicMember(member.memberId, member.instanceId, claimOfMember(member))
    classic.assignment = writeAssignment(toNamed(unite(member.assigned, member.revoking), image))
    table.add(classic)
  }
  if (!table.supportsAny(claimOfMember(members[0]!).protocols)) return null
  return groupRecordValue({
    protocolType: CONSUMER_PROTOCOL_TYPE,
    generation,
    protocolName: table.selectProtocol(),
    // There is no leader yet. A group whose record has no leader rebalances when it is loaded.
    leaderId: null,
    stateSinceMs: wallTimeMs,
    members: table,
    assigned: ({ assignment }) => assignment,
  })
}
