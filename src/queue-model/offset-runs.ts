/**
 * A set of offsets as ascending runs, at 16 bytes of memory for each run. It holds the offsets of cancelled records, which can
 * far outnumber all other state of a share partition. Data plane.
 *
 * The packed form lists the gaps between consecutive run bounds (each start and end), starting from -1 and each reduced by one. A
 * gap is written in 4-bit digits, least significant first: three bits of the number, and the highest bit set if a digit follows.
 * The first digit is the high half of a byte.
 * An odd number of digits is padded with 8, which completes no number. The record that holds the bytes has the checksum.
 */
import { replaceRange } from '../base/arrays.ts'

export interface OffsetSpan {
  readonly startOffset: number
  readonly endOffset: number
}

const RUN_BYTES = 16
const BASE = 8

export class OffsetRuns {
  /** The start and the end of each run, strictly ascending. */
  #bounds: number[] = []
  #count = 0
  #digitCount = 0

  /** Decodes the packed form. It accepts any bytes, and omits runs beyond the safe integers. */
  static unpack(bytes: Uint8Array): OffsetRuns {
    const runs = new OffsetRuns()
    let [bound, distance, weight] = [-1, 0, 1]
    let startOffset: number | null = null
    for (let index = 0; index < 2 * bytes.length; index++) {
      const digit = (bytes[index >> 1]! >> (index % 2 === 0 ? 4 : 0)) & 15
      distance += (digit % BASE) * weight
      weight *= BASE
      if (digit >= BASE) continue
      bound += distance + 1
      ;[distance, weight] = [0, 1]
      if (!Number.isSafeInteger(bound)) break
      if (startOffset !== null) runs.set({ startOffset, endOffset: bound }, true)
      startOffset = startOffset === null ? bound : null
    }
    return runs
  }

  /** The number of offsets in the set. */
  get count(): number {
    return this.#count
  }

  get runCount(): number {
    return this.#bounds.length / 2
  }

  /** The end of the last run, or -1. */
  get endOffset(): number {
    return this.#bounds.at(-1) ?? -1
  }

  get packedBytes(): number {
    return Math.ceil(this.#digitCount / 2)
  }

  get memoryBytes(): number {
    return this.runCount * RUN_BYTES
  }

  has(offset: number): boolean {
    return this.#indexAbove(offset) % 2 === 1
  }

  /** The first offset from this one on that is not in the set. */
  skip(offset: number): number {
    return this.has(offset) ? this.#bounds[this.#indexAbove(offset)]! : offset
  }

  /** The ranges of the set's offsets that lie within `[startOffset, endOffset)`. */
  within({ startOffset, endOffset }: OffsetSpan): OffsetSpan[] {
    const bounds = this.#bounds
    const found: OffsetSpan[] = []
    if (endOffset <= startOffset) return found
    for (let index = this.#indexAbove(startOffset) & ~1; (bounds[index] ?? Infinity) < endOffset; index += 2)
      found.push({
        startOffset: Math.max(startOffset, bounds[index]!),
        endOffset: Math.min(endOffset, bounds[index + 1]!),
      })
    return found
  }

  countWithin(span: OffsetSpan): number {
    return this.within(span).reduce((sum, run) => sum + run.endOffset - run.startOffset, 0)
  }

  /** Adds or removes the offsets of the span. */
  set(span: OffsetSpan, isMember: boolean): void {
    const { startOffset, endOffset } = span
    if (!isMember && this.#count === 0) return
    const change = (isMember ? endOffset - startOffset : 0) - this.countWithin(span)
    if (change === 0 || endOffset <= startOffset) return
    const [first, end] = [this.#indexAbove(startOffset - 1), this.#indexAbove(endOffset)]
    // `#bounds` alternates between the starts and ends of offset ranges, so an even index lies outside all ranges and an odd
    // index inside one. Adding offsets needs a new bound outside a range, and removing them needs one inside.
    const needsBound = (index: number): boolean => (index % 2 === 0) === isMember
    const added = [...(needsBound(first) ? [startOffset] : []), ...(needsBound(end) ? [endOffset] : [])]
    this.#digitCount -= this.#countDigits(first, end + 1)
    replaceRange(this.#bounds, first, end - first, added)
    this.#digitCount += this.#countDigits(first, first + added.length + 1)
    this.#count += change
  }

  clone(): OffsetRuns {
    const copy = new OffsetRuns()
    copy.#bounds = this.#bounds.slice()
    copy.#count = this.#count
    copy.#digitCount = this.#digitCount
    return copy
  }

  pack(): Uint8Array {
    const bytes = new Uint8Array(this.packedBytes)
    let digitCount = 0
    const write = (digit: number): void => {
      bytes[digitCount >> 1]! |= digitCount++ % 2 === 0 ? digit << 4 : digit
    }
    for (let index = 0; index < this.#bounds.length; index++) {
      let left = this.#distanceAt(index)
      for (; left >= BASE; left = Math.floor(left / BASE)) write(BASE + (left % BASE))
      write(left)
    }
    if (digitCount % 2 === 1) write(BASE)
    return bytes
  }

  #distanceAt(index: number): number {
    return this.#bounds[index]! - (index === 0 ? -1 : this.#bounds[index - 1]!) - 1
  }

  #countDigits(firstIndex: number, endIndex: number): number {
    let count = 0
    for (let index = firstIndex; index < Math.min(endIndex, this.#bounds.length); index++) {
      count++
      for (let left = this.#distanceAt(index); left >= BASE; left = Math.floor(left / BASE)) count++
    }
    return count
  }

  /** The index in `#bounds` of the first range start or end that is above `offset`. */
  #indexAbove(offset: number): number {
    let [low, high] = [0, this.#bounds.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.#bounds[middle]! > offset) high = middle
      else low = middle + 1
    }
    return low
  }
}
