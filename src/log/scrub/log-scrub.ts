/**
 * The operations of the scrub (the background check for corruption) on one log: verify a segment, repair it, and serve batches to
 * a replica that is repairing its own.
 * `services/scrub/` schedules them. Control plane.
 *
 * Invariant (docs/development/faults.md D11): finding corruption here does not set `PartitionLog.damage`. Setting it would cause
 * the whole replica to be refetched, although this replica may hold the only valid copy of other batches.
 */
import type { LogCompaction } from '../cleanup/compaction.ts'
import type { LogCore } from '../log-core.ts'
import { corruptAt, type LogError } from '../log-error.ts'
import { segmentIndexOf } from '../recovery/log-replay.ts'
import type { Segment } from '../segment/segment.ts'
import { SCRUB_READ_BYTES, ScrubInterrupted, SegmentCursor, type Throttle } from './segment-cursor.ts'
import { type RepairResult, type RepairSource, SegmentRepair } from './segment-repair.ts'

/** The first invalid batch of a segment. */
export interface SegmentFault {
  readonly segment: Segment
  readonly position: number
  /** The base offset that the batch should have. */
  readonly offset: number
  readonly error: LogError
}

export interface ValidBatches {
  readonly batches: readonly Uint8Array[]
  readonly endOffset: number
}

/** The parts of the log, other than its segments, that the scrub (the background check for corruption) uses. */
export interface ScrubHost {
  readonly compaction: LogCompaction
  markDamaged(error: LogError): void
  clearDamage(): void
}

export class LogScrub {
  readonly #core: LogCore
  readonly #host: ScrubHost
  /** The fault that the most recent verification found in each segment. */
  readonly #faults = new WeakMap<Segment, SegmentFault>()

  constructor(core: LogCore, host: ScrubHost) {
    this.#core = core
    this.#host = host
  }

  /** The segments that hold readable offsets, oldest first. */
  get segments(): readonly Segment[] {
    const { all } = this.#core.segments
    return all.slice(segmentIndexOf(all, this.#core.offsets.start))
  }

  /** Corruption that was found, and neither repaired nor deleted since. */
  get faults(): readonly SegmentFault[] {
    return this.segments.flatMap((segment) => this.#faults.get(segment) ?? [])
  }

  /** Checks the CRC, base offset and leader epoch of every written batch from the log start offset. @throws {ScrubInterrupted} */
  async verify(segment: Segment, throttle: Throttle): Promise<SegmentFault | null> {
    const cursor = new SegmentCursor(this.#core, segment, throttle)
    await cursor.seek(this.#core.offsets.start)
    while (!cursor.isAtEnd) {
      const batch = await cursor.batch()
      if (typeof batch === 'string') {
        cursor.check()
        const { position, offset } = cursor
        const fault = { segment, position, offset, error: corruptAt(segment.path, position, batch) }
        this.#faults.set(segment, fault)
        return fault
      }
      cursor.advance(batch)
    }
    this.#faults.delete(segment)
    return null
  }

  /** @throws As `SegmentRepair.run`; `ScrubInterrupted` also while the log is being compacted. */
  async repair(
    fault: SegmentFault,
    sources: readonly RepairSource[],
    throttle: Throttle,
  ): Promise<RepairResult> {
    const { compaction } = this.#host
    const mayBeCompacted = compaction.mayHaveJudged
    const result = await compaction.exclusively((signal) =>
      new SegmentRepair(this.#core, fault.segment, { sources, throttle, mayBeCompacted, signal }).run(fault),
    )
    if (result === null) throw new ScrubInterrupted()
    return result
  }

  /** Valid batches from the one that holds `offset`; none if that one is damaged or not stored here. @throws {ScrubInterrupted} */
  async read(offset: number): Promise<ValidBatches> {
    const { all, first } = this.#core.segments
    const batches: Uint8Array[] = []
    if (offset < first.baseOffset) return { batches, endOffset: offset }
    const cursor = new SegmentCursor(this.#core, all[segmentIndexOf(all, offset)]!, () => Promise.resolve())
    await cursor.seek(offset)
    const endPosition = cursor.position + SCRUB_READ_BYTES
    while (!cursor.isAtEnd && cursor.position < endPosition) {
      const batch = await cursor.batch()
      // Return a large batch only on its own, because it may be too large to send, or leave no space for other batches in the message.
      if (typeof batch === 'string' || (batches.length > 0 && batch.length > SCRUB_READ_BYTES)) break
      batches.push(batch)
      cursor.advance(batch)
    }
    return { batches, endOffset: Math.max(offset, cursor.offset) }
  }

  /** Marks the log as damaged, so that the whole replica is refetched (ST-2). Call it only when another replica is known to be complete. */
  replaceLog(fault: SegmentFault): void {
    this.#host.markDamaged(fault.error)
  }

  /** Clears the corruption that an earlier read reported. Call it after every segment has been verified or repaired. */
  markRepaired(): void {
    this.#host.clearDamage()
  }
}
