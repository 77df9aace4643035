/**
 * The identity that a quorum gets when it is bootstrapped ("founded"), which distinguishes two quorums with the same cluster ID. Pure.
 *
 * A leader appends a random identity once (batches.ts). Like any record it can be truncated until it is committed; snapshots
 * and quorum recoveries carry it on. docs/development/decisions/0004-founding-needs-all-voters.md has the safety argument.
 */
import { ZERO_UUID } from '../bytes/uuid.ts'

export interface Founding {
  readonly id: string
  /** The offset of the record that introduced the identity. */
  readonly offset: number
}

/** The facts about its sender's log that every quorum message carries. */
export interface HistoryClaim {
  /** All zeros if the log has no identity. */
  readonly foundingId: string
  readonly foundingOffset: number
  /** The sender knows that its records below this offset are committed. */
  readonly committedOffset: number
}

/**
 * Why a node refuses to follow another node. `foreign`: the other node belongs to a different quorum. `lost`: it leads, but lacks
 * committed records. `unproven`: it leads, but nothing shows that its log continues this node's log.
 */
export type RefusalReason = 'foreign' | 'lost' | 'unproven'

/**
 * Whether two logs provably belong to different quorums: their identities differ, and both are committed past the record that
 * introduced one of them.
 */
export function areForeign(a: HistoryClaim, b: HistoryClaim): boolean {
  if (a.foundingId === b.foundingId) return false
  const sharedOffset = Math.min(a.committedOffset, b.committedOffset)
  return [a, b].some(
    ({ foundingId, foundingOffset }) => foundingId !== ZERO_UUID && foundingOffset < sharedOffset,
  )
}

const CAUSES: Readonly<Record<RefusalReason, string>> = {
  foreign: 'it belongs to another cluster that was founded with the same cluster.id',
  lost: 'it lacks committed metadata that this node has',
  unproven: 'nothing shows that its metadata continues the metadata of this node',
}

/** The two remedies when the voters lack metadata that another node holds. */
export const LOST_VOTERS_REMEDY =
  'Start the voters with their original data directories. If those are lost, stop all nodes, move __cluster_metadata-0 out of the new directories, and run "millrace cluster quorum recover" on the node with the newest metadata'

/** The remedy when the voters may have been restored from older copies of this cluster's volumes, and so still hold its other replicas. */
const OLDER_VOTERS_REMEDY =
  'The voters may have been restored from older snapshots; start them with their latest volumes if those exist. To continue with the metadata of this node, and lose their metadata changes since, stop all nodes and run "millrace cluster quorum recover" here'

export function describeRefusal(nodeId: number, reason: RefusalReason): string {
  const remedy = reason === 'lost' ? OLDER_VOTERS_REMEDY : LOST_VOTERS_REMEDY
  return `Cannot follow node ${nodeId}: ${CAUSES[reason]}. This node keeps its metadata. ${remedy}. To discard this node's metadata instead, stop it and move __cluster_metadata-0 out of its data directory; logs that the cluster does not know are set aside`
}
