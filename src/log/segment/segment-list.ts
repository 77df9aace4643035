/**
 * The segments of one log and the only transitions that change the list. Callers create and remove the files.
 *
 * Invariants:
 * - There is at least one segment, base offsets never decrease, and the last segment is the active one.
 * - Every transition that removes a segment raises the `generation` counter, so that reads in flight retry
 *   (docs/development/faults.md RP-20).
 */
import { assert } from '../../base/assert.ts'
import type { Segment } from './segment.ts'

export class SegmentList {
  readonly #segments: Segment[]
  #generation = 0
  #truncationCount = 0

  constructor(segments: readonly Segment[]) {
    assert(segments.length > 0, 'A log must have a segment')
    this.#segments = [...segments]
  }

  /** Oldest first. A live view: it may change during an `await`. */
  get all(): readonly Segment[] {
    return this.#segments
  }

  get first(): Segment {
    return this.#segments[0]!
  }

  get active(): Segment {
    return this.#segments[this.#segments.length - 1]!
  }

  /** Changes whenever stored bytes are removed or moved. */
  get generation(): number {
    return this.#generation
  }

  /** Changes whenever the log is truncated, after which an offset may hold a different record. */
  get truncationCount(): number {
    return this.#truncationCount
  }

  /** Seals the active segment and makes `segment` the active one. */
  roll(segment: Segment): void {
    assert(segment.baseOffset >= this.active.baseOffset, 'A new segment must follow the active one')
    this.active.seal()
    this.#segments.push(segment)
  }

  /** Call before a truncation changes any segment. Makes the reads and the compaction pass in flight discard their results. */
  beginTruncation(): void {
    this.#generation++
    this.#truncationCount++
  }

  /** Ends the log at `position` of segment `index`. @returns The removed segments, newest first. */
  truncate(index: number, position: number): Segment[] {
    this.#generation++
    this.#segments[index]!.endAt(position)
    return this.#segments.splice(index + 1).reverse()
  }

  /** Makes `segment` the only one. @returns The removed segments, newest first. */
  reset(segment: Segment): Segment[] {
    this.#generation++
    return this.#segments.splice(0, Infinity, segment).reverse()
  }

  removeFirst(): Segment {
    assert(this.#segments.length > 1, 'The active segment must not be deleted')
    this.#generation++
    return this.#segments.shift()!
  }

  /** Asserts the precondition of `replace`. For a caller that changes files before it calls `replace`. */
  assertReplaceable(old: readonly Segment[], cleaned: Segment): void {
    const first = this.#segments.indexOf(old[0]!)
    assert(
      old.every((segment, index) => segment === this.#segments[first + index]),
      'Replaced segments must be adjacent',
    )
    assert(first + old.length < this.#segments.length, 'The active segment must not be replaced')
    assert(cleaned.baseOffset === old[0]!.baseOffset, 'A cleaned segment must keep the first base offset')
  }

  replace(old: readonly Segment[], cleaned: Segment): void {
    this.assertReplaceable(old, cleaned)
    this.#generation++
    this.#segments.splice(this.#segments.indexOf(old[0]!), old.length, cleaned)
  }

  /** Records that the segment's file was renamed to `path`. */
  moved(segment: Segment, path: string): void {
    this.#generation++
    segment.path = path
  }
}
