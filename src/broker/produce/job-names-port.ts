/** The interface that `AppendChecks` calls for a topic that lists queues in `retention.share.groups`. */
import type { NamedRecord } from '../../records/job-names.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ConditionFailure } from './conditional-append.ts'
import type { AppendNote } from './deduplication-port.ts'

export interface JobNamesPort {
  /** Waits briefly until the names of the partition's unfinished jobs are loaded. @returns Null if there is nothing to wait for. */
  prepare(partition: Partition, records: readonly NamedRecord[]): Promise<void> | null
  /**
   * Checks the records' job names for conflicts. Call it just before the append, in the same event-loop turn.
   *
   * @param onePriorityQueue - The queue that the producer assumes to have one priority, or ''.
   */
  findFailure(
    partition: Partition,
    records: readonly NamedRecord[],
    onePriorityQueue: string,
  ): ConditionFailure | null
  /** Notes the queues whose memory for names is nearly full on this broker. */
  describe(nodeId: number): AppendNote[]
  /** Records an appended batch. Call it for every batch, with or without names, in the same event-loop turn as the append. */
  appended(
    partition: Partition,
    records: readonly NamedRecord[],
    baseOffset: number,
    timestampOf: (record: NamedRecord) => number,
  ): void
}
