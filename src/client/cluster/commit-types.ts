/** The arguments of an offset commit, which group consumers and transactions share. */
import type { TopicPartition } from './topic-info.ts'

/** An offset to commit: that of the next record to read. */
export interface OffsetToCommit extends TopicPartition {
  readonly offset: number
  /** Text that the application stores with the offset. Brokers accept 4,096 bytes by default. */
  readonly metadata?: string | undefined
}

/** A snapshot of a group member's identity, for `Transaction.sendOffsets`. */
export interface GroupMetadata {
  readonly group: string
  readonly memberId: string
  readonly memberEpoch: number
  readonly instanceId: string | null
}
