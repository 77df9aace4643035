/**
 * A segment object holds a range of a log: its batches as they are on disk, then an index.
 *
 *   segment := block … | index
 *
 * A block is a run of whole batches and the unit of reading. Its CRC also covers offsets and leader epochs, which the CRC of a
 * batch does not. The index lists every aborted transaction that has a record in the segment, wherever its marker is, so a
 * `read_committed` read needs no other object.
 */
import { maxOf } from '../../../base/arrays.ts'
import { crc32c } from '../../../bytes/crc32c.ts'
import type { ListedObject, ObjectStore } from '../../../env/object-store.ts'
import type { AbortedTransaction } from '../../../log/transactions/aborted-transactions.ts'
import { array, int32, int64, message, struct, uint32, type Infer } from '../../../protocol/schema/fields.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  maxTimestampAt,
  recordCountAt,
} from '../../../records/batch-header.ts'
import { logKey } from './layout.ts'
import type { Manifests, Part } from './manifests.ts'
import {
  corruptObject,
  decodeObject,
  encodeObject,
  FORMAT,
  isObjectLost,
  objectStartsIn,
} from './object-format.ts'

/** A block ends with the batch that reaches this size. */
export const BLOCK_BYTES = 2 ** 22
/**
 * How many bytes to read from the end of a segment object to find its index. That is enough unless the index lists hundreds of
 * aborted transactions.
 */
const TAIL_BYTES = 2 ** 14

const blockShape = {
  baseOffset: int64(),
  endOffset: int64(),
  recordEndOffset: int64(), // the offset after the last batch that has a record; 0 if compaction emptied all batches
  position: int32(),
  sizeBytes: int32(),
  crc: uint32(),
  maxTimestampMs: int64(),
}
type BlockEntry = Infer<{ readonly shape: typeof blockShape }>

const SegmentIndex = message('RemoteSegmentIndex', FORMAT, {
  blocks: array(struct(blockShape)),
  aborted: array(
    struct({ producerId: int64(), firstOffset: int64(), lastOffset: int64(), lastStableOffset: int64() }),
  ),
})

export class SegmentBuilder {
  sizeBytes = 0
  lastEpoch = -1
  readonly #chunks: Uint8Array[] = []
  readonly #blocks: BlockEntry[] = []

  /**
   * Appends batches to the segment object.
   * @param batches - Whole batches, contiguous with the earlier ones. They are borrowed until the object is stored.
   */
  add(batches: Uint8Array): void {
    this.#chunks.push(batches)
    for (let start = 0; start < batches.length;) {
      const block = this.#openBlock(baseOffsetAt(batches, start))
      let at = start
      for (
        ;
        at < batches.length && block.sizeBytes + at - start < BLOCK_BYTES;
        at += batchSizeAt(batches, at)
      ) {
        block.endOffset = lastOffsetAt(batches, at) + 1
        if (recordCountAt(batches, at) > 0) block.recordEndOffset = block.endOffset
        block.maxTimestampMs = laterOf(block.maxTimestampMs, maxTimestampAt(batches, at))
        this.lastEpoch = leaderEpochAt(batches, at)
      }
      block.crc = crc32c(batches, start, at, block.crc)
      block.sizeBytes += at - start
      this.sizeBytes += at - start
      start = at
    }
  }

  /** Raises the largest timestamp of the blocks that overlap `span`, a range of batches whose headers understate their timestamps. */
  raiseTimestamp(span: {
    readonly baseOffset: number
    readonly lastOffset: number
    readonly timestampMs: number
  }): void {
    for (const block of this.#blocks)
      if (block.endOffset > span.baseOffset && block.baseOffset <= span.lastOffset)
        block.maxTimestampMs = laterOf(block.maxTimestampMs, span.timestampMs)
  }

  /** Returns the object's bytes and its manifest entry. At least one batch must have been added. */
  finish(
    aborted: readonly AbortedTransaction[],
    nowMs: number,
  ): { readonly chunks: readonly Uint8Array[]; readonly part: Omit<Part, 'name'> } {
    const blocks = this.#blocks
    const index = encodeObject(SegmentIndex, { blocks, aborted })
    return { chunks: [...this.#chunks, index], part: partOf(blocks, this.sizeBytes, index.length, nowMs) }
  }

  #openBlock(baseOffset: number): BlockEntry {
    const last = this.#blocks.at(-1)
    if (last !== undefined && last.sizeBytes < BLOCK_BYTES) return last
    const empty = { recordEndOffset: 0, sizeBytes: 0, crc: 0, maxTimestampMs: -1 }
    const block = { ...empty, baseOffset, endOffset: baseOffset, position: this.sizeBytes }
    this.#blocks.push(block)
    return block
  }
}

function partOf(
  blocks: readonly BlockEntry[],
  sizeBytes: number,
  indexBytes: number,
  nowMs: number,
): Omit<Part, 'name'> {
  const maxTimestampMs = maxOf(blocks.map((block) => block.maxTimestampMs))
  return {
    baseOffset: blocks[0]!.baseOffset,
    endOffset: blocks.at(-1)!.endOffset,
    sizeBytes,
    indexBytes,
    maxTimestampMs,
    retentionTimestampMs: maxTimestampMs >= 0 && maxTimestampMs <= nowMs ? maxTimestampMs : Math.floor(nowMs),
  }
}

/** The manifest entry of a segment object, from its own index. @returns Null if that is damaged. @throws {ObjectStoreError} */
export async function describeSegment(
  store: ObjectStore,
  directory: string,
  { name, sizeBytes }: ListedObject,
  nowMs: number,
): Promise<Part | null> {
  for (const position of new Set([Math.max(0, sizeBytes - TAIL_BYTES), 0])) {
    const tail = await store.get(logKey(directory, name), { position, length: Math.max(1, sizeBytes) })
    for (const at of objectStartsIn(tail)) {
      try {
        const { blocks } = decodeObject(SegmentIndex, tail.subarray(at), name)
        const last = blocks.at(-1)
        if (last !== undefined && last.position + last.sizeBytes === position + at)
          return { ...partOf(blocks, position + at, tail.length - at, nowMs), name }
      } catch (error) {
        // The magic number can also occur by chance in records or numbers, so try the next position.
        if (!isObjectLost(error)) throw error
      }
    }
  }
  return null
}

/** The later of two timestamps, clamped to a safe integer because producers can send any int64. */
function laterOf(knownMs: number, timestampMs: number): number {
  return Math.max(knownMs, Math.min(timestampMs, Number.MAX_SAFE_INTEGER))
}

export interface Block {
  readonly bytes: Uint8Array
  readonly recordEndOffset: number
  /** The aborted transactions of the whole segment. */
  readonly aborted: readonly AbortedTransaction[]
}

/** A block that has not been read yet. */
export interface BlockLocation {
  /** An ID for the block that is unique in the bucket. */
  readonly id: string
  readonly baseOffset: number
  readonly endOffset: number
  readonly sizeBytes: number
  readonly maxTimestampMs: number
  /** Downloads the block and verifies its checksum. @throws {ObjectStoreError} */
  read(): Promise<Block>
}

/**
 * Locates the blocks of a segment. For a segment with a single block, the index is not read now, but later together with the
 * block. @throws {ObjectStoreError}
 */
export async function locateBlocks(
  manifests: Manifests,
  directory: string,
  segment: Part,
): Promise<BlockLocation[]> {
  const { store } = manifests
  const key = logKey(directory, segment.name)
  const url = `${store.url}/${key}`
  const checked = (
    { blocks, aborted }: Infer<typeof SegmentIndex>,
    index: number,
    bytes: Uint8Array,
  ): Block => {
    if (blocks[0]?.baseOffset !== segment.baseOffset || blocks.at(-1)?.endOffset !== segment.endOffset)
      throw corruptObject(url, 'it holds other offsets than its manifest says')
    const { sizeBytes, crc, position, recordEndOffset } = blocks[index]!
    if (bytes.length !== sizeBytes || crc32c(bytes) !== crc)
      throw corruptObject(url, `the block at position ${position} does not match its checksum`)
    return { bytes, recordEndOffset, aborted }
  }
  if (segment.sizeBytes <= BLOCK_BYTES) {
    const read = async (): Promise<Block> => {
      const bytes = await store.get(key)
      const index = decodeObject(SegmentIndex, bytes.subarray(segment.sizeBytes), url)
      return checked(index, 0, bytes.subarray(0, segment.sizeBytes))
    }
    return [{ ...segment, id: key, read }]
  }
  const index = await manifests.cached(key, SegmentIndex, {
    position: segment.sizeBytes,
    length: segment.indexBytes,
  })
  return index.blocks.map((block, number) => ({
    ...block,
    id: `${key}#${number}`,
    read: async () =>
      checked(index, number, await store.get(key, { position: block.position, length: block.sizeBytes })),
  }))
}
