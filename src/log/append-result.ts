/** The result of a leader's append. */
import type { SequenceError } from './state/producer-state.ts'

export type AppendResult =
  | ({ readonly kind: 'appended' } & AppendedOffsets)
  /** A retry of an earlier batch, with the offsets of the original. */
  | ({ readonly kind: 'duplicate' } & AppendedOffsets)
  | { readonly kind: 'rejected'; readonly error: AppendError; readonly message: string }

export interface AppendedOffsets {
  readonly baseOffset: number
  readonly lastOffset: number
  /** The log append time in ms since the epoch; -1 if the producer's timestamps are kept. */
  readonly appendTimeMs: number
}

/** Why an append was rejected, as the name of a Kafka error code. */
export type AppendError = SequenceError | 'KAFKA_STORAGE_ERROR' | 'NOT_LEADER_OR_FOLLOWER'
