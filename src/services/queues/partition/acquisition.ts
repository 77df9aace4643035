/**
 * Acquires records from one partition for one ShareFetch. It walks the batches that were read, admits new records to the delivery window
 * and locks available ones.
 *
 * Invariant: every locked offset lies in a batch of `chunks`. A client acknowledges a locked offset that it cannot find as a
 * gap, which would drop the record.
 *
 * Data plane: a batch is sent as it is stored if that is not much larger than its locked records. Otherwise only those are sent.
 */
import { throttleThreshold, type DeliveryWindow } from '../delivery/delivery-window.ts'
import { Choice } from '../delivery/fair-choice.ts'
import { sizeOf, SUSPECT, type OffsetSpan, type RecordRange } from '../../../queue-model/record-ranges.ts'
import type { LogSlice } from '../../../log/partition-log.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import {
  attributesAt,
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  isControl,
  isLogAppendTime,
  isTransactional,
  lastOffsetAt,
  maxTimestampAt,
  producerIdAt,
  recordCountAt,
} from '../../../records/batch-header.ts'
import type { CodecSet } from '../../../records/compression/codec-set.ts'
import { splitBatches } from '../../../records/fetched-batches.ts'
import { jobNameOf } from '../../../records/job-names.ts'
import { RecordError } from '../../../records/record-error.ts'
import type { Attempts } from './attempts.ts'
import type { BatchCache } from './batch-cache.ts'
import type { IndexedBatch } from './indexed-batch.ts'
import type { ForeignRedrives } from './foreign-redrives.ts'

/** Whether records of a batch may be locked now; see `JobNames.allowsLocks`. */
export type AllowsLocks = (hasNames: () => boolean) => boolean

export interface AcquireRequest {
  readonly memberId: string
  readonly recordsMax: number
  /** If false, `recordsMax` is rounded up to the end of a batch (KIP-1206). */
  readonly isLimitExact: boolean
  readonly bytesMax: number
  /** Whether one batch is returned even if it exceeds `bytesMax`. */
  readonly atLeastOneBatch: boolean
  /** If true, only suspects (records that may have crashed a worker) are acquired; if false, only other records. */
  readonly takesSuspects: boolean
  /** Whether records that keep failing come in ever smaller sets, as in Kafka. False for Millrace's worker. */
  readonly throttlesRetries: boolean
  /**
   * The most last attempts to acquire. A crash fails a last attempt for good, so it must not wait
   * in a worker.
   */
  readonly freeSlotCount: number
}

/** A stored batch is sent if it is at most this many times as large as its locked records. */
const STORED_SIZE_FACTOR = 1.25

export class Acquisition {
  readonly ranges: RecordRange[] = []
  readonly chunks: Uint8Array[] = []
  /** The records that may be locked, unless suspects are. */
  choice = new Choice()
  readonly #window: DeliveryWindow
  readonly #request: AcquireRequest
  readonly #config: ShareConfig
  readonly #cache: BatchCache
  readonly #allowsLocks: AllowsLocks
  readonly #attempts: Attempts
  readonly #redrives: ForeignRedrives
  #recordCount = 0
  #lastAttemptCount = 0
  #lacksSlots = false
  #bytes = 0
  /** The scan position: all lower offsets have been considered. */
  #offset = 0
  #isThrottled = false
  #awaitsNames = false

  constructor(
    window: DeliveryWindow,
    request: AcquireRequest,
    config: ShareConfig,
    cache: BatchCache,
    allowsLocks: AllowsLocks,
    attempts: Attempts,
    redrives: ForeignRedrives,
  ) {
    this.#redrives = redrives
    this.#attempts = attempts
    this.#allowsLocks = allowsLocks
    this.#cache = cache
    this.#window = window
    this.#request = request
    this.#config = config
  }

  get recordCount(): number {
    return this.#recordCount
  }

  get lastAttemptCount(): number {
    return this.#lastAttemptCount
  }

  /** Whether a last attempt was left for want of a free slot. */
  get lacksSlots(): boolean {
    return this.#lacksSlots
  }

  get bytes(): number {
    return this.#bytes
  }

  /** Begins a pass over the log. Nothing may be locked yet. */
  begin(choice: Choice): void {
    this.choice = choice
    this.#offset = 0
  }

  /** The next offset to read from the log; null if no more records can be acquired. */
  get readOffset(): number | null {
    if (this.#isComplete() || this.#window.deliverable === null) return null
    if (this.#request.takesSuspects) return this.#window.findSuspect(this.#offset)
    const offset = this.#window.findChosenOffset(this.choice, this.#offset)
    // Return only an offset at or after the scan position. Otherwise a batch of which the delivery window tracks only a part would
    // be processed twice.
    return offset !== null && offset >= this.#offset ? offset : null
  }

  /**
   * Acquires records from a slice of the log.
   *
   * @param readOffset - The offset from which the slice was read.
   * @param nowMs - Wall-clock time.
   */
  take(slice: LogSlice, readOffset: number, nowMs: number): void {
    const window = this.#window
    const endOffset = this.#endOffset()
    this.#offset = readOffset
    for (const batch of batchesOf(slice)) {
      if (this.#isComplete()) return
      const span = { startOffset: baseOffsetAt(batch, 0), endOffset: lastOffsetAt(batch, 0) + 1 }
      const isDeliverable = hasRecordsToDeliver(batch, slice)
      window.skip({ startOffset: this.#offset, endOffset: isDeliverable ? span.startOffset : span.endOffset })
      this.#offset = span.endOffset
      if (!isDeliverable) continue
      let indexed: IndexedBatch | undefined
      const index = (): IndexedBatch => (indexed ??= this.#cache.index(batch))
      admitBatch(window, this.#config, span, index, nowMs, this.#redrives, batch)
      this.#awaitsNames = !this.#allowsLocks(() => hasNames(batch, this.#config, index))
      if (this.#awaitsNames) return
      const locked = this.#lock(
        { ...span, endOffset: Math.min(span.endOffset, endOffset) },
        (_, count) => count,
      )
      if (locked.length > 0) this.#send(chunkOf(batch, locked, index))
      for (const lock of locked) this.#begin(lock, maxTimestampAt(batch, 0), index)
      if (span.endOffset >= endOffset) return
    }
  }

  /**
   * Acquires records from the batch cache.
   *
   * @returns False if the log must be read instead.
   */
  takeCached(readOffset: number, nowMs: number): boolean {
    const batch = this.#cache.find(readOffset)
    if (batch === null || (!batch.isWhole && readOffset >= this.#window.nextOffset)) return false
    let leftBytes = this.#request.bytesMax - this.#bytes - BATCH_HEADER_BYTES
    if (batch.sizeAt(batch.indexOf(readOffset)) > leftBytes || batch.storedBytes > this.#request.bytesMax)
      return false
    if (batch.isWhole) admitBatch(this.#window, this.#config, batch, () => batch, nowMs, this.#redrives)
    this.#awaitsNames = !this.#allowsLocks(() => batch.hasNames)
    if (this.#awaitsNames) return true
    const span = { startOffset: readOffset, endOffset: Math.min(batch.endOffset, this.#endOffset()) }
    const locked = this.#lock(span, (startOffset, countMax) => {
      let index = batch.indexOf(startOffset)
      for (let count = 0; count < countMax; count++) {
        const isHeld = batch.offsetAt(index) === startOffset + count
        if (isHeld) leftBytes -= batch.sizeAt(index++)
        if (leftBytes < 0 || (!isHeld && !batch.isWhole)) return count
      }
      return countMax
    })
    this.#offset = batch.endOffset
    if (locked.length > 0) this.#send(batch.select(locked))
    for (const lock of locked) this.#begin(lock, batch.maxTimestamp, () => batch)
    return true
  }

  /**
   * The offset at which acquisition stops, which limits how many ranges acknowledgements can split. It does not apply to suspects
   * (records that may have crashed a worker), because only a few are delivered at a time.
   */
  #endOffset(): number {
    return this.#request.takesSuspects ? Infinity : this.#window.deliveryEndOffset
  }

  #isComplete(): boolean {
    return (
      this.#isThrottled ||
      this.#awaitsNames ||
      (!this.#request.takesSuspects && this.choice.isComplete) ||
      this.#recordCount >= this.#request.recordsMax ||
      this.#window.freeLockCount === 0
    )
  }

  /**
   * Locks the available records in an offset range.
   * @param fit - Returns how many of `count` consecutive offsets fit in the response.
   */
  #lock(span: OffsetSpan, fit: (startOffset: number, count: number) => number): RecordRange[] {
    const { memberId, recordsMax, isLimitExact, takesSuspects, freeSlotCount } = this.#request
    const window = this.#window
    const { deliverable } = window
    const firstIndex = this.ranges.length
    for (let offset = span.startOffset; deliverable !== null;) {
      const startOffset = takesSuspects
        ? deliverable.findFirst(SUSPECT, offset, span.endOffset)
        : this.choice.findFirst(deliverable, offset, span.endOffset)
      if (startOffset === null) break
      const whole = deliverable.at(startOffset)
      const range = { ...whole, startOffset, endOffset: Math.min(whole.endOffset, span.endOffset) }
      const throttledCount = this.#throttledCount(range)
      this.#isThrottled = throttledCount !== Infinity
      if (this.#isThrottled && this.#recordCount > 0) break
      const chosenCount = takesSuspects ? Infinity : this.choice.countMax(range, startOffset)
      const wantedCount = isLimitExact ? Math.min(recordsMax - this.#recordCount, chosenCount) : Infinity
      const isLast = this.#isLastAttempt(range)
      const slotCount = isLast ? freeSlotCount - this.#lastAttemptCount : Infinity
      this.#lacksSlots ||= slotCount < Math.min(sizeOf(range), wantedCount)
      const count = fit(
        startOffset,
        Math.min(sizeOf(range), throttledCount, slotCount, wantedCount, window.freeLockCount),
      )
      for (const locked of window.acquire(memberId, range, count)) {
        this.ranges.push(locked)
        this.choice.take(range, sizeOf(locked))
        this.#recordCount += sizeOf(locked)
        if (isLast) this.#lastAttemptCount += sizeOf(locked)
      }
      this.#isThrottled ||= this.#lacksSlots
      if (this.#isThrottled || count < Math.min(sizeOf(range), isLimitExact ? chosenCount : Infinity)) break
      offset = range.endOffset
    }
    return this.ranges.slice(firstIndex)
  }

  #begin(lock: RecordRange, addedMs: number, indexed: () => IndexedBatch): void {
    let batch: IndexedBatch | null = null
    try {
      if (this.#config.honorsNotBefore && lock.deliveryCount === 1) batch = indexed()
    } catch (error) {
      // As in `chunkOf`, an undecodable batch is still delivered.
      if (!(error instanceof RecordError)) throw error
    }
    this.#attempts.begin(lock, addedMs, batch)
  }

  #send(chunk: Uint8Array): void {
    this.chunks.push(chunk)
    this.#bytes += chunk.length
  }

  /**
   * The most records of a range to deliver at once. As in Kafka, records that keep failing are delivered in ever smaller sets,
   * and finally one per fetch. Every record behind them waits meanwhile, so Millrace's worker is exempt. That worker reports each
   * handler's failure, so a record that gets this far without becoming a suspect has not been crashing workers.
   */
  #throttledCount(range: RecordRange): number {
    const { deliveryCountLimit } = this.#config
    if (!this.#request.throttlesRetries) return Infinity
    if (range.deliveryCount < throttleThreshold(deliveryCountLimit)) return Infinity
    return this.#isLastAttempt(range) ? 1 : Math.max(1, Math.floor(sizeOf(range) / 2))
  }

  #isLastAttempt({ deliveryCount }: RecordRange): boolean {
    return deliveryCount + 1 >= this.#config.deliveryCountLimit
  }
}

/**
 * Adds a batch's new records to the delivery window (the records tracked for delivery), as far as it has capacity.
 * @param nowMs - Wall clock.
 * @param stored - The batch as it is in the log, unless it is decoded already.
 */
export function admitBatch(
  window: DeliveryWindow,
  config: ShareConfig,
  span: OffsetSpan,
  indexed: () => IndexedBatch,
  nowMs: number,
  redrives: ForeignRedrives,
  stored?: Uint8Array,
): void {
  if (span.startOffset > window.nextOffset) return
  const { order } = window
  const { honorsNotBefore } = config
  const isFull = (): boolean => window.freeWaitingCount === 0
  while (window.nextOffset < span.endOffset && !isFull()) {
    const endOffset = window.admissionEnd(span.endOffset)
    // The queue ignores not-before times, so end the delay spans (offset ranges of delayed records) here. Otherwise a span would
    // also cover new records that have a not-before header, and they would be delivered twice.
    if (!honorsNotBefore) window.spans.endAt(window.nextOffset)
    if (
      honorsNotBefore ||
      order !== null ||
      (stored ? redrives.mayBeIn(stored, indexed) : indexed().hasRedrives)
    ) {
      const batch = indexed()
      for (let index = batch.indexOf(window.nextOffset); index < batch.count; index++) {
        if (isFull()) return
        const record = { offset: batch.offsetAt(index), dueMs: batch.dueAt(index) }
        if (record.offset >= endOffset) break
        if (order !== null) window.skip({ startOffset: window.nextOffset, endOffset: record.offset })
        if (redrives.includes(batch, index)) {
          window.passOver(record)
          continue
        }
        if (honorsNotBefore && record.dueMs > 0) window.offer(record, nowMs, batch.maxTimestamp)
        if (order === null) continue
        window.admit(record.offset + 1)
        if (order.unkeyedOffset === record.offset) order.learn(record.offset, batch.recordAt(index).key)
      }
    }
    if (order === null) window.admit(endOffset)
    else window.skip({ startOffset: window.nextOffset, endOffset })
    if (window.limit !== null) learnKeys(window, span, indexed())
  }
}

/** Passes the keys of a batch's records in a span to the limit for each key. The key of a named job only places it. */
export function learnKeys(window: DeliveryWindow, span: OffsetSpan, batch: IndexedBatch): void {
  const keyOf = (offset: number): Uint8Array | null => {
    const index = batch.indexOf(offset)
    if (batch.offsetAt(index) !== offset) return null
    const record = batch.recordAt(index)
    return batch.hasNames && jobNameOf(record.headers) !== null ? null : record.key
  }
  window.learnKeys(span, keyOf, batch.maxTimestamp)
}

/**
 * Whether a batch contains named jobs. A queue without delays avoids decoding batches, so it checks only those with log append
 * time, which Produce sets on every batch with names.
 */
function hasNames(stored: Uint8Array, config: ShareConfig, indexed: () => IndexedBatch): boolean {
  if (!config.honorsNotBefore && !isLogAppendTime(attributesAt(stored, 0))) return false
  try {
    return indexed().hasNames
  } catch (error) {
    // Treat an undecodable batch as having no names. As in `chunkOf`, the client gets the batch as it is stored.
    if (error instanceof RecordError) return false
    throw error
  }
}

function chunkOf(stored: Uint8Array, locked: readonly OffsetSpan[], indexed: () => IndexedBatch): Uint8Array {
  if (sizeOf(locked[0]!) > lastOffsetAt(stored, 0) - baseOffsetAt(stored, 0)) return stored
  try {
    const selection = indexed().select(locked)
    return stored.length <= STORED_SIZE_FACTOR * selection.length ? stored : selection
  } catch (error) {
    // Send the batch as it is stored. The client reports it if it is corrupt, and may be able to decode a batch that is too large
    // for the broker.
    if (error instanceof RecordError) return stored
    throw error
  }
}

export function* batchesOf({ chunks }: LogSlice): IterableIterator<Uint8Array> {
  for (const chunk of chunks) yield* splitBatches(chunk)
}

/** Loads the compression codecs that the slice's batches need. */
export async function loadCodecs(codecs: CodecSet, slice: LogSlice): Promise<void> {
  for (const batch of batchesOf(slice)) {
    const missing = codecs.findMissing(attributesAt(batch, 0))
    if (missing !== null) await codecs.load(missing)
  }
}

/**
 * Whether a batch has records to deliver: it is not a control batch, empty or aborted. Only a `read_committed` slice lists
 * aborted transactions.
 */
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
