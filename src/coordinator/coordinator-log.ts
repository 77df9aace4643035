/**
 * The port to the log of one shard: a partition of an internal topic, as its leader has it in one leader epoch. The broker
 * implements it over its replicas; tests over an array.
 *
 * The holder of this port is the only writer of the partition in that epoch, because clients may not append
 * to it (docs/development/faults.md X4). So the log always ends where the last append left it, unless
 * appended records were lost.
 */
import type { ErrorName } from '../protocol/errors.ts'

/** What became of a batch: its offsets, or why it is not in the log. */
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
  /** Whether this broker leads the partition in that very epoch, as far as it knows. Once false it stays so. */
  readonly isLed: boolean
  readonly logStartOffset: number
  readonly logEndOffset: number
  /** Offset after the last committed record. Says nothing about this epoch once `isLed` is false. */
  readonly highWatermark: number
  /** Largest batch that the topic takes, in bytes. */
  readonly batchBytesMax: number

  /** The newest leadership check that is confirmed: no later leader had committed anything when it started. */
  readonly confirmedCheck: number
  /** Whether a check can succeed although the log is below min.insync.replicas. Default: no. */
  readonly canConfirm?: boolean
  /** Set while too few replicas are in sync to commit the last records: those below it are safe, and no later one was acknowledged. */
  readonly stalledEndOffset?: number | null

  /** Starts a leadership check, which appends nothing, and returns its number: above 0, and rising. */
  checkLeadership(): number
  /** Why an append would be refused now, or null. */
  findAppendFault(): ErrorName | null
  /** Appends one batch in this turn; the bytes are handed over. */
  append(batch: Uint8Array): CoordinatorAppend
  appendMarker(marker: TransactionMarker): CoordinatorAppend
  /**
   * Reads up to the end of the log, what is not committed included. At least one batch, however large, if there is one.
   *
   * @throws {Error} when the log cannot be read, or no longer begins at or before `startOffset`.
   */
  read(startOffset: number, bytesMax: number): CoordinatorSlice | Promise<CoordinatorSlice>
  /** Calls `watcher` when the high watermark or `confirmedCheck` moved, leadership changed, or something appended was lost. One at a time. */
  watch(watcher: () => void): void
  unwatch(): void
}
