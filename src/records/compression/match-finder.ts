/**
 * Finds repeats for the compressors of snappy and LZ4: a greedy search, without chains, in a hash table that maps four bytes to
 * their last position. Data plane.
 *
 * One table serves the process: compressing is synchronous, and every block begins by clearing what it will use.
 */

/** Repeats are found at most this far back: both formats hold distances in 16 bits. */
export const BLOCK_BYTES = 65_536

/** The shortest match that is used. Shorter ones cost as many bytes as they save. */
export const MATCH_BYTES_MIN = 4

/**
 * The largest hash table: 2^14 entries of 4 bytes fit the CPU's first cache levels, and more entries hardly improve compression
 * of 64 KiB.
 */
const HASH_BITS_MAX = 14
const HASH_BITS_MIN = 8

/** The hash table from four bytes to their last position. Positions are stored plus one, so that 0 means an empty entry. */
const table = new Int32Array(1 << HASH_BITS_MAX)

/** The golden ratio as a 32-bit fraction: spreads four bytes over the upper bits (Knuth, 6.4). */
const HASH_MULTIPLIER = 0x9e37_79b1

export class MatchFinder {
  readonly #source: Uint8Array
  readonly #start: number
  readonly #shift: number

  /** Looks for repeats within `source[start, end)`, a block of at most `BLOCK_BYTES`. */
  constructor(source: Uint8Array, start: number, end: number) {
    this.#source = source
    this.#start = start
    const bits = Math.min(HASH_BITS_MAX, Math.max(HASH_BITS_MIN, 32 - Math.clz32(end - start)))
    this.#shift = 32 - bits
    table.fill(0, 0, 1 << bits)
  }

  /**
   * An earlier position with the same four bytes as at `position`, or -1. Remembers `position`.
   *
   * @param position - At least four bytes before the end.
   */
  find(position: number): number {
    const source = this.#source
    const word = wordAt(source, position)
    const hash = Math.imul(word, HASH_MULTIPLIER) >>> this.#shift
    const candidate = this.#start + table[hash]! - 1
    table[hash] = position - this.#start + 1
    return candidate >= this.#start && wordAt(source, candidate) === word ? candidate : -1
  }
}

/** Follows a chain of earlier occurrences and takes the longest match: slower than `MatchFinder`, with smaller output. */
export class DeepMatchFinder {
  readonly #source: Uint8Array
  readonly #start: number
  readonly #end: number
  readonly #depth: number
  readonly #finder: MatchFinder
  /** For each position below `#next`, the previous one with the same four bytes, or -1. */
  readonly #previous: Int32Array
  #next: number

  /** @param depth - Candidates to compare at each position. */
  constructor(source: Uint8Array, start: number, end: number, depth: number) {
    this.#source = source
    this.#start = start
    this.#end = end
    this.#depth = depth
    this.#finder = new MatchFinder(source, start, end)
    this.#previous = new Int32Array(end - start)
    this.#next = start
  }

  /** As `MatchFinder.find`. Positions must ascend. */
  find(position: number): number {
    for (; this.#next <= position; this.#next++)
      this.#previous[this.#next - this.#start] = this.#finder.find(this.#next)
    let best = -1
    let bestLength = 0
    let candidate = this.#previous[position - this.#start]!
    for (let left = this.#depth; left > 0 && candidate >= 0; left--) {
      const length = matchLength(this.#source, candidate, position, this.#end)
      if (length > bestLength) {
        best = candidate
        bestLength = length
      }
      candidate = this.#previous[candidate - this.#start]!
    }
    return best
  }
}

/**
 * The length of the match between the bytes at `earlier` and those at `position`, up to `end`. The first four bytes are already
 * known to match.
 */
export function matchLength(source: Uint8Array, earlier: number, position: number, end: number): number {
  let length = MATCH_BYTES_MIN
  while (position + length < end && source[earlier + length] === source[position + length]) length++
  return length
}

/**
 * How far to advance after a miss: one byte, plus one for every 64 bytes without a match. This makes
 * incompressible data cheap.
 */
export function stepAfterMiss(bytesSinceMatch: number): number {
  return 1 + (bytesSinceMatch >> 6)
}

function wordAt(bytes: Uint8Array, position: number): number {
  return (
    bytes[position]! |
    (bytes[position + 1]! << 8) |
    (bytes[position + 2]! << 16) |
    (bytes[position + 3]! << 24)
  )
}
