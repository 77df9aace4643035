/**
 * Sets aside what one truncation removes from a log. The bytes are copied into one file if they fit.
 * Otherwise each whole segment is renamed instead of removed, which needs no space, and only the end of the
 * segment that is truncated is copied. Control plane.
 */
import { isResourceExhausted } from './fs/atomic-file.ts'
import type { LogCore } from './log-core.ts'
import { isCorruptOrUnreadable, LogError } from './log-error.ts'
import { findBoundary, segmentIndexOf } from './recovery/log-replay.ts'
import type { Segment } from './segment/segment.ts'
import { rangesFrom } from './set-aside/segment-ranges.ts'
import type { ByteRange, SetAsideRequest } from './set-aside/set-aside-store.ts'

/** The most bytes that a truncation copies. The truncation waits for the copy, which takes seconds at this size. */
const COPY_BYTES_MAX = 2 ** 30

export class TruncatedBytes {
  readonly #core: LogCore
  /** The segments that the truncation in progress must rename. */
  readonly #renames = new Map<Segment, SetAsideRequest>()

  constructor(core: LogCore) {
    this.#core = core
  }

  /**
   * Sets aside the bytes that a truncation will remove. Call it before the truncation, with appends suspended.
   *
   * @param offset - The batch that contains this offset and all later ones are set aside.
   * @param isFull - The truncation removes every segment.
   * @returns The error for a truncation that must not happen, because there is no space to keep its bytes.
   */
  async preserve(offset: number, isFull: boolean): Promise<LogError | null> {
    const { config, ports, writer } = this.#core
    if (config.durability === 'memory') return null
    await writer.drain()
    const segments = this.#core.segments.all
    const endOffset = this.#core.writtenEndOffset
    if (offset >= endOffset) return null
    const start = await findBoundary(segments, offset, endOffset).catch((error: unknown) => {
      if (!isCorruptOrUnreadable(error) && !isResourceExhausted(error)) throw error
      // If the batch cannot be located, copy from the start of its segment.
      const index = segmentIndexOf(segments, offset)
      return { index, position: 0, offset: segments[index]!.baseOffset }
    })
    const endOf = (index: number): number => segments[index + 1]?.baseOffset ?? endOffset
    const save = (end: number, ranges: readonly ByteRange[], isPartial = false): Promise<boolean> =>
      ports.setAside.save(ports, ports.directory, this.#request(start.offset, end), ranges, isPartial)
    const ranges = rangesFrom(segments, start.index, start.position)
    if (sizeOf(ranges) <= COPY_BYTES_MAX && (await save(endOffset, ranges))) return null
    if (!isFull) {
      const cut = ranges.slice(0, 1)
      if (2 * sizeOf(cut) > (await ports.files.space(ports.directory)).usableBytes)
        return new LogError(
          'LOG_NO_SPACE',
          `Cannot truncate ${ports.directory}: there is no space to set aside its records from offset ${start.offset}; free ${2 * sizeOf(cut)} bytes`,
        )
      await save(endOf(start.index), cut, true)
    }
    for (const [index, segment] of segments.entries())
      if (index >= start.index + (isFull ? 0 : 1) && segment.writtenBytes > 0)
        this.#renames.set(segment, this.#request(segment.baseOffset, endOf(index)))
    return null
  }

  /**
   * Renames the segments that `preserve` chose to set aside. Call it before removing the segments, in the order of their removal.
   * Idempotent. @throws {FileError}
   */
  async rename(segments: readonly Segment[]): Promise<void> {
    const { ports } = this.#core
    for (const segment of segments) {
      const request = this.#renames.get(segment)
      if (request === undefined) continue
      await segment.appendFile?.sync()
      await ports.setAside.keepFile(ports, ports.directory, request, segment.path)
      this.#renames.delete(segment)
    }
  }

  #request(startOffset: number, endOffset: number): SetAsideRequest {
    return {
      startOffset,
      endOffset,
      leaderEpoch: this.#core.epochs.cache.epochAt(endOffset - 1),
      cause: 'truncated',
    }
  }
}

function sizeOf(ranges: readonly ByteRange[]): number {
  return ranges.reduce((sum, range) => sum + range.endPosition - range.startPosition, 0)
}
