/**
 * Finds the superseded records of a log whose dirty keys do not fit into the offset map, with I/O that is linear in the
 * number of records. It is a partitioned hash join through a scratch file:
 *
 *   add      distribute the key of every record to buckets by hash, in log order
 *   resolve  pass each bucket through the offset map, newest record first, and store each record's `KeyVerdict`
 *   load     merge the verdicts of all buckets for the offsets that the rewrite has reached
 *
 * Invariants:
 * - All records of a key are in one bucket, so its verdicts are those of a single large map.
 * - A key that does not fit into the map gets no verdict, and its records stay.
 * - The three phases each reuse the offset map's memory. Beyond it they need two blocks, the unwritten blocks of one
 *   step and the verdicts of one window.
 *
 * Data plane of compaction.
 */
import { SipHash, type SipKey } from '../../bytes/siphash.ts'
import type { KeyVerdict, OffsetMap } from './offset-map.ts'
import { SPILLED_KEY_BYTES_MAX, type SpillFile, SpillStack } from './spill-stack.ts'

/**
 * The most hash buckets. Each has one block in the offset map's memory, and this limit keeps blocks at 32 KiB or more with the
 * default map size.
 */
const BUCKETS_MAX = 1024
const BLOCK_BYTES_MIN = 256
const BLOCK_BYTES_MAX = 2 ** 16
/** The expected number of keys in a bucket, as a fraction of the map's capacity. The headroom allows for uneven hashing. */
const BUCKET_LOAD = 0.5
/**
 * The number of offsets for which the results (whether each record is superseded) are loaded from the scratch file at a time. A
 * batch with more offsets is loaded whole.
 */
const WINDOW_OFFSETS = 2 ** 16
/** The number of bytes that `resolve` processes between two pauses. */
const STEP_BYTES = 2 ** 18

/** The expected scratch file space per record: one entry for its hashed key and one for its `KeyVerdict`, including the entry headers. */
export const SPILL_BYTES_PER_RECORD = 24

const NO_KEY = new Uint8Array(0)

interface Bucket {
  readonly memory: Uint8Array
  /** Holds the bucket's keys until `resolve` runs, and afterwards each record's `KeyVerdict` (whether the record is superseded). */
  stack: SpillStack
}

export class SpilledKeys {
  /** The number of distinct keys that the buckets are sized for. */
  readonly capacity: number
  readonly #file: SpillFile
  readonly #map: OffsetMap
  readonly #hash: SipHash
  readonly #digest: Uint8Array
  readonly #buckets: readonly Bucket[]
  readonly #window = new Map<number, KeyVerdict>()
  #windowEndOffset = 0

  /** @param map - Its memory is reused here, and its content is lost. @param keyCount - An upper bound on the number of keys. */
  constructor(file: SpillFile, map: OffsetMap, keyCount: number, hashKey: SipKey) {
    const { memory } = map
    const bucketCapacity = Math.floor(map.capacity * BUCKET_LOAD)
    const countMax = Math.min(BUCKETS_MAX, Math.floor(memory.length / BLOCK_BYTES_MIN))
    const count = Math.min(countMax, Math.ceil(keyCount / bucketCapacity))
    const blockBytes = Math.min(BLOCK_BYTES_MAX, Math.floor(memory.length / count))
    this.capacity = count * bucketCapacity
    this.#file = file
    this.#map = map
    this.#hash = new SipHash(hashKey)
    this.#digest = new Uint8Array(this.#hash.words.buffer, this.#hash.words.byteOffset, SPILLED_KEY_BYTES_MAX)
    this.#buckets = Array.from({ length: count }, (_, index) => {
      const block = memory.subarray(index * blockBytes, (index + 1) * blockBytes)
      return { memory: block, stack: new SpillStack(file, 1, block) }
    })
  }

  /** Call for every committed record with a key, in log order. @param isExpired - A tombstone past its delete horizon. */
  add(key: Uint8Array, offset: number, isExpired: boolean): void {
    this.#hash.hash(key)
    // Choose the bucket by the hash's first word, because the offset map chooses its slot by the last word.
    const { stack } = this.#buckets[this.#hash.words[0]! % this.#buckets.length]!
    stack.push(offset, isExpired, key.length < SPILLED_KEY_BYTES_MAX ? key : this.#digest)
  }

  /**
   * Computes the verdicts of each bucket. As in a pass without a scratch file, the map takes the dirty keys first, then the
   * expired tombstones of the clean range.
   *
   * @param step - Flushes the file, then pauses for the bytes that were read.
   */
  async resolve(firstDirtyOffset: number, step: (bytes: number) => Promise<void>): Promise<void> {
    for (const { stack } of this.#buckets) stack.seal()
    await step(0)
    const map = this.#map
    const input = new Uint8Array(this.#buckets[0]!.memory.length)
    const output = new Uint8Array(input.length)
    for (const bucket of this.#buckets) {
      const keys = bucket.stack
      const verdicts = new SpillStack(this.#file, -1, output)
      let bytes = 0
      map.clear()
      while (!keys.isEmpty) {
        if (bytes >= STEP_BYTES) {
          await step(bytes)
          bytes = 0
        }
        if (keys.needsLoad) bytes += await keys.load(input)
        const { offset, isExpired } = keys
        const key = keys.pop()
        if (map.verdict(key, offset) === 'superseded') verdicts.push(offset, false, NO_KEY)
        else if (offset >= firstDirtyOffset || isExpired) {
          if (map.put(key, offset) && isExpired) verdicts.push(offset, true, NO_KEY)
        }
      }
      verdicts.seal()
      bucket.stack = verdicts
      await step(bytes)
    }
  }

  /**
   * Loads from the scratch file which records of one batch are superseded. Call it in log order, after `resolve`. @throws As
   * `SpillFile.read`.
   */
  async load(baseOffset: number, lastOffset: number): Promise<void> {
    if (lastOffset < this.#windowEndOffset) return
    for (const offset of this.#window.keys()) if (offset < baseOffset) this.#window.delete(offset)
    this.#windowEndOffset = Math.max(lastOffset + 1, baseOffset + WINDOW_OFFSETS)
    for (const { stack, memory } of this.#buckets) {
      while (!stack.isEmpty && stack.offset < this.#windowEndOffset) {
        if (stack.needsLoad) await stack.load(memory)
        this.#window.set(stack.offset, stack.isExpired ? 'latest' : 'superseded')
        stack.pop()
      }
    }
  }

  /** As `OffsetMap.verdict`, for a record of the loaded batch. Only expired tombstones are reported as `latest`. */
  verdict(offset: number): KeyVerdict {
    return this.#window.get(offset) ?? 'unknown'
  }
}
