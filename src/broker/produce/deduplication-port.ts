/** The interface that `AppendChecks` calls for a topic with `deduplication.window.ms`. */
import type { ResponseOf } from '../../protocol/apis.ts'
import type { BatchHeader } from '../../records/batch-header.ts'
import type { BatchIds } from '../../records/record-ids.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ConditionFailure } from './conditional-append.ts'

export type AppendNote = ResponseOf<'DescribeLogDirs'>['appendNotes'][number]

export interface IdentifiedBatch {
  readonly header: BatchHeader
  readonly ids: BatchIds
  readonly acks: number
  /** True if the producer knows that records with equal IDs must be sent to the same partition. */
  readonly isPlacedById: boolean
}

export interface DeduplicationPort {
  /**
   * Waits briefly until a new leader has read the record IDs in its log, and until the IDs that this batch may repeat are loaded.
   * @returns Null if there is nothing to wait for.
   */
  prepare(partition: Partition, ids?: BatchIds): Promise<void> | null
  /** Checks the batch for duplicate IDs. Call it just before the append, in the same event-loop turn. */
  findFailure(partition: Partition, batch: IdentifiedBatch): ConditionFailure | null
  /** Records an appended batch. Call it for every batch, with or without IDs, in the same event-loop turn as the append. */
  appended(partition: Partition, ids: BatchIds | undefined, baseOffset: number, timestamp: number): void
  /** Returns health notes for the topics whose memory for IDs is full or nearly full. */
  describe(nodeId: number): AppendNote[]
}
