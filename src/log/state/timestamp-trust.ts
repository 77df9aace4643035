/**
 * The offset from which a log's batch headers have a correct `maxTimestamp`. Below it, retention and lookups by time consult
 * `segment/timestamp-audit.ts` (docs/development/faults.md D10).
 *
 * The offset starts at Infinity, drops to the log end offset once only validated batches can arrive, and drops further as a background
 * audit finds segments correct, newest first. It describes the partition's offsets, so truncation does not change it.
 */
import type { SegmentList } from '../segment/segment-list.ts'
import type { LogOffsets } from './log-offsets.ts'

/** The pause between audit steps, which limits the background audit to about 50 MiB/s. */
const PAUSE_MS = 20

export class TimestampTrust {
  readonly #segments: SegmentList
  readonly #offsets: LogOffsets
  #trustedFromOffset: number

  constructor(segments: SegmentList, offsets: LogOffsets, trustedFromOffset = Infinity) {
    this.#segments = segments
    this.#offsets = offsets
    this.#trustedFromOffset = trustedFromOffset
  }

  get trustedFromOffset(): number {
    return this.#trustedFromOffset
  }

  /** Trusts the headers from the current log end offset on. Call it once leaders validate every batch that can arrive. */
  trustNewBatches(): void {
    this.#trustedFromOffset = Math.min(this.#trustedFromOffset, this.#offsets.end)
  }

  /**
   * Checks the header timestamps of the newest segment in which they are not yet trusted. @returns Whether they are trusted now.
   * @throws As `TimestampAudit.spansBelow`.
   */
  async auditNext(): Promise<boolean> {
    const endOffset = this.#trustedFromOffset
    if (endOffset > this.#offsets.durableEnd) return false
    const { all, generation } = this.#segments
    const segment = all.findLast(({ baseOffset }) => baseOffset < endOffset)
    if (segment === undefined) return false
    try {
      const spans = await segment.audit.spansBelow(endOffset, PAUSE_MS)
      if (spans.length > 0 || generation !== this.#segments.generation) return false
    } catch (error) {
      if (generation !== this.#segments.generation) return false
      throw error
    }
    this.#trustedFromOffset = segment.baseOffset
    return true
  }
}
