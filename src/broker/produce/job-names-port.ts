/** What `AppendChecks` calls for a topic that lists queues in `retention.share.groups`. */
import type { NamedRecord } from '../../records/job-names.ts'
import type { Partition } from '../../replication/partition.ts'
import type { ConditionFailure } from './conditional-append.ts'

export interface JobNamesPort {
  /** Waits briefly for the names of the partition's unfinished jobs. @returns Null if there is nothing to wait for. */
  prepare(partition: Partition, records: readonly NamedRecord[]): Promise<void> | null
  /** Call in the turn of the append, before it. */
  findFailure(partition: Partition, records: readonly NamedRecord[]): ConditionFailure | null
  /** Call in the turn of the append of each batch, with or without names. */
  appended(
    partition: Partition,
    records: readonly NamedRecord[],
    baseOffset: number,
    timestampOf: (record: NamedRecord) => number,
  ): void
}
