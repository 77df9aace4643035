/**
 * Decides which offset of a partition may be committed: its processed offset. Every way to consume reports here, and no other
 * module changes that offset.
 *
 * Invariants:
 * - The processed offset never passes an unfinished record. Only an explicit commit, a seek or an offset reset moves it past one.
 * - While no record is unfinished, it passes the offsets that have no record for the application: transaction markers, aborted
 *   records, and records that were skipped because they failed to deserialize.
 */
import type { Origin } from '../../consumer/assigned-partition.ts'
import type { Consumer } from '../../consumer/consumer.ts'
import type { OwnedOffset } from './offsets.ts'
import type { TopicPartitionState } from './progress.ts'

/** The consumer that reads the member's partitions. */
export type Reader = Pick<Consumer<unknown, unknown>, 'originOf' | 'skipEmpty'>

/** Returns the known processed offsets of these partitions. Commit only those for which `isUncommitted` holds. */
export function offsetsToCommit(partitions: readonly TopicPartitionState[], reader: Reader): OwnedOffset[] {
  return partitions.flatMap((owned) => {
    if (!owned.isRevoking) followReader(owned, reader)
    const { topic, partition, processedOffset } = owned
    return processedOffset === null ? [] : [{ topic, partition, offset: processedOffset, owned }]
  })
}

/**
 * Whether an offset may differ from its partition's committed offset. Test this when the earlier commits have ended: after
 * a backward seek, one of them can move the group away from an offset that is committed now.
 */
export function isUncommitted({ offset, owned }: OwnedOffset): boolean {
  return offset !== owned.committed || owned.hasUnconfirmedCommit
}

/**
 * Moves the processed offset to where reading started, and past offsets without a record. The reader's position is no substitute,
 * because it may be past a record that the application has not received yet.
 *
 * If the start were not committed, the partition's next owner would apply `from: 'end'` again, and skip the records in between. If
 * a final marker were not passed, retention could move the log's start past the group's offset.
 */
export function followReader(owned: TopicPartitionState, reader: Reader): void {
  noteOrigin(owned, reader.originOf(owned))
  if (owned.processedOffset !== null && owned.inFlightId === 0)
    owned.processedOffset = reader.skipEmpty(owned, owned.processedOffset)
}

/** Notes that the record at `offset` is unfinished. Hot path. */
export function noteTaken(owned: TopicPartitionState, offset: number): void {
  owned.processedOffset ??= offset
}

/** Notes that all records below `nextOffset` have finished. Hot path. */
export function noteFinished(owned: TopicPartitionState, nextOffset: number): void {
  owned.processedOffset = Math.max(nextOffset, owned.manualCommitOffset)
}

/** Applies a seek by the application. @param offset - The target; null if it has not been resolved to an offset yet. */
export function noteSeek(owned: TopicPartitionState, offset: number | null): void {
  if (offset === null || offset < (owned.processedOffset ?? Infinity)) owned.rewindCount++
  owned.manualCommitOffset = 0
  owned.processedOffset = offset
}

/**
 * Raises the processed offset to `origin`: the offset at which reading started, or the target of the last seek. After an automatic
 * offset reset, the new offset applies even if it is lower, because the old offset is no longer valid.
 *
 * @param origin - Null while it is unknown.
 */
export function noteOrigin(owned: TopicPartitionState, origin: Origin | null): void {
  if (origin === null || origin === owned.origin) return
  owned.origin = origin
  if (origin.isReset) {
    owned.staleInFlightId = owned.inFlightId
    noteSeek(owned, origin.offset)
  } else owned.processedOffset = Math.max(owned.processedOffset ?? origin.offset, origin.offset)
}

/** Notes offsets that the application commits explicitly, so that later automatic commits do not go below them. */
export function noteManualCommit(offsets: readonly OwnedOffset[]): void {
  for (const { owned, offset } of offsets) {
    owned.manualCommitOffset = Math.max(owned.manualCommitOffset, offset)
    owned.processedOffset = Math.max(owned.processedOffset ?? 0, offset)
  }
}
