/**
 * Rewrites one corrupt segment from its own valid batches and, for each damaged one, a copy from another replica. The new file
 * replaces the old one by the same swap that compaction uses, so a crash leaves either the old or the new file
 * (docs/development/faults.md ST-12). Control plane.
 *
 * Invariants (D11):
 * - The segment is replaced only when every batch of the new file is valid. No valid local batch is dropped.
 * - A copy is used only if it is the batch that was lost. Replicas hold identical batches at the same offset and leader epoch,
 *   unless they were compacted: each replica compacts on its own, and mixing two could bring back a deleted key.
 */
import { isBytes } from '../../bytes/is-bytes.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import {
  baseOffsetAt,
  CRC_RANGE_START,
  crcAt,
  hasDeleteHorizon,
  lastOffsetAt,
  leaderEpochAt,
  readBatchHeader,
} from '../../records/batch-header.ts'
import { findBatchFault } from '../../records/batch-validator.ts'
import { RecordError } from '../../records/record-error.ts'
import { CleanedSegmentWriter } from '../cleanup/cleaned-segment.ts'
import { rollSegment } from '../cleanup/segment-deletion.ts'
import { replaceSegments } from '../cleanup/segment-swap.ts'
import { isDeviceFailure } from '../fs/atomic-file.ts'
import { checkpointLog } from '../log-checkpoint.ts'
import type { LogCore } from '../log-core.ts'
import type { Segment } from '../segment/segment.ts'
import { SCRUB_READ_BYTES, ScrubInterrupted, SegmentCursor, type Throttle } from './segment-cursor.ts'

/** Reads from another replica: whole batches from the one that holds `offset`, or null if the replica cannot provide them. */
export type RepairSource = (offset: number, signal: AbortSignal) => Promise<Uint8Array | null>

export type RepairResult =
  | { readonly kind: 'repaired'; readonly batchCount: number }
  /** No other replica returned the batch at `offset`. */
  | { readonly kind: 'unavailable'; readonly offset: number }
  /** Another replica returned batches, but they may differ from the damaged batch, so they were not used. */
  | { readonly kind: 'different'; readonly offset: number }

type Failure = Exclude<RepairResult, { kind: 'repaired' }>

export interface RepairOptions {
  readonly sources: readonly RepairSource[]
  readonly throttle: Throttle
  /** Whether compaction may have changed the local batches. */
  readonly mayBeCompacted: boolean
  readonly signal: AbortSignal
}

export class SegmentRepair {
  readonly #core: LogCore
  readonly #segment: Segment
  readonly #options: RepairOptions
  /** The batches of the most recent response, by base offset. They are cached because damage usually spans neighbouring batches. */
  #copies = new Map<number, Uint8Array>()

  constructor(core: LogCore, segment: Segment, options: RepairOptions) {
    this.#core = core
    this.#segment = segment
    this.#options = options
  }

  /**
   * @param fault - Where the first invalid batch should be.
   * @throws {ScrubInterrupted} @throws {FileError} If the disk is full. @throws {LogError} `LOG_FAILED`.
   */
  async run(fault: { readonly position: number; readonly offset: number }): Promise<RepairResult> {
    // First check that a replica has the first damaged batch, before spending time on copying the segment up to that batch.
    const probe = this.#openCursor()
    probe.position = fault.position
    probe.offset = fault.offset
    const copy = await this.#findCopy(probe)
    if (!isBytes(copy)) return copy
    probe.check()
    await this.#closeSegment()

    const { ports, config } = this.#core
    const cursor = this.#openCursor()
    const writer = await this.#guardWrite(() =>
      CleanedSegmentWriter.open(ports, this.#segment.baseOffset, config, ports.clock.monotonicMs()),
    )
    try {
      const result = await this.#rewrite(cursor, writer)
      if (result.kind !== 'repaired') return result
      const repaired = await this.#guardWrite(() => writer.finish())
      await this.#core.maintain('Cannot repair a segment of', async () => {
        cursor.check()
        await replaceSegments(this.#core, [this.#segment], repaired, new Set())
      })
      return result
    } finally {
      // Best effort: the next repair or the next startup removes a leftover file.
      await writer.discard(ports.files, this.#core.state.kind === 'failed').catch(() => undefined)
    }
  }

  #openCursor(): SegmentCursor {
    return new SegmentCursor(this.#core, this.#segment, (bytes) => this.#throttle(bytes))
  }

  async #throttle(bytes: number): Promise<void> {
    const { throttle, signal } = this.#options
    await throttle(bytes, signal)
    if (signal.aborted) throw new ScrubInterrupted()
  }

  /** Rolls the segment if it is active, and checkpoints the log: only a closed segment below the recovery point can be swapped. */
  async #closeSegment(): Promise<void> {
    const core = this.#core
    await core.maintain('Cannot repair a segment of', async () => {
      if (core.isOpen() && core.segments.active === this.#segment) await rollSegment(core, Infinity)
      await checkpointLog(core)
    })
    const { endOffset } = this.#openCursor()
    const isFlushed = endOffset !== null && endOffset <= core.offsets.recoveryPoint
    if (!isFlushed || this.#segment.appendFile !== null) throw new ScrubInterrupted()
  }

  async #rewrite(cursor: SegmentCursor, writer: CleanedSegmentWriter): Promise<RepairResult> {
    const { endOffset } = cursor
    if (endOffset === null) throw new ScrubInterrupted()
    let batchCount = 0
    while (cursor.offset < endOffset) {
      let batch = await cursor.batch()
      if (typeof batch === 'string') {
        const copy = await this.#findCopy(cursor)
        if (!isBytes(copy)) return copy
        batch = copy
        batchCount++
      }
      writer.add(batch)
      cursor.advance(batch)
      if (writer.bufferedBytes >= SCRUB_READ_BYTES) await this.#guardWrite(() => writer.flush())
    }
    return { kind: 'repaired', batchCount }
  }

  /** Fetches a copy of the damaged batch at the cursor. @returns An empty array if the damage is past the segment's last batch. */
  async #findCopy(cursor: SegmentCursor): Promise<Uint8Array | Failure> {
    const { offset } = cursor
    if (offset === cursor.endOffset) return new Uint8Array(0)
    const cached = this.#copies.get(offset)
    if (cached !== undefined && (await this.#isLostBatch(cached, cursor))) return cached
    let kind: Failure['kind'] = 'unavailable'
    for (const source of this.#options.sources) {
      const batches = await source(offset, this.#options.signal)
      await this.#throttle(batches?.length ?? 0)
      this.#copies = validBatches(batches)
      if (this.#copies.size === 0) continue
      const copy = this.#copies.get(offset)
      if (copy !== undefined && (await this.#isLostBatch(copy, cursor))) return copy
      kind = 'different'
    }
    return { kind, offset }
  }

  async #isLostBatch(copy: Uint8Array, cursor: SegmentCursor): Promise<boolean> {
    const { expectedEpoch, endOffset } = cursor
    if (lastOffsetAt(copy, 0) >= (endOffset ?? Infinity)) return false
    if (expectedEpoch !== null && leaderEpochAt(copy, 0) !== expectedEpoch) return false
    const isDeleted = lastOffsetAt(copy, 0) < this.#core.offsets.start
    const isOriginal = !this.#options.mayBeCompacted && !showsCompaction(copy)
    if (isOriginal && (expectedEpoch !== null || isDeleted)) return true
    // Otherwise accept the copy only if it matches the damaged bytes, either in the stored CRC or in all bytes that the CRC covers.
    const damaged = await cursor.bytes(copy.length)
    if (damaged === null) return false
    return (
      crcAt(damaged, 0) === crcAt(copy, 0) ||
      copy.every((byte, index) => index < CRC_RANGE_START || byte === damaged[index])
    )
  }

  /** Runs a write, and fails the log on a device error: the device's state is then unknown, whichever file was written (D4). */
  async #guardWrite<T>(task: () => Promise<T>): Promise<T> {
    try {
      return await task()
    } catch (error) {
      throw isDeviceFailure(error) ? this.#core.fail('Cannot repair a segment of', error) : error
    }
  }
}

/** The batches before the first invalid one, by base offset. */
function validBatches(bytes: Uint8Array | null): Map<number, Uint8Array> {
  const batches = new Map<number, Uint8Array>()
  try {
    for (const batch of splitBatches(bytes ?? new Uint8Array(0))) {
      if (findBatchFault(batch, 0, batch.length) !== null) break
      batches.set(baseOffsetAt(batch, 0), batch)
    }
  } catch (error) {
    // A batch with an invalid size ends the sequence of valid batches, just as one with an invalid CRC does.
    if (!(error instanceof RecordError)) throw error
  }
  return batches
}

function showsCompaction(batch: Uint8Array): boolean {
  const { recordCount, lastOffsetDelta, attributes } = readBatchHeader(batch)
  return recordCount !== lastOffsetDelta + 1 || hasDeleteHorizon(attributes)
}
