/**
 * The interface to one shard's log: a partition of an internal topic, on its leader, in one leader epoch. The broker implements
 * it with a replica, and tests with an array.
 *
 * The user of this interface is the only writer of the partition in that epoch, because clients may not append
 * to it (docs/development/faults.md X4). So the log always ends where the last append left it, unless
 * appended records were lost.
 */
import type { ErrorName } from '../protocol/errors.ts'

/** The result of an append: the batch's offsets, or the reason why it was rejected. */
export type CoordinatorAppend =
  | { readonly kind: 'appended'; readonly baseOffset: number; readonly endOffset: number }
  | { readonly kind: 'rejected'; readonly error: ErrorName; readonly message: string }

/** Ends a producer's transaction in one partition. */
export interface TransactionMarker {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly isCommit: boolean
  readonly transactionVersion: number
}

/** Whole batches, in order. */
export interface CoordinatorSlice {
  /**
   * The bytes of the batches, split at arbitrary positions. They are shared with the log, so the caller must
   * neither change nor keep them.
   */
  readonly chunks: readonly Uint8Array[]
  /**
   * The offset after the last batch, where the next read starts. It is the requested offset if there is no
   * batch.
   */
  readonly endOffset: number
}

export interface CoordinatorLog {
  /** Index of the partition. */
  readonly index: number
  readonly leaderEpoch: number
  /** Whether this broker still leads the partition in `leaderEpoch`, as far as it knows. Once false, it stays false. */
  readonly isLed: boolean
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** The offset after the last committed record. Once `isLed` is false, it no longer shows whether this epoch's appends were committed. */
  readonly highWatermark: number
  /** Largest batch that the topic takes, in bytes. */
  readonly batchBytesMax: number

  /**
   * The newest leadership check that has succeeded, by the number that `checkLeadership` returned. Success means that no later
   * leader had committed anything when the check started.
   */
  readonly confirmedCheck: number
  /** Whether a leadership check can succeed although the ISR is smaller than min.insync.replicas. Default: no. */
  readonly canConfirm?: boolean
  /**
   * Set while too few replicas are in sync to commit the newest records. The records below this offset are safe, and no later
   * record was acknowledged.
   */
  readonly stalledEndOffset?: number | null

  /** Starts a leadership check, which appends nothing, and returns its number: above 0, and rising. */
  checkLeadership(): number
  /** Why an append would be refused now, or null. */
  findAppendFault(): ErrorName | null
  /** Appends one batch synchronously. The log takes ownership of the bytes. */
  append(batch: Uint8Array): CoordinatorAppend
  appendMarker(marker: TransactionMarker): CoordinatorAppend
  /**
   * Reads up to the end of the log, including uncommitted records. Returns at least one batch if there is one, however large.
   *
   * @throws {Error} when the log cannot be read, or no longer begins at or before `startOffset`.
   */
  read(startOffset: number, bytesMax: number): CoordinatorSlice | Promise<CoordinatorSlice>
  /**
   * Calls `watcher` when the high watermark or `confirmedCheck` moves, leadership changes, or appended records are lost. Only one
   * watcher can be registered at a time.
   */
  watch(watcher: () => void): void
  unwatch(): void
}
