/** Finds records in a copy by timestamp. Manifests and indexes lead to one block, so a lookup downloads little. Control plane. */
import { findInBatch, type TimestampedOffset } from '../../../log/read/timestamp-lookup.ts'
import { batchSizeAt, lastOffsetAt, maxTimestampAt } from '../../../records/batch-header.ts'
import type { Manifests, Part } from './manifests.ts'
import { locateBlocks, type BlockLocation } from './segment-object.ts'

export interface CopyRange {
  readonly directory: string
  readonly manifest: string
  readonly startOffset: number
}

type Span = Pick<Part, 'endOffset' | 'maxTimestampMs'>

/** The blocks from the start offset on, in order. @param isWanted - Also applied to the totals of pages and segments. */
export async function* blocksOf(
  manifests: Manifests,
  { directory, manifest: name, startOffset }: CopyRange,
  isWanted: (span: Span) => boolean = () => true,
): AsyncGenerator<BlockLocation> {
  const matches = (span: Span): boolean => span.endOffset > startOffset && isWanted(span)
  for await (const segment of manifests.segments(directory, await manifests.read(directory, name), matches))
    for (const block of await locateBlocks(manifests, directory, segment)) if (matches(block)) yield block
}

export function* batchesIn(bytes: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at))
    yield bytes.subarray(at, at + batchSizeAt(bytes, at))
}

/** The first record with a timestamp of at least `timestampMs`. @throws {ObjectStoreError} */
export async function findRemoteTimestamp(
  manifests: Manifests,
  copy: CopyRange,
  timestampMs: number,
): Promise<TimestampedOffset | null> {
  for await (const block of blocksOf(manifests, copy, (span) => span.maxTimestampMs >= timestampMs)) {
    const found = await findInBlock(block, copy.startOffset, timestampMs, false)
    if (found !== null) return found
  }
  return null
}

/** The first record that has the largest timestamp. @throws {ObjectStoreError} */
export async function findRemoteMaxTimestamp(
  manifests: Manifests,
  copy: CopyRange,
): Promise<TimestampedOffset | null> {
  // Read the blocks of the manifest's first page or segment, because its recorded largest timestamp may come from a deleted record.
  const { pages, segments } = await manifests.read(copy.directory, copy.manifest)
  const whole = [...pages, ...segments].filter(({ baseOffset }) => baseOffset >= copy.startOffset)
  const leastMs = whole.reduce((max, { maxTimestampMs }) => Math.max(max, maxTimestampMs), 0)
  let best: BlockLocation | null = null
  let first: TimestampedOffset | null = null
  const isBetter = ({ maxTimestampMs }: Span): boolean =>
    maxTimestampMs >= leastMs && maxTimestampMs > (best?.maxTimestampMs ?? first?.timestamp ?? -1)
  for await (const block of blocksOf(manifests, copy, isBetter)) {
    if (block.baseOffset >= copy.startOffset) best = block
    else first = await findInBlock(block, copy.startOffset, leastMs, true)
  }
  return best === null ? first : findInBlock(best, copy.startOffset, best.maxTimestampMs, false)
}

async function findInBlock(
  location: BlockLocation,
  startOffset: number,
  timestampMs: number,
  findsLatest: boolean,
): Promise<TimestampedOffset | null> {
  const batches = [...batchesIn((await location.read()).bytes)]
  // Batch headers written by the first release can understate their largest timestamp. Trust them only if they agree with the index.
  const trustsHeaders = batches.some((batch) => maxTimestampAt(batch, 0) >= location.maxTimestampMs)
  let best: TimestampedOffset | null = null
  for (const batch of batches) {
    const leastMs: number = best === null ? timestampMs : best.timestamp + 1
    if (lastOffsetAt(batch, 0) < startOffset || (trustsHeaders && maxTimestampAt(batch, 0) < leastMs))
      continue
    const found = await findInBatch(batch, leastMs, startOffset, findsLatest)
    if (found === null || found.timestamp < leastMs) continue
    if (!findsLatest) return found
    best = found
  }
  return best
}
