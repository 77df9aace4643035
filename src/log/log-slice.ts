/** The result of a read: whole batches, as they are stored. */
import type { AbortedTransaction } from './transactions/aborted-transactions.ts'

export interface LogSlice {
  /** The batches in order. Each chunk holds whole batches, and is shared with the log: do not modify it. */
  readonly chunks: readonly Uint8Array[]
  readonly bytes: number
  /** The base offset of the first batch, which may be below the requested offset. In an empty slice, the requested offset. */
  readonly startOffset: number
  /** The offset after the last batch, where the next read starts. */
  readonly endOffset: number
  /** Set by `readStable` only. */
  readonly abortedTransactions?: readonly AbortedTransaction[]
}

export function emptySlice(offset: number): LogSlice {
  return { chunks: [], bytes: 0, startOffset: offset, endOffset: offset }
}
