/**
 * Decides which offset of a partition may be committed: its processed offset. Every way to consume reports here, and no other
 * module changes that offset.
 *
 * Invariants:
 * - The processed offset never passes an unfinished record. Only a seek, an offset reset, or an explicit commit of that record moves it
 *   past one.
 * - While no record is unfinished, it passes the offsets that have no record for the application: transaction markers, aborted
 *   records, and records that were skipped because they failed to deserialize.
 */
import type { Origin } from '../../consumer/assigned-partition.ts'
import type { Consumer } from '../../consumer/consumer.ts'
import { decodeFinished, encodeFinished, type FinishedRecords } from '../../finished-records.ts'
import type { OwnedOffset } from './offsets.ts'
import type { TopicPartitionState } from './progress.ts'

/** Stands for a committed list of finished records that no longer applies. */
export const OBSOLETE = 'obsolete'

/** The consumer that reads the member's partitions. */
export type Reader = Pick<Consumer<unknown, unknown>, 'originOf' | 'skipEmpty'>

/** Returns the known processed offsets of these partitions. Commit only those for which `isUncommitted` holds. */
export function offsetsToCommit(partitions: readonly TopicPartitionState[], reader: Reader): OwnedOffset[] {
  return partitions.flatMap((owned) => {
    if (!owned.isRevoking) followReader(owned, reader)
    return owned.processedOffset === null
      ? []
      : [withFinished(owned, owned.processedOffset, findFinished(owned))]
  })
}

/** Returns what the application's accepted commits allow beyond what has been committed for them. */
export function requestsToComplete(
  partitions: readonly TopicPartitionState[],
  reader: Reader,
): OwnedOffset[] {
  return partitions.flatMap((owned) => {
    if (owned.request?.isAccepted !== true) return []
    if (!owned.isRevoking) followReader(owned, reader)
    const one = requestedOffset(owned)
    const isAhead =
      one !== null &&
      (one.offset > owned.committed! || (one.offset === owned.committed && one.finished !== ''))
    return isAhead ? [one] : []
  })
}

/**
 * Notes an explicit commit, and returns the offset to send for it. Later automatic commits do not go below that offset.
 *
 * @param mayPass - False where records finish out of order. The offset then waits for unfinished records.
 */
export function noteRequest(
  { owned, offset, metadata }: OwnedOffset,
  reader: Reader,
  mayPass: boolean,
): OwnedOffset {
  if (!owned.isRevoking) followReader(owned, reader)
  const isWaiting = (owned.request?.offset ?? -1) > (owned.processedOffset ?? Infinity)
  let nextOffset = owned.window?.noteCommit(offset) ?? offset
  if (!owned.isRevoking) nextOffset = reader.skipEmpty(owned, nextOffset)
  if (mayPass || owned.processedOffset === null) {
    owned.manualCommitOffset = Math.max(owned.manualCommitOffset, nextOffset)
    owned.processedOffset = Math.max(owned.processedOffset ?? 0, nextOffset)
  } else if (!owned.isRevoking) followReader(owned, reader)
  owned.request = {
    offset: Math.max(nextOffset, isWaiting ? owned.request!.offset : 0),
    metadata,
    isAccepted: false,
  }
  return requestedOffset(owned)!
}

/** A request covers the finished records below its offset, and those that the group's commit lists already. */
function requestedOffset(owned: TopicPartitionState): OwnedOffset | null {
  const { request, processedOffset, committed } = owned
  if (request === null || processedOffset === null) return null
  const live = findFinished(owned)
  const listed =
    live !== null && request.offset >= (committed ?? Infinity)
      ? decodeFinished(owned, committed!, owned.committedFinished)
      : null
  const endOffset = Math.max(request.offset, listed?.endOffset ?? 0)
  const uncovered = [...(listed?.unfinished ?? [])].filter((offset) => offset >= request.offset)
  const offset = Math.min(processedOffset, uncovered[0] ?? endOffset)
  const { metadata } = request
  const covered =
    live === null || typeof metadata === 'string'
      ? null
      : {
          endOffset: Math.min(live.endOffset, endOffset),
          unfinished: new Set([...live.unfinished, ...uncovered].sort((a, b) => a - b)),
          epochs: live.epochs,
        }
  return { ...withFinished(owned, offset, covered), metadata, request }
}

function findFinished({ window, finished }: TopicPartitionState): FinishedRecords | null {
  return window === null ? finished : window.findFinished()
}

function withFinished(
  owned: TopicPartitionState,
  offset: number,
  finished: FinishedRecords | null,
): OwnedOffset {
  const { topic, partition } = owned
  const text = encodeFinished(owned, offset, finished)
  owned.mayBeListed ||= text !== ''
  return { topic, partition, offset, owned, finished: text }
}

/** Drops what had finished, because the position has moved or the log has changed. The next commit replaces the stored list. */
export function forgetFinished(owned: TopicPartitionState): void {
  owned.finished = owned.request = null
  if (owned.committedFinished !== '') owned.committedFinished = OBSOLETE
}

/**
 * Whether an offset may differ from its partition's committed offset. Test this when the earlier commits have ended: after
 * a backward seek, one of them can move the group away from an offset that is committed now.
 */
export function isUncommitted({ offset, owned, finished = '' }: OwnedOffset): boolean {
  return offset !== owned.committed || finished !== owned.committedFinished || owned.hasUnconfirmedCommit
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
  if (owned.request !== null) owned.request.offset = reader.skipEmpty(owned, owned.request.offset)
}

/** Notes that the record at `offset` is unfinished. Hot path. */
export function noteTaken(owned: TopicPartitionState, offset: number): void {
  owned.processedOffset ??= offset
}

/** Notes that all records below `nextOffset` have finished. Hot path. */
export function noteFinished(owned: TopicPartitionState, nextOffset: number): void {
  owned.processedOffset = Math.max(nextOffset, owned.manualCommitOffset)
}

/**
 * Counts the record that has ended a run as finished, if older records are unfinished. A seek past it would skip those too.
 * Returns false if there are none.
 */
export function passFailed(owned: TopicPartitionState, offset: number): boolean {
  const { finished, processedOffset, window } = owned
  if (window !== null || finished === null || offset >= finished.endOffset) return false
  if (processedOffset === null || processedOffset >= offset) return false
  owned.finished = {
    ...finished,
    unfinished: new Set([...finished.unfinished].filter((one) => one !== offset)),
  }
  return true
}

/** Applies a seek by the application. @param offset - The target; null if it has not been resolved to an offset yet. */
export function noteSeek(owned: TopicPartitionState, offset: number | null): void {
  if (offset === null || offset < (owned.processedOffset ?? Infinity)) owned.rewindCount++
  owned.manualCommitOffset = 0
  forgetFinished(owned)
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
