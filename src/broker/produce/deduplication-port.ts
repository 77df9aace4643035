/** What `AppendChecks` calls for a topic with `deduplication.window.ms`. */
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
  /** The producer knows that equal IDs must reach the same partition. */
  readonly isPlacedById: boolean
}

export interface DeduplicationPort {
  /** Waits briefly for a new leader to read the IDs in its log, and for those that the batch may repeat. @returns Null if there is nothing to wait for. */
  prepare(partition: Partition, ids?: BatchIds): Promise<void> | null
  /** Call in the turn of the append, before it. */
  findFailure(partition: Partition, batch: IdentifiedBatch): ConditionFailure | null
  /** Call in the turn of the append of each batch, with or without IDs. */
  appended(partition: Partition, ids: BatchIds | undefined, baseOffset: number, timestamp: number): void
  /** The topics whose memory for IDs is full or nearly so. */
  describe(nodeId: number): AppendNote[]
}
