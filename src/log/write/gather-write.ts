/**
 * Builds the chunks of one vectored write. Batches that are adjacent in one buffer become one chunk. Batches with
 * `isCopied` move into the tail buffer: for a small batch, a copy costs less than a separate chunk in this write and in
 * every later read.
 *
 * Data plane.
 */
import type { TailBuffer } from './tail-buffer.ts'
import type { CachedBatch } from './tail-cache.ts'

export interface GatheredWrite {
  readonly baseOffset: number
  readonly endOffset: number
  readonly chunks: readonly Uint8Array[]
  readonly bytes: number
  /** The batches in this write. `chunks` stay valid until the writer releases them. */
  readonly batches: readonly CachedBatch[]
}

/** @param batches - At least one, with contiguous offsets. */
export function gather(batches: readonly CachedBatch[], tailBuffer: TailBuffer): GatheredWrite {
  let chunks: Uint8Array[] | null = null
  let bytes = 0
  let index = 0
  while (index < batches.length) {
    const first = batches[index]!
    let end = index + 1
    let size = first.size
    if (first.isCopied) {
      while (end < batches.length && batches[end]!.isCopied) size += batches[end++]!.size
      const position = tailBuffer.take(size)
      move(batches, index, end, tailBuffer.bytes, position)
    } else {
      while (end < batches.length && followsInBuffer(batches[end - 1]!, batches[end]!))
        size += batches[end++]!.size
    }
    const isWhole = first.start === 0 && size === first.bytes.length
    const chunk = isWhole ? first.bytes : first.bytes.subarray(first.start, first.start + size)
    // The array starts as a literal, because most writes have one chunk and a push to an empty array
    // allocates 17 slots.
    if (chunks === null) chunks = [chunk]
    else chunks.push(chunk)
    bytes += size
    index = end
  }
  return {
    baseOffset: batches[0]!.baseOffset,
    endOffset: batches[index - 1]!.endOffset,
    chunks: chunks!,
    bytes,
    batches,
  }
}

function followsInBuffer(batch: CachedBatch, next: CachedBatch): boolean {
  return !next.isCopied && next.bytes === batch.bytes && next.start === batch.start + batch.size
}

/** Copies batches contiguously to `position` in `target`, and points them at the copy. */
function move(
  batches: readonly CachedBatch[],
  start: number,
  end: number,
  target: Uint8Array,
  position: number,
): void {
  for (let index = start; index < end; index++) {
    const batch = batches[index]!
    const isWhole = batch.start === 0 && batch.size === batch.bytes.length
    target.set(isWhole ? batch.bytes : batch.bytes.subarray(batch.start, batch.start + batch.size), position)
    batch.movedTo(target, position)
    position += batch.size
  }
}
