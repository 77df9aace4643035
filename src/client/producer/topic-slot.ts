/**
 * A producer's state for one topic: the queues of its partitions, and the records that are waiting to enter them.
 *
 * Invariant: a partition's queue is kept, with its batches and sequence numbers, while the topic exists or any record
 * waits for it.
 */
import { PartitionQueue } from './partition-queue.ts'
import { WaitingLine } from './pending-records.ts'

export class TopicSlot<K, V> {
  readonly name: string
  /** The queue of each partition. Empty until the topic is known. */
  readonly queues: PartitionQueue[] = []
  /**
   * The topic's partition count; 0 while the topic is missing. It is less than the number of queues if the topic was
   * recreated with fewer partitions.
   */
  partitionCount = 0
  /** The partition for records without a key, for one batch at a time; -1 if a new one must be chosen. */
  stickyPartition = -1
  /** The sends that are waiting for metadata or buffer space. */
  readonly line = new WaitingLine<K, V>()
  isLookingUp = false
  /** A lookup is finding out whether the batches beyond `partitionCount` can ever be sent. @internal */
  isCheckingCount = false
  /**
   * Sends whose waiting deadline is at most this value were queued before the last metadata refresh that confirmed a missing
   * partition. They need no further refresh.
   */
  verifiedDeadlineMs = -Infinity

  constructor(name: string) {
    this.name = name
  }

  /** Whether the topic has no waiting record, no batch without an outcome, and no lookup in progress. */
  get isIdle(): boolean {
    const isSettled = (queue: PartitionQueue): boolean => queue.isIdle && queue.inFlightCount === 0
    return this.line.count === 0 && !this.isLookingUp && this.queues.every(isSettled)
  }

  /** The records that are neither acknowledged nor failed. */
  countRecords(): number {
    let count = this.line.countRecords()
    for (const queue of this.queues) for (const batch of queue.batches()) count += batch.recordCount
    return count
  }

  /** The queues with batches for partitions that the topic has lost, because it was recreated with fewer. @internal */
  get orphanedQueues(): PartitionQueue[] {
    return this.partitionCount === 0
      ? []
      : this.queues.slice(this.partitionCount).filter(({ isIdle }) => !isIdle)
  }

  /** Whether a record names a partition beyond the cached count. */
  lacks(partition: number | undefined): partition is number {
    return partition !== undefined && partition >= this.partitionCount
  }

  /** Updates the topic's partition count, and creates the missing queues. */
  learn(partitionCount: number): void {
    for (let partition = this.queues.length; partition < partitionCount; partition++)
      this.queues.push(new PartitionQueue(this.name, partition))
    this.partitionCount = partitionCount
    if (this.stickyPartition >= this.partitionCount) this.stickyPartition = -1
  }
}
