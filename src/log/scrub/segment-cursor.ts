/**
 * Walks the batches of a segment that may be corrupt or partly unreadable. Damage is returned rather than thrown, so that the
 * caller can skip it. Control plane.
 *
 * Invariant: bytes are returned only if the log was not truncated and the segment not replaced since the cursor was created,
 * so a race with truncation, retention or compaction is never mistaken for corruption (docs/development/faults.md D11).
 */
import { FileError } from '../../env/index.ts'
import {
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
} from '../../records/batch-header.ts'
import { findCrcFault, findHeaderFault } from '../../records/batch-validator.ts'
import type { LogCore } from '../log-core.ts'
import { BATCH_BYTES_MAX } from '../segment/batch-scan.ts'
import type { Segment } from '../segment/segment.ts'
import { NO_EPOCH } from '../state/leader-epoch-cache.ts'

/** The size of one read, which is also the granularity of throttling. */
export const SCRUB_READ_BYTES = 2 ** 18

/** Waits for the time that the rate limit allots to reading `bytes`. Resolves early when `signal` aborts. */
export type Throttle = (bytes: number, signal?: AbortSignal) => Promise<void>

/** The log changed or closed during a scrub. Nothing is known about the segment, and nothing was changed. */
export class ScrubInterrupted extends Error {
  override readonly name = 'ScrubInterrupted'
}

export class SegmentCursor {
  readonly segment: Segment
  /** Where the next batch is expected in the file, and its base offset. */
  position = 0
  offset: number
  /** The segment's end offset, or null if it is still being written. */
  readonly endOffset: number | null
  readonly #core: LogCore
  readonly #throttle: Throttle
  readonly #truncationCount: number
  readonly #endPosition: number
  #buffer: Uint8Array = new Uint8Array(0)
  #bufferPosition = 0
  /** Reads below this file position do not read ahead, because an earlier read-ahead failed and would hit the same bad sector again. */
  #exactEndPosition = 0

  /** @throws {ScrubInterrupted} */
  constructor(core: LogCore, segment: Segment, throttle: Throttle) {
    const { all, truncationCount } = core.segments
    this.segment = segment
    this.offset = segment.baseOffset
    this.#core = core
    this.#throttle = throttle
    this.#truncationCount = truncationCount
    this.#endPosition = segment.writtenBytes
    const isWritten = segment.writtenBytes === segment.sizeBytes
    this.endOffset = isWritten ? (all[all.indexOf(segment) + 1]?.baseOffset ?? null) : null
    this.check()
  }

  get isAtEnd(): boolean {
    return this.position >= this.#endPosition && this.offset >= (this.endOffset ?? 0)
  }

  /** @throws {ScrubInterrupted} */
  check(): void {
    const { segments } = this.#core
    const wasTruncated = segments.truncationCount !== this.#truncationCount
    if (wasTruncated || !this.#core.isOpen() || !segments.all.includes(this.segment))
      throw new ScrubInterrupted()
  }

  /** Moves to the batch that holds `offset`, or to the first invalid header on the way. Skipped records are not verified. */
  async seek(offset: number): Promise<void> {
    if (offset <= this.offset) return
    const position = await this.segment.probeBelow(offset).catch((error: unknown) => {
      this.check()
      if (!isMissingOrUnreadable(error)) throw error
      return 0
    })
    const indexed = position === 0 ? null : await this.#read(position, BATCH_HEADER_BYTES)
    if (indexed !== null) {
      this.position = position
      this.offset = baseOffsetAt(indexed, 0)
    }
    while (!this.isAtEnd) {
      const header = await this.#header()
      if (typeof header === 'string' || lastOffsetAt(header, 0) >= offset) return
      this.advance(header)
    }
  }

  /** The batch at the cursor, or what is wrong with it. The cursor does not move. */
  async batch(): Promise<Uint8Array | string> {
    const header = await this.#header()
    if (typeof header === 'string') return header
    const batch = await this.bytes(batchSizeAt(header, 0))
    if (batch === null) return 'The batch is missing or unreadable'
    const epoch = leaderEpochAt(batch, 0)
    const expected = this.expectedEpoch ?? epoch
    return epoch === expected
      ? (findCrcFault(batch, 0) ?? batch)
      : `Leader epoch is ${epoch}: expected ${expected}`
  }

  /** The leader epoch of the batch at the cursor according to the epoch checkpoint; null if it has no entry. */
  get expectedEpoch(): number | null {
    if (this.offset < this.#core.offsets.start) return null
    const epoch = this.#core.epochs.cache.epochAt(this.offset)
    return epoch === NO_EPOCH ? null : epoch
  }

  /** The unverified bytes at the cursor; null if some are missing or unreadable. */
  bytes(length: number): Promise<Uint8Array | null> {
    return this.#read(this.position, length)
  }

  /** Moves past a batch with this header. */
  advance(header: Uint8Array): void {
    this.position += batchSizeAt(header, 0)
    this.offset = lastOffsetAt(header, 0) + 1
  }

  async #header(): Promise<Uint8Array | string> {
    const header = await this.bytes(BATCH_HEADER_BYTES)
    if (header === null) return `The batch at offset ${this.offset} is missing or unreadable`
    const fault = findHeaderFault(header, 0, Math.min(this.#endPosition - this.position, BATCH_BYTES_MAX))
    if (fault !== null) return fault
    const baseOffset = baseOffsetAt(header, 0)
    if (baseOffset !== this.offset) return `Base offset is ${baseOffset}: expected ${this.offset}`
    const lastOffset = lastOffsetAt(header, 0)
    const endOffset = this.endOffset ?? Infinity
    return lastOffset < endOffset ? header : `Last offset is ${lastOffset}: expected less than ${endOffset}`
  }

  async #read(position: number, length: number): Promise<Uint8Array | null> {
    const available = this.#endPosition - position
    if (length > available) return null
    const at = position - this.#bufferPosition
    if (at >= 0 && at + length <= this.#buffer.length) return this.#buffer.subarray(at, at + length)
    const readAhead = position < this.#exactEndPosition ? 0 : Math.min(SCRUB_READ_BYTES, available)
    let bytes = await this.#readFile(position, Math.max(length, readAhead))
    if (bytes === null && readAhead > length) {
      this.#exactEndPosition = position + readAhead
      bytes = await this.#readFile(position, length)
    }
    if (bytes === null || bytes.length < length) return null
    this.#buffer = bytes
    this.#bufferPosition = position
    return bytes.subarray(0, length)
  }

  async #readFile(position: number, length: number): Promise<Uint8Array | null> {
    await this.#throttle(length)
    for (;;) {
      this.check()
      const { generation } = this.#core.segments
      const bytes = await this.segment.read(position, length).catch((error: unknown) => {
        this.check()
        if (!isMissingOrUnreadable(error)) throw error
        return null
      })
      // A segment swap renames the file, so a read that overlaps one is repeated.
      if (generation !== this.#core.segments.generation) continue
      this.check()
      return bytes
    }
  }
}

function isMissingOrUnreadable(error: unknown): boolean {
  return error instanceof FileError && (error.code === 'FILE_UNREADABLE' || error.code === 'FILE_NOT_FOUND')
}
