/** Types of the admin calls that inspect and abort transactions. */
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { ListingOptions } from './admin-types.ts'

/** Options of `listTransactions`. */
export interface ListTransactionsOptions extends ListingOptions {
  /** Only these states, such as `Ongoing`. Default: all. */
  readonly states?: readonly string[] | undefined
  /** Only these producer IDs. Default: all. */
  readonly producerIds?: readonly number[] | undefined
}

/** A transactional ID with the state of its latest transaction. */
export interface TransactionListing {
  readonly transactionalId: string
  readonly producerId: number
  /** `Empty`, `Ongoing`, `PrepareCommit`, `PrepareAbort`, `CompleteCommit`, `CompleteAbort` or `PrepareEpochFence`. */
  readonly state: string
}

/** A transactional ID as its coordinator describes it. */
export interface TransactionDescription extends TransactionListing {
  /** The coordinator's broker ID. */
  readonly coordinator: number
  readonly producerEpoch: number
  readonly timeoutMs: number
  /** When the latest transaction began, in ms since the Unix epoch; null if none has. */
  readonly startTimestamp: number | null
  /** The partitions that have no commit or abort marker yet. */
  readonly partitions: readonly TopicPartition[]
}

/** An idempotent or transactional producer as one partition's leader describes it. */
export interface ProducerDescription extends TopicPartition {
  readonly producerId: number
  readonly producerEpoch: number
  /** The coordinator epoch of the producer's last marker; null if there is none. */
  readonly coordinatorEpoch: number | null
  readonly lastSequence: number | null
  /** The timestamp of its last batch, in ms since the Unix epoch. */
  readonly lastTimestamp: number | null
  /** The first offset of its open transaction; null if there is none. */
  readonly transactionStartOffset: number | null
}
