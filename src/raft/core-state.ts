/**
 * The state that all Raft roles share: the durable epoch and vote, a view of the log, and the pending effects. The core
 * does no I/O; it queues effects here for the driver.
 *
 * Invariants:
 * - `epoch` never decreases, and `voted` is set at most once per epoch (M2).
 * - At most one leader is known per epoch (M1). A second one means that the quorum is broken, and the node stops.
 * - `highWatermark` never decreases (M5), and the log is never truncated below `committedOffset`.
 * - Effects run in order, and only after the `persist` state that came with them is durable (MQ-1).
 */
import { assert, broken } from '../base/assert.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { Random } from '../env/index.ts'
import type { Founding, HistoryClaim, RefusalReason } from './founding.ts'
import type { QuorumState } from './quorum-state.ts'
import type { LeaderContact } from './metadata-quorum.ts'
import type { Envelope, FetchResponse, FetchSnapshotResponse, RaftMessage } from './raft-messages.ts'
import type { SnapshotId } from './snapshot-file.ts'
import type { Endpoint, Voter, VoterHistory } from './voter-set.ts'

/**
 * A quorum recovery (an operator's forced restart of a quorum that has lost its majority) raises the epoch by this much. A jump
 * of at least half this size identifies a recovery, because elections cannot add nearly that much without writing a record.
 */
export const RECOVERY_EPOCH_STEP = 2 ** 24

/** A read-only view of this node's log and snapshots. Only the driver changes them, and only by running effects. */
export interface LogView {
  readonly startOffset: number
  readonly endOffset: number
  readonly durableEndOffset: number
  /** The epoch of the last record, or of the snapshot that precedes an empty log; 0 if there is neither. */
  readonly lastEpoch: number
  /** The epoch of the first record, or -1. */
  readonly firstEpoch: number
  /** The largest epoch at or below `epoch` that has records in this log, and its end offset. */
  endOffsetForEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number }
  /** Newest first. */
  readonly snapshots: readonly SnapshotId[]
}

export interface RaftSettings {
  /** A voter without a leader starts an election after a random time between this and twice this. */
  readonly electionTimeoutMs: number
  /** A follower without a response from its leader for this long starts a pre-vote. */
  readonly fetchTimeoutMs: number
  /** A leader that no majority has fetched from for this long resigns (MQ-4). Must exceed `fetchTimeoutMs`. */
  readonly checkQuorumMs: number
  /** How long a leader may delay a fetch that has nothing to return. A small fraction of `fetchTimeoutMs`. */
  readonly fetchWaitMs: number
  /** The delay before retrying a lost request; also the spacing between successive candidates. */
  readonly retryMs: number
  /** The size limit for the records or snapshot chunk in one response. At least one batch is returned. */
  readonly fetchBytesMax: number
  /** How long a voter with an empty log listens for nodes that hold metadata before it bootstraps a new quorum. Default: 0. */
  readonly foundingDelayMs?: number
  /** How long after its first pre-vote a newly started node needs the pre-votes of all voters. Default: a majority always suffices. */
  readonly unanimousStartMs?: number
  /** Whether to bootstrap a new quorum even though other nodes hold metadata. */
  readonly forcesFounding?: boolean
}

/** The facts that the core needs from the layers above it. */
export interface ClusterFacts {
  /** Whether the quorum may store its identity (founding.ts): not before the cluster is formatted or migrated. */
  allowsFoundingId(): boolean
  /** The IDs of the nodes that would not find this leader by themselves, and so must be sent BeginQuorumEpoch. */
  unawareNodeIds(isRecovered: boolean): readonly number[]
  /** Whether the metadata is applied up to `endOffset`, and holds nothing that a client has created. Default: no. */
  isUnused?(endOffset: number): boolean
}

/**
 * A committed batch with which a follower verifies a leader. A leader that lacks the batch belongs to another quorum, or has lost
 * records.
 */
export interface Anchor {
  readonly offset: number
  /** The epoch of the record before `offset`. */
  readonly epochBefore: number
  readonly batch: Uint8Array
}

/** The last batch of a log whose last leader was the only voter. */
export interface SoleVoterEnd extends Anchor {
  readonly voterId: number
}

/** The most node IDs to remember in the sets that are kept only for messages to the operator. */
const NOTED_NODES_MAX = 100

export type RoleKind = 'unattached' | 'follower' | 'prospective' | 'candidate' | 'leader'

/** An action for the driver. */
export type RaftEffect =
  | { readonly kind: 'send'; readonly to: number; readonly message: RaftMessage }
  /** Reads `[startOffset, endOffset)` into the response and sends it, if this node still leads the epoch. */
  | {
      readonly kind: 'sendRecords'
      readonly to: number
      readonly message: FetchResponse
      readonly startOffset: number
      readonly endOffset: number
      readonly maxBytes: number
    }
  | {
      readonly kind: 'sendSnapshotChunk'
      readonly to: number
      readonly message: FetchSnapshotResponse
      readonly maxBytes: number
    }
  /** Appends this leader's first record. Result: `appended` or `resign`. */
  | {
      readonly kind: 'appendLeaderChange'
      readonly epoch: number
      readonly voters: readonly Voter[]
      readonly granting: readonly Voter[]
    }
  /** Appends a new voter set as the leader. Result: `appended`. */
  | {
      readonly kind: 'appendVoters'
      readonly epoch: number
      readonly voters: readonly Voter[]
      readonly renewal?: Voter
    }
  /** Appends the quorum's identity as the leader. Result: `appended` or `appendRejected`. */
  | {
      readonly kind: 'appendFounding'
      readonly epoch: number
      readonly voters: readonly Voter[]
      readonly foundingId: string
    }
  /** Reads the batch that ends at `endOffset`, with which a follower verifies its leader (see `Anchor`). Result: `anchorRead`. */
  | { readonly kind: 'readAnchor'; readonly endOffset: number }
  /** Reports that this node refuses to follow the node `nodeId`. */
  | {
      readonly kind: 'refused'
      readonly nodeId: number
      readonly reason: RefusalReason
      readonly isLeader: boolean
    }
  /** Appends as a follower. Result: `appended` or `appendRejected`. */
  | { readonly kind: 'appendRecords'; readonly epoch: number; readonly records: Uint8Array }
  /** Truncates the log to `offset`. Result: `truncated`. */
  | { readonly kind: 'truncate'; readonly offset: number }
  /** Writes a snapshot chunk to a temporary file. Result: `chunkWritten`. */
  | {
      readonly kind: 'writeSnapshotChunk'
      readonly id: SnapshotId
      readonly position: number
      readonly chunk: Uint8Array
    }
  /** Replaces the log with a fully received snapshot. Result: `snapshotInstalled` or `snapshotRejected`. */
  | {
      readonly kind: 'installSnapshot'
      readonly id: SnapshotId
      /** If not null, the snapshot is installed only if its voter set includes at least one of these voters. */
      readonly requiredVoters: readonly Voter[] | null
    }
  /** Reports that the only voter lacks records that it has committed. */
  | { readonly kind: 'leaderStale'; readonly leaderId: number }
  /** Clears the incomplete marker of a log that has caught up with the leader. */
  | { readonly kind: 'markComplete' }
  | { readonly kind: 'commit'; readonly highWatermark: number }
  | {
      readonly kind: 'role'
      readonly role: RoleKind
      readonly epoch: number
      readonly leaderId: number | null
    }

export interface Ready {
  /**
   * The epoch and vote to save durably before any of the effects runs, or null if they are unchanged. The driver reports the save
   * with a `persisted` event.
   */
  readonly persist: QuorumState | null
  readonly effects: readonly RaftEffect[]
}

type Unaddressed<M> = M extends RaftMessage ? Omit<M, keyof Envelope> : never

/** A Raft message without the fields that all messages share, such as the sender and the epoch. */
export type Body = Unaddressed<RaftMessage>

export class CoreState {
  /** Until this time, winning a pre-vote requires all voters rather than a majority. */
  unanimousUntilMs = -Infinity
  readonly self: Voter
  readonly log: LogView
  readonly voters: VoterHistory
  readonly settings: RaftSettings
  readonly random: Random
  epoch: number
  voted: Voter | null
  leaderId: number | null = null
  /** The last leader that this node followed, in any epoch. */
  lastLeader: LeaderContact | null = null
  /** The leader of this epoch according to any message, even if this node has not reached it. */
  reportedLeaderId: number | null = null
  /** The endpoints of the current epoch's leader, as another node reported them. */
  #reportedEndpoints: { readonly id: number; readonly endpoints: readonly Endpoint[] } | null = null
  nowMs: number
  /**
   * The last batch in this log that was written while the quorum had a single voter. Any leader must also have that batch. Null
   * once that is verified, or if there is no such batch.
   */
  soleVoterEnd: SoleVoterEnd | null
  /** Whether the log is being truncated or replaced. The node neither fetches nor becomes a candidate meanwhile. */
  isTruncating = false
  /** While bootstrapping: the nodes that last reported a different voter list, with that list. */
  readonly voterMismatches = new Map<number, readonly number[]>()
  /**
   * Whether recovery lost synced records, which this node may have acknowledged. The node then neither votes nor becomes a
   * candidate until it has caught up.
   */
  isIncomplete: boolean
  /**
   * How long the last durable write took. Timeouts are extended by it, because the other voters probably need as long before they
   * respond.
   */
  diskDelayMs = 0
  /**
   * The random ID that identifies the quorum (founding.ts), as recorded in this log, whether or not that record is committed.
   * Null if the log has none.
   */
  founding: Founding | null
  readonly cluster: ClusterFacts
  /** The nodes that this node refuses to follow, with the reason for each. */
  readonly refusals = new Map<number, RefusalReason>()
  /** False while the leader's log is not known to continue this one. Such a leader is not reported as the controller. */
  isLeaderTrusted = true
  /**
   * The ID of a single-voter quorum's voter, if it has turned out to belong to a different quorum than this log. Fetch requests
   * to that voter tell it that it has lost records.
   */
  staleVoterId: number | null = null
  /** While this log is empty: the nodes whose fetches have shown that they hold metadata. */
  readonly #nodesWithMetadata = new Set<number>()
  /** Whether the log was empty when this process started. */
  readonly hasStartedEmpty: boolean
  readonly #foundingMs: number
  readonly #storedCommittedOffset: number
  #highWatermark: number
  #persist = false
  #effects: RaftEffect[] = []
  #lastCorrelationId = 0

  constructor(options: {
    readonly self: Voter
    readonly log: LogView
    readonly voters: VoterHistory
    readonly settings: RaftSettings
    readonly random: Random
    /** The stored state. Its epoch is at least that of any local record or snapshot. */
    readonly state: QuorumState
    /** The end offset of the newest snapshot, whose content is committed. */
    readonly highWatermark: number
    readonly nowMs: number
    readonly soleVoterEnd?: SoleVoterEnd | null
    readonly isIncomplete?: boolean
    readonly founding?: Founding | null
    /** The offset below which records were known to be committed before this restart. */
    readonly committedOffset?: number
    readonly cluster?: ClusterFacts | undefined
  }) {
    const { state } = options
    this.self = options.self
    this.log = options.log
    this.voters = options.voters
    this.settings = options.settings
    this.random = options.random
    this.nowMs = options.nowMs
    this.soleVoterEnd = options.soleVoterEnd ?? null
    this.isIncomplete = options.isIncomplete ?? false
    this.founding = options.founding ?? null
    this.cluster = options.cluster ?? { allowsFoundingId: () => false, unawareNodeIds: () => [] }
    this.hasStartedEmpty = options.log.endOffset === 0
    this.#foundingMs = options.nowMs + (options.settings.foundingDelayMs ?? 0)
    this.#storedCommittedOffset = options.committedOffset ?? 0
    this.#highWatermark = options.highWatermark
    this.epoch = state.leaderEpoch
    this.voted = state.votedId < 0 ? null : { id: state.votedId, directoryId: state.votedDirectoryId }
  }

  /**
   * Whether this node may vote. It may not if its log predates a quorum recovery (a forced restart with new voters), because such
   * a log lists former voters (docs/development/faults.md M13).
   */
  get isVoter(): boolean {
    return (
      this.voters.latest.has(this.self) &&
      !this.isIncomplete &&
      !isBeforeRecovery(this.log.lastEpoch, this.epoch)
    )
  }

  get effectCount(): number {
    return this.#effects.length
  }

  get highWatermark(): number {
    return this.#highWatermark
  }

  /** The records below this offset are committed. Unlike the high watermark, this offset survives a restart. */
  get committedOffset(): number {
    return Math.max(this.#highWatermark, this.#storedCommittedOffset)
  }

  get claim(): HistoryClaim {
    const { id: foundingId = ZERO_UUID, offset: foundingOffset = 0 } = this.founding ?? {}
    return { foundingId, foundingOffset, committedOffset: this.committedOffset }
  }

  get isFoundingCommitted(): boolean {
    return this.founding !== null && this.founding.offset < this.committedOffset
  }

  /**
   * The nodes known to hold metadata while this node's log is empty. While there are any, this node neither bootstraps a quorum
   * nor helps another empty node to do so.
   */
  get historyHolderIds(): number[] {
    const waits = this.log.endOffset === 0 && this.settings.forcesFounding !== true
    return waits ? [...this.#nodesWithMetadata] : []
  }

  /**
   * Whether this node may start an election. With an empty log, it must first wait `foundingDelayMs` and know of no node that
   * holds metadata.
   */
  get mayStand(): boolean {
    return this.log.endOffset > 0 || (this.nowMs >= this.#foundingMs && this.historyHolderIds.length === 0)
  }

  noteFetcher(nodeId: number, hasHistory: boolean): void {
    if (!hasHistory) this.#nodesWithMetadata.delete(nodeId)
    else if (this.log.endOffset === 0 && this.#nodesWithMetadata.size < NOTED_NODES_MAX)
      this.#nodesWithMetadata.add(nodeId)
  }

  /** Records that this node refuses to follow `nodeId`, and reports it unless the reason is unchanged. */
  refuse(nodeId: number, reason: RefusalReason): void {
    if (this.refusals.get(nodeId) === reason || this.refusals.size >= NOTED_NODES_MAX) return
    this.refusals.set(nodeId, reason)
    this.effect({ kind: 'refused', nodeId, reason, isLeader: this.leaderId === this.self.id })
  }

  /** Discards the quorum identity if its record was truncated. */
  truncateFounding(endOffset: number): void {
    if (this.founding !== null && this.founding.offset >= endOffset) this.founding = null
  }

  /**
   * Whether no record lists the voters yet, so that they come from the configuration, which may be wrong. A configuration that gives
   * every voter's directory ID is taken as verified.
   */
  get isBootstrapping(): boolean {
    const { latest, latestOffset } = this.voters
    return latestOffset < 0 && latest.voters.some(({ directoryId }) => directoryId === ZERO_UUID)
  }

  /** The configured voter IDs, ascending; empty unless bootstrapping. */
  get bootstrapVoterIds(): number[] {
    return this.isBootstrapping ? this.voters.latest.voters.map(({ id }) => id) : []
  }

  /** Records another node's bootstrap voter list. @returns Whether this node bootstraps with the same list. */
  matchBootstrapVoters(fromId: number, voterIds: readonly number[]): boolean {
    const isShared = this.isBootstrapping && voterIds.join() === this.bootstrapVoterIds.join()
    if (isShared || !this.isBootstrapping || voterIds.length === 0) this.voterMismatches.delete(fromId)
    else this.voterMismatches.set(fromId, voterIds)
    return isShared
  }

  /** The directory ID to address messages for a node to. */
  directoryOf(id: number): string {
    return this.voters.latest.find(id)?.directoryId ?? ZERO_UUID
  }

  /** A voter's endpoints according to the log; may be empty. */
  loggedEndpoints(id: number): Endpoint[] {
    return [...(this.voters.latest.find(id)?.endpoints ?? [])]
  }

  /** A node's possible endpoints: those in the log, which may be stale, and those reported for it as the leader. */
  endpointsOf(id: number): Endpoint[] {
    const reported = this.#reportedEndpoints?.id === id ? this.#reportedEndpoints.endpoints : []
    return [...this.loggedEndpoints(id), ...reported]
  }

  get ownEndpoints(): Endpoint[] {
    return [...(this.self.endpoints ?? [])]
  }

  /** Records a leader's endpoints. A node with an empty or old log may have no other way to find it. */
  recordLeaderEndpoints(id: number, endpoints: readonly Endpoint[]): void {
    if (endpoints.length > 0) this.#reportedEndpoints = { id, endpoints }
  }

  /** The IDs of the other voters. */
  get peers(): number[] {
    return this.voters.latest.voters.map(({ id }) => id).filter((id) => id !== this.self.id)
  }

  /** Enters a later epoch, in which this node has not voted. */
  enterEpoch(epoch: number): void {
    assert(epoch > this.epoch, `The quorum epoch must increase: ${epoch} after ${this.epoch}`)
    this.epoch = epoch
    this.voted = null
    this.leaderId = null
    this.reportedLeaderId = null
    this.#persist = true
  }

  voteFor(voter: Voter): void {
    assert(this.voted === null, `Cannot vote twice in one epoch: already voted for ${this.voted?.id}`)
    this.voted = voter
    this.#persist = true
  }

  raiseHighWatermark(offset: number): boolean {
    if (offset <= this.#highWatermark) return false
    if (offset > this.log.endOffset)
      broken(`Cannot commit offset ${offset}: the log ends at ${this.log.endOffset}`)
    this.#highWatermark = offset
    this.effect({ kind: 'commit', highWatermark: offset })
    return true
  }

  /** A random deadline between `ms` and twice `ms` from now, so that nodes do not act in lockstep. */
  randomDeadline(ms: number): number {
    return this.nowMs + ms + this.random.below(Math.max(1, Math.floor(ms)))
  }

  nextCorrelationId(): number {
    this.#lastCorrelationId = (this.#lastCorrelationId + 1) & 0x7fffffff
    return this.#lastCorrelationId
  }

  effect(effect: RaftEffect): void {
    this.#effects.push(effect)
  }

  /** @param request - The request that this message responds to. The response goes to its sender's directory ID. */
  send(to: number, body: Body, request: Envelope | null = null): number {
    const correlationId = request?.correlationId ?? this.nextCorrelationId()
    this.effect({ kind: 'send', to, message: this.addressed(to, body, correlationId, request) })
    return correlationId
  }

  addressed<B extends Body>(
    to: number,
    body: B,
    correlationId: number,
    request: Envelope | null = null,
  ): Extract<RaftMessage, { kind: B['kind'] }> {
    const message: Envelope & B = {
      ...body,
      fromId: this.self.id,
      fromDirectoryId: this.self.directoryId,
      toDirectoryId: request?.fromDirectoryId ?? this.directoryOf(to),
      epoch: this.epoch,
      leaderId: this.leaderId ?? -1,
      correlationId,
      ...this.claim,
    }
    return message as unknown as Extract<RaftMessage, { kind: B['kind'] }>
  }

  takeReady(): Ready | null {
    if (!this.#persist && this.#effects.length === 0) return null
    const ready: Ready = { persist: this.#persist ? this.#quorumState() : null, effects: this.#effects }
    this.#persist = false
    this.#effects = []
    return ready
  }

  #quorumState(): QuorumState {
    const voters = this.voters.latest
    // A sole voter needs only its own vote, so it leads as soon as this state is durable.
    const leadsAlone = voters.voters.length === 1 && this.isVoter && this.voted?.id === this.self.id
    return {
      leaderId: leadsAlone ? this.self.id : (this.leaderId ?? -1),
      leaderEpoch: this.epoch,
      votedId: this.voted?.id ?? -1,
      votedDirectoryId: this.voted?.directoryId ?? ZERO_UUID,
    }
  }
}

/**
 * Whether a quorum recovery (a forced restart with new voters) lies between two epochs. A recovery shows as a very large jump in
 * the epoch.
 */
export function isBeforeRecovery(earlierEpoch: number, epoch: number): boolean {
  return epoch - earlierEpoch >= RECOVERY_EPOCH_STEP / 2
}
