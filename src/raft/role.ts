/**
 * A role of the Raft core. Each role object lasts from one transition to the next and holds only that role's state. It
 * reacts to time, messages and the results of effects, and ends by calling `Transitions`.
 *
 *   unattached ──deadline──> prospective ──pre-vote won──> candidate ──vote won──> leader
 *     ^  └──leader found──> follower ──fetch timeout──> prospective    │             │
 *     └──────────────── a later epoch, or the leader resigns ──────────┴─────────────┘
 */
import type {
  FetchRequest,
  FetchResponse,
  FetchSnapshotRequest,
  FetchSnapshotResponse,
  VoteResponse,
} from './raft-messages.ts'
import type { Anchor, RoleKind } from './core-state.ts'
import type { Founding } from './founding.ts'
import type { SnapshotId } from './snapshot-file.ts'
import type { QuorumState } from './quorum-state.ts'
import type { Voter, VoterSet, VotersRecord } from './voter-set.ts'

/** The result of an effect on the log, the snapshots or `quorum-state`. */
export type DiskEvent =
  | { readonly kind: 'persisted'; readonly state: QuorumState }
  /** The durable end offset has advanced. */
  | { readonly kind: 'durable' }
  | {
      readonly kind: 'appended'
      readonly voters: readonly VotersRecord[]
      readonly founding?: Founding | null
    }
  | { readonly kind: 'anchorRead'; readonly anchor: Anchor | null }
  /** Nothing was appended: the leader's records do not continue the log, or the disk is full. */
  | { readonly kind: 'appendRejected' }
  | { readonly kind: 'truncated' }
  | { readonly kind: 'chunkWritten' }
  /** `voters` is the snapshot's voter set; null if it predates the first voters record. */
  | {
      readonly kind: 'snapshotInstalled'
      readonly id: SnapshotId
      readonly voters: VoterSet | null
      readonly founding?: Founding | null
    }
  /** `isUnrelated`: the snapshot is valid, but lists none of the required voters. */
  | { readonly kind: 'snapshotRejected'; readonly isUnrelated?: boolean }
  /** The unsynced records from `fromOffset` on were rolled back, because the disk was full. */
  | { readonly kind: 'rolledBack'; readonly fromOffset: number }

export interface Role {
  readonly kind: RoleKind
  /** The monotonic time at which `onTick` has work to do; Infinity for never. */
  readonly deadlineMs: number
  /** May be called at any time; runs whatever is due. */
  onTick(): void
  onDisk(event: DiskEvent): void
  onVoteResponse(response: VoteResponse): void
  onFetchResponse(response: FetchResponse): void
  onFetchSnapshotResponse(response: FetchSnapshotResponse): void
  /** @returns False unless this node leads. */
  onFetch(request: FetchRequest): boolean
  onFetchSnapshot(request: FetchSnapshotRequest): boolean
}

export interface Transitions {
  /**
   * @param hint - A node that may be, or know, the leader.
   * @param deadlineMs - When to start an election.
   */
  toUnattached(hint: number | null, deadlineMs?: number): void
  toFollower(leaderId: number): void
  toProspective(): void
  toCandidate(): void
  toLeader(granting: readonly Voter[]): void
}

/** A base class whose event handlers do nothing. */
export abstract class BaseRole implements Role {
  abstract readonly kind: RoleKind
  abstract readonly deadlineMs: number
  abstract onTick(): void
  onDisk(event: DiskEvent): void
  onDisk(): void {
    return
  }
  onVoteResponse(response: VoteResponse): void
  onVoteResponse(): void {
    return
  }
  onFetchResponse(response: FetchResponse): void
  onFetchResponse(): void {
    return
  }
  onFetchSnapshotResponse(response: FetchSnapshotResponse): void
  onFetchSnapshotResponse(): void {
    return
  }
  onFetch(request: FetchRequest): boolean
  onFetch(): boolean {
    return false
  }
  onFetchSnapshot(request: FetchSnapshotRequest): boolean
  onFetchSnapshot(): boolean {
    return false
  }
}
