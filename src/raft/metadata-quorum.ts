/**
 * The interface of the quorum that orders the metadata log. The controller and the brokers depend only on this;
 * `RaftQuorum` implements it for one or more voters.
 *
 * Records are opaque bytes. Guarantees (docs/development/faults.md M1-M11):
 * - There is one leader per epoch. A new leader's epoch exceeds all earlier ones and is durable before it is used.
 * - `append` writes the records of one change as one batch, which commits atomically.
 * - Committed batches are permanent. The listener gets exactly those, in order and without gaps.
 * - The listener starts from a snapshot or from offset 0, and replay uses the same path as live delivery.
 */

/** The batch size limit. The largest change, fencing a broker with 100,000 partitions, needs about 9 MB. */
export const METADATA_BATCH_BYTES_MAX = 16 * 1024 * 1024

/** The limit on uncommitted appends. Reaching it means that the disk has stalled; further appends are rejected. */
export const PENDING_APPENDS_MAX = 1000

/** A leader, as its follower knows it. */
export interface LeaderContact {
  readonly id: number
  /** The monotonic time of its last response. */
  readonly lastContactMs: number
}

export interface MetadataQuorum {
  readonly nodeId: number
  /** The leader known to this node, or null. */
  readonly leaderId: number | null
  /** The last leader that this node has followed since it started, or null. */
  readonly lastLeader: LeaderContact | null
  /** Increases with every leader change, and with every start of a sole voter. */
  readonly leaderEpoch: number
  /** The offset after the last committed record. */
  readonly highWatermark: number
  /** The offset of the next record appended here. */
  readonly logEndOffset: number

  /**
   * Appends the records of one change as one batch. Offsets are assigned synchronously, starting at `logEndOffset`.
   * @param leaderEpoch - The epoch in which the caller decided the change; the leader may have changed since.
   * @param records - At least one, and at most `METADATA_BATCH_BYTES_MAX` bytes in total.
   * @returns The offset of the last record, once it is committed and delivered to the listener.
   * @throws {QuorumError} With nothing appended: `QUORUM_NOT_LEADER`, `QUORUM_BUSY` (see `PENDING_APPENDS_MAX`),
   *   `QUORUM_BATCH_TOO_LARGE`, `QUORUM_ROLLED_BACK` (the disk was full; the quorum continues). With an unknown
   *   outcome: `QUORUM_LEADERSHIP_LOST` (the next leader decides), `QUORUM_FAILED` (the quorum has stopped).
   */
  append(leaderEpoch: number, records: readonly Uint8Array[]): Promise<number>

  /**
   * Delivers everything committed to `listener`, starting with the newest snapshot. Call it once.
   * @returns Once the listener has everything that was committed when it subscribed.
   * @throws {QuorumError} `QUORUM_SNAPSHOT_CORRUPT`, `QUORUM_LOG_CORRUPT`, `QUORUM_FAILED`; or what the listener
   *   throws.
   */
  subscribe(listener: QuorumListener): Promise<void>

  /** Waits for pending appends, then closes the log. Idempotent. */
  close(): Promise<void>
}

/** Consumes the metadata log. Calls never overlap, and an exception stops the quorum. */
export interface QuorumListener {
  /** Delivers a snapshot, which replaces all records below `snapshot.endOffset`. */
  onSnapshot(snapshot: QuorumSnapshot): void
  /** The next committed batch. A control batch has no records and only advances the offset. */
  onCommit(batch: CommittedBatch): void
  /** Returns the state after the last batch, or null to skip the snapshot. Called after `onCommit`. */
  takeSnapshot(): QuorumSnapshot | null
  /**
   * Decisions based on batches from `fromOffset` on must be discarded. Those batches were rolled back, or this node no
   * longer leads. Any that do commit arrive through `onCommit`.
   */
  onRolledBack(fromOffset: number): void
  /** Called when the quorum has stopped permanently on this node. Pending appends are rejected after this call. */
  onFailed(error: QuorumError): void
}

export interface CommittedBatch {
  readonly baseOffset: number
  /** The offset after the batch's last record. */
  readonly endOffset: number
  readonly epoch: number
  /** The leader's wall clock time at the append. */
  readonly timestampMs: number
  /** Borrowed for the duration of the call. */
  readonly records: readonly Uint8Array[]
}

export interface QuorumSnapshot {
  /** The snapshot covers all records below this offset. */
  readonly endOffset: number
  /** The epoch of the last covered record. */
  readonly epoch: number
  /** May be generated lazily, and can be iterated only once. */
  readonly records: Iterable<Uint8Array>
}

export type QuorumErrorCode =
  | 'QUORUM_NOT_LEADER'
  | 'QUORUM_BUSY'
  | 'QUORUM_BATCH_TOO_LARGE'
  | 'QUORUM_ROLLED_BACK'
  | 'QUORUM_LEADERSHIP_LOST'
  | 'QUORUM_FAILED'
  | 'QUORUM_CLOSED'
  | 'QUORUM_STATE_CORRUPT'
  | 'QUORUM_SNAPSHOT_CORRUPT'
  | 'QUORUM_LOG_CORRUPT'
  | 'QUORUM_FOREIGN_LOG'
  | 'QUORUM_LEADER_LOST_LOG'

export class QuorumError extends Error {
  override readonly name = 'QuorumError'
  readonly code: QuorumErrorCode

  constructor(code: QuorumErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
