/**
 * Trims one log (DeleteRecords, KIP-107): advances its start offset, and frees the segments below it. Control plane.
 *
 *   save the start offset ─► roll, if no record is left ─► snapshot the producers ─► delete the segments
 *
 * The roll of a small segment may be put off (space/small-rolls.ts).
 *
 * Invariants:
 * - A segment is deleted only after a snapshot has the producer state of its batches (docs/development/faults.md TX-5).
 * - If a crash or a full disk interrupts the steps, `isUnfinished` is true and `finish` resumes them.
 */
import { isResourceExhausted } from '../fs/atomic-file.ts'
import type { LogCore } from '../log-core.ts'
import { createSegmentFile } from '../segment/log-files.ts'
import {
  advanceLogStart,
  closeSegmentsBefore,
  deleteSegmentsBelowStart,
  rollSegment,
} from './segment-deletion.ts'

/**
 * A DeleteRecords request waits for the active segment to roll only if the segment has at least this size. Kafka Streams trims
 * every partition to its end twice a minute.
 */
const AWAITED_BYTES_MIN = 2 ** 20

/** The effect that deleting the records before an offset (DeleteRecords) would have on one replica's segment files. */
export interface TrimEffect {
  /** The size of the segments that end at or below the offset. */
  readonly freedBytes: number
  /** The size of the oldest segment that stays, or 0. */
  readonly keptBytes: number
  /** The offset range of the oldest remaining segment. Deleting the records before `keptEndOffset` would free that segment too. */
  readonly keptStartOffset: number
  readonly keptEndOffset: number
}

export class LogTrim {
  readonly #core: LogCore
  /**
   * Segments below this offset may be deleted: it has been saved as the log start, or the disk was too full to save it. The
   * in-memory log start may be higher.
   */
  #deletableOffset = 0
  #isStartUnsaved = false
  /** The queued deletion that has not started yet. Concurrent calls share it, so that clients cannot fill the maintenance queue. */
  #waiting: { done: Promise<void> } | null = null
  #last: Promise<void> = Promise.resolve()
  #lastSave: Promise<void> = Promise.resolve()

  constructor(core: LogCore) {
    this.#core = core
  }

  get isUnfinished(): boolean {
    const core = this.#core
    if (!core.isOpen()) return false
    const hasDeadSegment = (core.segments.all[1]?.baseOffset ?? Infinity) <= core.offsets.start
    return this.#isStartUnsaved || hasDeadSegment || this.#needsRoll()
  }

  /** See `PartitionLog.deleteRecordsBefore`. */
  deleteBefore(offset: number): Promise<void> {
    advanceLogStart(this.#core, offset)
    // Finish even if the start offset did not move: an earlier call may still be saving it, or may have failed on a full disk.
    return this.finish()
  }

  /** As `deleteBefore`. If the log is one small segment, it resolves once the start offset is saved, and the space is freed afterwards. */
  deleteForClient(offset: number): Promise<void> {
    const done = this.deleteBefore(offset)
    const { all, active } = this.#core.segments
    if (all.length > 1 || active.sizeBytes >= AWAITED_BYTES_MIN) return done
    // The error can be ignored: a device failure takes the log offline, and any other failure leaves `isUnfinished` true for a retry.
    done.catch(() => undefined)
    return this.#lastSave.catch(() => done)
  }

  /** Saves the log start offset, and deletes the segments below it. */
  finish(): Promise<void> {
    return (this.#last = this.#finish())
  }

  /** Resolves when the latest deletion of records has ended. Never rejects: errors go to the caller that requested the deletion. */
  settled(): Promise<void> {
    return this.#last.catch(() => undefined)
  }

  effectOf(offset: number): TrimEffect {
    const { segments, offsets } = this.#core
    let freedBytes = 0
    for (const [index, { baseOffset, sizeBytes }] of segments.all.entries()) {
      const endOffset = segments.all[index + 1]?.baseOffset ?? offsets.end
      if (endOffset > offset)
        return { freedBytes, keptBytes: sizeBytes, keptStartOffset: baseOffset, keptEndOffset: endOffset }
      freedBytes += sizeBytes
    }
    return { freedBytes, keptBytes: 0, keptStartOffset: offsets.end, keptEndOffset: offsets.end }
  }

  async #finish(): Promise<void> {
    const { checkpoints, offsets } = this.#core
    const startOffset = offsets.start
    let isSaved = true
    try {
      await (this.#lastSave = checkpoints.saveLogStart())
    } catch (error) {
      // Continue even if the disk is too full to save the start offset, because deleting the segments frees space.
      if (!isResourceExhausted(error)) throw error
      isSaved = false
      this.#core.space?.diskWasFull()
    }
    this.#isStartUnsaved = !isSaved
    this.#deletableOffset = startOffset
    await this.#queueDeletion()
    if (isSaved) return
    await checkpoints.saveLogStart()
    this.#isStartUnsaved = false
  }

  #queueDeletion(): Promise<void> {
    if (this.#waiting !== null) return this.#waiting.done
    // Set the field before queuing: an idle queue starts the task synchronously, and the task clears the field.
    const deletion = (this.#waiting = { done: Promise.resolve() })
    return (deletion.done = this.#deleteSegments())
  }

  /**
   * Rolls and deletes in two separate maintenance tasks, so that the producer snapshot queued by the roll is written in between.
   * Without that snapshot, the deletion would have to replay the segment.
   */
  async #deleteSegments(): Promise<void> {
    const core = this.#core
    await core.maintain('Cannot roll a segment of', () => {
      this.#waiting = null
      return this.#closeTrimmedSegments()
    })
    await core.maintain('Cannot delete records of', () =>
      deleteSegmentsBelowStart(core, this.#deletableOffset),
    )
  }

  async #closeTrimmedSegments(): Promise<void> {
    const core = this.#core
    // Roll the active segment if needed. If a batch arrives meanwhile, its append does the roll instead: see
    // `LogCore.isActiveSegmentTrimmed`.
    if (this.#needsRoll() && (await rollSegment(core, core.offsets.start))) return
    const kept = core.segments.all.findLast(({ baseOffset }) => baseOffset <= core.offsets.start)
    if (!core.isOpen() || kept === undefined || kept === core.segments.first) return
    await core.writer.drain()
    await core.writer.syncJournaled()
    if (!core.isOpen()) return
    // Create the remaining segment's file, which an earlier roll may have lacked space for. A directory without segments would
    // look damaged.
    if (kept.writtenBytes === 0) await createSegmentFile(core.ports, kept)
    await closeSegmentsBefore(core, kept)
  }

  #needsRoll(): boolean {
    const core = this.#core
    return core.isOpen() && core.offsets.start === core.offsets.end && core.isActiveSegmentTrimmed()
  }
}
