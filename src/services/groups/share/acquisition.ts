/**
 * What one ShareFetch takes from one partition: it walks the batches that were read, admits new records to the delivery window
 * and locks available ones.
 *
 * Invariant: every locked offset lies in a batch of `chunks`. A client acknowledges a locked offset that it cannot find as a
 * gap, which would drop the record.
 *
 * Data plane: batches are sent as they are stored, or trimmed if few of their records are locked. Records are decoded
 * only to find not-before headers.
 */
import { decodeUtf8 } from '../../../bytes/utf8.ts'
import { throttleThreshold } from '../state/delivery/delivery-window.ts'
import type { DeliveryWindow } from '../state/delivery/delivery-window.ts'
import { kindOf, RecordState, sizeOf, SUSPECT } from '../state/delivery/record-ranges.ts'
import type { OffsetSpan, RecordRange } from '../state/delivery/record-ranges.ts'
import type { LogSlice } from '../../../log/partition-log.ts'
import { NOT_BEFORE_HEADER } from '../../../metadata/config-share.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import type { RecordHeader } from '../../../records/batch-builder.ts'
import {
  attributesAt,
  baseOffsetAt,
  isControl,
  isTransactional,
  lastOffsetAt,
  producerIdAt,
  recordCountAt,
} from '../../../records/batch-header.ts'
import { trimBatch } from '../../../records/batch-trim.ts'
import type { CodecSet } from '../../../records/compression/codec-set.ts'
import { splitBatches } from '../../../records/fetched-batches.ts'
import { readRecords } from '../../../records/record-reader.ts'

export interface AcquireRequest {
  readonly memberId: string
  readonly recordsMax: number
  /** If false, `recordsMax` is rounded up to the end of a batch (KIP-1206). */
  readonly isLimitExact: boolean
  readonly bytesMax: number
  /** Whether one batch is returned even if it exceeds `bytesMax`. */
  readonly atLeastOneBatch: boolean
  /** Whether it takes suspects or the other records. */
  readonly takesSuspects: boolean
}

/** A Unix time in ms has at most this many digits as a safe integer. */
const TIME_DIGITS_MAX = 15

export class Acquisition {
  readonly ranges: RecordRange[] = []
  readonly chunks: Uint8Array[] = []
  readonly #window: DeliveryWindow
  readonly #request: AcquireRequest
  readonly #config: ShareConfig
  #recordCount = 0
  #bytes = 0
  /** Everything below it has been considered. */
  #offset = 0
  #isThrottled = false

  constructor(window: DeliveryWindow, request: AcquireRequest, config: ShareConfig) {
    this.#window = window
    this.#request = request
    this.#config = config
  }

  get recordCount(): number {
    return this.#recordCount
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Where to read on; null if nothing more can be taken. */
  get readOffset(): number | null {
    if (this.#isComplete()) return null
    if (this.#request.takesSuspects) return this.#window.ranges.findFirst(SUSPECT, this.#offset)
    const offset = this.#window.findReadOffset(this.#offset)
    // A batch that was admitted only in part must not be taken twice.
    return offset !== null && offset >= this.#offset ? offset : null
  }

  /** @param readOffset - Where the slice was read from. @param nowMs - Wall clock. */
  take(slice: LogSlice, readOffset: number, codecs: CodecSet, nowMs: number): void {
    const window = this.#window
    // Suspects are delivered a few at a time, and cannot split much.
    const endOffset = this.#request.takesSuspects ? Infinity : window.deliveryEndOffset
    this.#offset = readOffset
    for (const batch of batchesOf(slice)) {
      if (this.#isComplete()) return
      const span = { startOffset: baseOffsetAt(batch, 0), endOffset: lastOffsetAt(batch, 0) + 1 }
      const isDeliverable = hasRecordsToDeliver(batch, slice)
      window.skip({ startOffset: this.#offset, endOffset: isDeliverable ? span.startOffset : span.endOffset })
      this.#offset = span.endOffset
      if (!isDeliverable) continue
      if (span.endOffset > window.nextOffset && span.startOffset <= window.nextOffset) {
        if (this.#config.honorsNotBefore) this.#admitWithDelays(batch, codecs, nowMs)
        else if (window.freeWaitingCount > 0) {
          // Otherwise a span would claim the records that have the header, and they would be delivered twice.
          window.spans.endAt(window.nextOffset)
          window.admit(span.endOffset)
        }
      }
      this.#lock(batch, { ...span, endOffset: Math.min(span.endOffset, endOffset) })
      if (span.endOffset >= endOffset) return
    }
  }

  #isComplete(): boolean {
    return (
      this.#isThrottled || this.#recordCount >= this.#request.recordsMax || this.#window.freeLockCount === 0
    )
  }

  #admitWithDelays(batch: Uint8Array, codecs: CodecSet, nowMs: number): void {
    const window = this.#window
    for (const record = readRecords(batch, codecs); record.next();) {
      if (window.freeWaitingCount === 0) return
      const dueMs = notBeforeOf(record.headers)
      if (dueMs > 0) window.offer({ offset: record.offset, dueMs }, nowMs)
    }
    window.admit(lastOffsetAt(batch, 0) + 1)
  }

  #lock(batch: Uint8Array, span: OffsetSpan): void {
    const { memberId, recordsMax, isLimitExact, takesSuspects } = this.#request
    const firstIndex = this.ranges.length
    for (const range of this.#window.ranges.within(span)) {
      if (kindOf(range) !== (takesSuspects ? SUSPECT : RecordState.AVAILABLE)) continue
      const throttledCount = this.#throttledCount(range)
      this.#isThrottled = throttledCount !== Infinity
      if (this.#isThrottled && this.#recordCount > 0) break
      const countMax = Math.min(throttledCount, isLimitExact ? recordsMax - this.#recordCount : Infinity)
      for (const locked of this.#window.acquire(memberId, range, countMax)) {
        this.ranges.push(locked)
        this.#recordCount += sizeOf(locked)
      }
      if (this.#isThrottled) break
    }
    const first = this.ranges[firstIndex]
    if (first === undefined) return
    const chunk = trimBatch(batch, first.startOffset, this.ranges.at(-1)!.endOffset)
    this.chunks.push(chunk)
    this.#bytes += chunk.length
  }

  /** As in Kafka, records that keep failing are delivered in ever smaller sets, and one per fetch in the end. */
  #throttledCount(range: RecordRange): number {
    const { deliveryCountLimit } = this.#config
    if (range.deliveryCount < throttleThreshold(deliveryCountLimit)) return Infinity
    if (range.deliveryCount >= deliveryCountLimit - 1) return 1
    return Math.max(1, Math.floor(sizeOf(range) / 2))
  }
}

export function* batchesOf({ chunks }: LogSlice): IterableIterator<Uint8Array> {
  for (const chunk of chunks) yield* splitBatches(chunk)
}

/** Makes every batch of the slice readable. */
export async function loadCodecs(codecs: CodecSet, slice: LogSlice): Promise<void> {
  for (const batch of batchesOf(slice)) {
    const missing = codecs.findMissing(attributesAt(batch, 0))
    if (missing !== null) await codecs.load(missing)
  }
}

/** Only a `read_committed` slice lists aborted transactions. */
export function hasRecordsToDeliver(batch: Uint8Array, { abortedTransactions = [] }: LogSlice): boolean {
  const attributes = attributesAt(batch, 0)
  if (isControl(attributes) || recordCountAt(batch, 0) === 0) return false
  if (!isTransactional(attributes)) return true
  const producerId = producerIdAt(batch, 0)
  const offset = baseOffsetAt(batch, 0)
  return !abortedTransactions.some(
    (aborted) =>
      aborted.producerId === producerId && aborted.firstOffset <= offset && offset < aborted.lastOffset,
  )
}

/** The last such header counts. 0 if there is none or it is malformed. */
export function notBeforeOf(headers: readonly RecordHeader[]): number {
  const value = headers.findLast(({ key }) => key === NOT_BEFORE_HEADER)?.value ?? null
  if (value === null || value.length > TIME_DIGITS_MAX) return 0
  const text = decodeUtf8(value, 0, value.length)
  return /^\d+$/.test(text) ? Number(text) : 0
}
