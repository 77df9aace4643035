/**
 * Finds the batches of a segment whose header understates their largest record timestamp.
 *
 * The first release stored `maxTimestamp` as producers sent it: Sarama leaves it unset, and kafka-go sends the last record's.
 * Such batches are not rewritten, because replicas must hold the same bytes, and the time index follows the headers. The audit
 * decodes the records once per process and keeps one entry for each 1 MiB step that contains such batches. Control plane.
 */
import { sleep } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import {
  attributesAt,
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  maxTimestampAt,
} from '../../records/batch-header.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { RecordError } from '../../records/record-error.ts'
import { RecordSpans } from '../../records/record-span.ts'
import { corruptAt } from '../log-error.ts'
import type { ScanResult } from './batch-scan.ts'

/** Bytes read in one step, and bytes decoded between two turns of the event loop; at least one batch. */
const STEP_BYTES = 2 ** 20

/** A batch whose header understates its largest record timestamp, or the range from the first to the last such batch in one read. */
export interface Understated {
  readonly position: number
  readonly size: number
  readonly baseOffset: number
  readonly lastOffset: number
  /** The actual largest record timestamp. */
  readonly timestampMs: number
}

interface AuditedSegment {
  readonly path: string
  readonly baseOffset: number
  readonly writtenBytes: number
  scan(
    position: number,
    verifies: boolean,
    visit: (bytes: Uint8Array, at: number, position: number) => boolean,
  ): Promise<ScanResult>
}

interface Step {
  readonly found: Understated[]
  position: number
  endOffset: number
}

export class TimestampAudit {
  readonly #segment: AuditedSegment
  readonly #clock: Clock
  readonly #spans: Understated[] = []
  #position = 0
  #endOffset: number
  #advancing: Promise<void> | null = null

  constructor(segment: AuditedSegment, clock: Clock) {
    this.#segment = segment
    this.#clock = clock
    this.#endOffset = segment.baseOffset
  }

  /**
   * Audits the batches below `endOffset` that are written now. Concurrent callers share the work.
   *
   * @param pauseMs - Between steps. @throws {LogError} `LOG_CORRUPT`, `LOG_CLOSED`. @throws {FileError}
   */
  async spansBelow(endOffset: number, pauseMs = 0): Promise<readonly Understated[]> {
    const { writtenBytes } = this.#segment
    const hasMore = (): boolean =>
      this.#endOffset < endOffset && this.#position < Math.min(writtenBytes, this.#segment.writtenBytes)
    while (hasMore()) {
      this.#advancing ??= this.#advance().finally(() => (this.#advancing = null))
      await this.#advancing
      if (hasMore()) await sleep(this.#clock, pauseMs)
    }
    return this.#spans
  }

  /** Reads a range of the segment again, and returns each batch in it whose header understates its largest record timestamp. */
  async batchesOf({ position, size }: Understated): Promise<readonly Understated[]> {
    return (await this.#step(position, position + size)).found
  }

  async #advance(): Promise<void> {
    const { found, position, endOffset } = await this.#step(this.#position, this.#position + STEP_BYTES)
    this.#position = position
    this.#endOffset = endOffset
    const [first] = found
    if (first === undefined) return
    const last = found.at(-1)!
    this.#spans.push({
      ...first,
      size: last.position + last.size - first.position,
      lastOffset: last.lastOffset,
      timestampMs: found.reduce((max, { timestampMs }) => Math.max(max, timestampMs), -1),
    })
  }

  async #step(startPosition: number, endPosition: number): Promise<Step> {
    const batches: Uint8Array[] = []
    const scan = await this.#segment.scan(startPosition, true, (bytes, at, position) => {
      const size = batchSizeAt(bytes, at)
      batches.push(new Uint8Array(bytes.subarray(at, at + size)))
      return position + size < endPosition
    })
    if (scan.fault !== null) throw corruptAt(this.#segment.path, scan.position, scan.fault)
    const step: Step = { found: [], position: startPosition, endOffset: this.#endOffset }
    const codecs = new CodecSet()
    let decodedBytes = 0
    for (const batch of batches) {
      const { timestampMs, bytes } = await decodeTimestamps(batch, codecs)
      const lastOffset = lastOffsetAt(batch, 0)
      if (timestampMs > maxTimestampAt(batch, 0))
        step.found.push({
          position: step.position,
          size: batch.length,
          baseOffset: baseOffsetAt(batch, 0),
          lastOffset,
          timestampMs,
        })
      step.position += batch.length
      step.endOffset = lastOffset + 1
      decodedBytes += bytes
      if (decodedBytes < STEP_BYTES) continue
      decodedBytes = 0
      await sleep(this.#clock, 0)
    }
    return step
  }
}

/** The largest timestamp of the records that can be decoded, and their uncompressed size. */
async function decodeTimestamps(
  batch: Uint8Array,
  codecs: CodecSet,
): Promise<{ readonly timestampMs: number; readonly bytes: number }> {
  let timestampMs = -1
  try {
    const missing = codecs.findMissing(attributesAt(batch, 0))
    if (missing !== null) await codecs.load(missing)
    const records = new RecordSpans(batch, codecs)
    while (records.next()) timestampMs = Math.max(timestampMs, records.timestamp)
    return { timestampMs, bytes: records.bytes.length }
  } catch (error) {
    if (!(error instanceof RecordError)) throw error
    return { timestampMs, bytes: STEP_BYTES }
  }
}
