/** Gives tiered storage the information about a log that it needs in addition to the batches. */
import type { LogCore } from './log-core.ts'
import { segmentIndexOf } from './recovery/log-replay.ts'
import { encodeProducerSnapshot } from './state/producer-snapshot.ts'
import type { Understated } from './segment/timestamp-audit.ts'

export class LogExport {
  readonly #core: LogCore
  #copiedEndOffset = 0
  #isCopyConfirmed = false

  constructor(core: LogCore) {
    this.#core = core
  }

  /**
   * The offset up to which the log's copy in the tiered storage bucket is committed. If `keepsUncopied` is set, retention deletes
   * nothing from this offset on.
   */
  set copiedEndOffset(offset: number) {
    this.#copiedEndOffset = offset
    this.#core.copiedEndOffset = this.#isCopyConfirmed ? offset : 0
  }

  /**
   * Records whether the bucket is confirmed to hold this cluster's copy. Until then retention ignores the copy, because a cloned
   * or outdated disk may refer to deleted objects. @internal
   */
  confirmCopy(isConfirmed: boolean): void {
    this.#isCopyConfirmed = isConfirmed
    this.copiedEndOffset = this.#copiedEndOffset
  }

  /** The end of the segment that holds `offset`; Infinity for the active one. */
  segmentEndAt(offset: number): number {
    const segments = this.#core.segments.all
    return segments[segmentIndexOf(segments, offset) + 1]?.baseOffset ?? Infinity
  }

  /** The size of the log from `offset` on. Within a segment it is estimated from the offsets. */
  bytesFrom(offset: number): number {
    const segments = this.#core.segments.all
    const index = segmentIndexOf(segments, offset)
    const { baseOffset, sizeBytes } = segments[index]!
    const endOffset = segments[index + 1]?.baseOffset ?? this.#core.offsets.end
    const share = Math.min(1, Math.max(0, endOffset - offset) / Math.max(1, endOffset - baseOffset))
    return segments
      .slice(index + 1)
      .reduce((sum, next) => sum + next.sizeBytes, Math.round(sizeBytes * share))
  }

  /**
   * The batches, in the segment that holds `offset`, whose header `maxTimestamp` is lower than their largest record timestamp.
   * @throws {LogError | FileError}
   */
  async understatedAt(offset: number): Promise<readonly Understated[]> {
    const { segments, timestamps } = this.#core
    if (offset >= timestamps.trustedFromOffset) return []
    return segments.all[segmentIndexOf(segments.all, offset)]!.audit.spansBelow(timestamps.trustedFromOffset)
  }

  /** The producer state at the log start offset, for a replica that starts there. @throws {LogError | FileError} */
  producerStateAtStart(): Promise<{ readonly offset: number; readonly snapshot: Uint8Array }> {
    const core = this.#core
    return core.maintain('Cannot read the producer state of', async () => {
      core.assertUsable()
      const offset = core.offsets.start
      const { topicId, partition } = core.ports
      const producers = await core.replayProducers(offset)
      return { offset, snapshot: encodeProducerSnapshot(producers, { topicId, partition, offset }) }
    })
  }
}
