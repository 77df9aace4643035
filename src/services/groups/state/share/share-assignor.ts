/**
 * Assigns partitions to the members of a share group. Every subscriber gets every partition, so that an idle member can take any
 * record. In a group that is too large for that, each partition of a topic gets the same, smaller number of subscribers.
 *
 * Locks, not assignments, keep members apart, so an assignment needs no handover. It is a function of the group's records and is
 * not stored.
 */

/** The assignor name that is reported. Kafka's assignor of this name balances in the same way. */
export const SHARE_ASSIGNOR_NAME = 'simple'

/** The most member-partition pairs in one group, and the size limit of a share session. Each pair costs the leader work in every fetch. */
const PAIRS_MAX = 20_000

export interface AssignedTopic {
  readonly topicId: string
  readonly topicName: string
  readonly partitions: number[]
}

export interface AssignableTopic {
  readonly topicId: string
  readonly topicName: string
  readonly partitionCount: number
}

/**
 * @param members - The members by ID.
 * @returns The assigned topics and partitions of each member.
 */
export function assignShares(
  members: ReadonlyMap<string, { readonly topicNames: readonly string[] }>,
  topics: readonly AssignableTopic[],
): Map<string, AssignedTopic[]> {
  const assignment = new Map<string, AssignedTopic[]>()
  const subscribers = new Map(topics.map(({ topicName }): [string, string[]] => [topicName, []]))
  for (const memberId of [...members.keys()].sort()) {
    assignment.set(memberId, [])
    for (const name of members.get(memberId)!.topicNames) subscribers.get(name)?.push(memberId)
  }
  // The round-robin position carries over between topics, so that the leftover partitions do not all go to the same members.
  let turn = 0
  const affordedCount = Math.floor(
    PAIRS_MAX / topics.reduce((sum, { partitionCount }) => sum + partitionCount, 0),
  )
  for (const { topicId, topicName, partitionCount } of topics) {
    const memberIds = subscribers.get(topicName)!
    if (memberIds.length === 0 || partitionCount === 0) continue
    const shares = memberIds.map((): number[] => [])
    const sharerCount = Math.max(
      Math.ceil(memberIds.length / partitionCount),
      Math.min(memberIds.length, affordedCount),
    )
    for (let partition = 0; partition < partitionCount; partition++)
      for (let sharer = 0; sharer < sharerCount; sharer++) shares[turn++ % shares.length]!.push(partition)
    for (const [index, memberId] of memberIds.entries())
      assignment.get(memberId)!.push({ topicId, topicName, partitions: shares[index]! })
  }
  return assignment
}
