/**
 * An in-memory index of record keys. It covers the parts of the logs that this broker has read for event streams. A
 * stream that subscribes to certain keys uses the index to skip other records without reading them. Hot path: every
 * record with a key adds one entry.
 *
 * The index consists of blocks, each of which covers a range of offsets. Blocks are grouped by `LogGeneration`, a token
 * for one version of a partition's log. A partition gets a new token when its reader finds that records were deleted or
 * truncated.
 *
 * Invariants:
 * - The blocks of one generation are sorted and do not overlap.
 * - A block has the hash of every key in its range, so no matching record is skipped. A hash collision only causes a
 *   needless read.
 * - When the index exceeds its memory limit, the oldest blocks are dropped. Their records must then be read from the
 *   log again.
 */
import type { Position } from './event-id.ts'
import { containsPosition, type LogGeneration, type RecordChunk } from './record-chunks.ts'

/** The memory limit of the index. It holds about 3.5 million records. */
const BYTES_MAX = 32 * 1024 * 1024
/** A block accepts no further chunk of records once it has this many entries. */
const BLOCK_ENTRIES = 4096
/** The estimated memory of a block's objects, not counting its entries. */
const BLOCK_BYTES = 600
/**
 * The most offsets that one block can span. An entry stores its offset relative to the block's start, as an
 * int32.
 */
const BLOCK_OFFSETS_MAX = 2 ** 31 - 1
/** The most blocks that one call of `skip` searches. This keeps the call to a fraction of a millisecond. */
const SEARCHED_BLOCKS_MAX = 16

/** The index of one range of offsets. All records in the range have the leader epoch `end.epoch`. */
interface Block {
  readonly start: Position
  end: Position
  count: number
  /** Two numbers for each record: the hash of its key, and its offset relative to `start`. */
  entries: Int32Array
}

export class KeyIndex {
  bytes = 0
  readonly #bytesMax: number
  readonly #blocks = new Map<LogGeneration, Block[]>()
  /** The version of the partition's log (`LogGeneration`) that each block indexes. The oldest block comes first, and is evicted first. */
  readonly #generationByBlock = new Map<Block, LogGeneration>()

  constructor(bytesMax = BYTES_MAX) {
    this.#bytesMax = bytesMax
  }

  /**
   * Indexes the keys of a chunk's records, except for records that an existing block already covers. Records without a key are
   * skipped, and so is a chunk that spans more than `BLOCK_OFFSETS_MAX` offsets.
   */
  add(generation: LogGeneration, chunk: RecordChunk): void {
    if (chunk.end.offset - chunk.start.offset > BLOCK_OFFSETS_MAX) return
    const blocks = this.#blocks.get(generation) ?? []
    this.#blocks.set(generation, blocks)
    for (let from = chunk.start; from.offset < chunk.end.offset;) {
      const index = indexAfter(blocks, from.offset)
      const nextOffset = blocks[index]?.start.offset ?? Infinity
      if (nextOffset <= from.offset) {
        from = blocks[index]!.end
        continue
      }
      const end =
        nextOffset < chunk.end.offset ? { ...chunk.end, offset: nextOffset, isExact: false } : chunk.end
      let block = blocks[index - 1]
      if (block === undefined || !canGrow(block, from, end)) {
        block = { start: from, end, count: 0, entries: new Int32Array(0) }
        blocks.splice(index, 0, block)
        this.#generationByBlock.set(block, generation)
        this.bytes += BLOCK_BYTES
      }
      for (const { offset, key } of chunk.events)
        if (key !== null && offset >= from.offset && offset < end.offset) this.#append(block, key, offset)
      from = block.end = end
    }
    while (this.bytes > this.#bytesMax) {
      const [oldest, owner] = this.#generationByBlock.entries().next().value!
      const owned = this.#blocks.get(owner)!
      owned.splice(indexAfter(owned, oldest.start.offset), 1)
      this.#release(oldest)
    }
  }

  /**
   * Finds how far a stream can skip from `from` without missing a record that has one of its keys.
   *
   * @param isVerified - True if a fetch from `from` has just shown that the log was not truncated there. If
   *   false, the leader epoch of `from` must match the index.
   * @returns The position to continue at. Null if the next record may have one of the keys, or is not
   *   indexed.
   */
  skip(
    generation: LogGeneration,
    from: Position,
    isVerified: boolean,
    hashes: ReadonlySet<number>,
  ): Position | null {
    const blocks = this.#blocks.get(generation) ?? []
    const first = indexAfter(blocks, from.offset)
    let position = from
    for (const block of blocks.slice(first, first + SEARCHED_BLOCKS_MAX)) {
      if (!containsPosition(block, position, isVerified && position === from)) break
      const offset = findOffset(block, position.offset, hashes)
      if (offset === null) position = block.end
      else {
        if (offset > position.offset) position = { offset, epoch: block.end.epoch, isExact: false }
        break
      }
    }
    return position === from ? null : position
  }

  /** Returns the earliest position from which all records up to `end` are indexed. */
  findStart(generation: LogGeneration, end: Position): Position {
    const blocks = this.#blocks.get(generation) ?? []
    let start = end
    for (let index = blocks.length - 1; blocks[index]?.end.offset === start.offset; index--)
      start = blocks[index]!.start
    return start
  }

  forget(generation: LogGeneration): void {
    for (const block of this.#blocks.get(generation) ?? []) this.#release(block)
    this.#blocks.delete(generation)
  }

  #append(block: Block, key: string, offset: number): void {
    const at = 2 * block.count++
    if (at === block.entries.length) {
      const entries = new Int32Array(at + 2 * Math.min(Math.max(8, block.count), BLOCK_ENTRIES / 8))
      entries.set(block.entries)
      this.bytes += entries.byteLength - block.entries.byteLength
      block.entries = entries
    }
    block.entries[at] = hashOfKey(key)
    block.entries[at + 1] = offset - block.start.offset
  }

  #release(block: Block): void {
    this.#generationByBlock.delete(block)
    this.bytes -= BLOCK_BYTES + block.entries.byteLength
  }
}

/** The 32-bit FNV-1a hash of a key. */
export function hashOfKey(key: string): number {
  let hash = 0x811c9dc5 | 0
  for (let index = 0; index < key.length; index++) hash = Math.imul(hash ^ key.charCodeAt(index), 0x01000193)
  return hash
}

/** Returns the index of the first block that ends after `offset`, by binary search. */
function indexAfter(blocks: readonly Block[], offset: number): number {
  let [low, high] = [0, blocks.length]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (blocks[middle]!.end.offset > offset) high = middle
    else low = middle + 1
  }
  return low
}

function canGrow(block: Block, from: Position, end: Position): boolean {
  return (
    block.end.offset === from.offset &&
    block.end.epoch === end.epoch &&
    block.count < BLOCK_ENTRIES &&
    end.offset - block.start.offset <= BLOCK_OFFSETS_MAX
  )
}

function findOffset(
  { start, count, entries }: Block,
  fromOffset: number,
  hashes: ReadonlySet<number>,
): number | null {
  // A single hash is compared directly. Most streams have one key, and a comparison is ten times faster than
  // a lookup in the set.
  const [only] = hashes.size === 1 ? hashes : []
  for (let at = 0; at < 2 * count; at += 2) {
    const isMatch = only === undefined ? hashes.has(entries[at]!) : entries[at] === only
    if (isMatch && start.offset + entries[at + 1]! >= fromOffset) return start.offset + entries[at + 1]!
  }
  return null
}
