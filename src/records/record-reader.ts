/**
 * Reads the records of a batch: the consumer's side. Keys, values and header values are views of the batch (or of the
 * decompressed block). `readRecords` gives a cursor that holds one record at a time and allocates nothing but these views;
 * `decodeRecords` an iterator of records. Data plane.
 *
 * The input is not trusted. Every length is checked against the record's end, each record against the batch's end, the record
 * count against the available bytes, and the decompressed size against `sizeMax`.
 *
 * After compaction a batch has gaps: offsets ascend within `[baseOffset, lastOffset]`, and the record count may be lower, even 0.
 * The next offset to fetch is therefore `lastOffsetAt + 1`, and must not be derived from the count.
 *
 * The format of a record is described in record-walk.ts.
 */
import { crc32c } from '../bytes/crc32c.ts'
import { decodeUtf8 } from '../bytes/utf8.ts'
import {
  attributesAt,
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  baseTimestampAt,
  batchSizeAt,
  crcAt,
  CRC_RANGE_START,
  isLogAppendTime,
  lastOffsetDeltaAt,
  maxTimestampAt,
  recordCountAt,
} from './batch-header.ts'
import { findHeaderFault } from './batch-validator.ts'
import type { CodecSet } from './compression/codec-set.ts'
import { RecordError } from './record-error.ts'
import { VarintCursor } from './varint-cursor.ts'
import { RECORD_BYTES_MIN, RECORD_HEADER_BYTES_MIN } from './record-walk.ts'
import type { RecordHeader } from './batch-builder.ts'

/**
 * The default limit on the decompressed size of a batch, in bytes: a hundred times the largest batch that
 * brokers take by default (1 MiB), which is far above real compression ratios and still safe to allocate.
 */
export const INFLATED_BYTES_MAX = 104_857_600

export interface RecordView {
  readonly offset: number
  /** In ms since the Unix epoch; -1 for none. */
  readonly timestamp: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}

/** `Uint8Array` or a subclass. */
export type BytesView = new (buffer: ArrayBufferLike, byteOffset: number, length: number) => Uint8Array

export interface DecodeOptions {
  /** The class of keys, values and header values. Default `Uint8Array`. */
  readonly Bytes?: BytesView
  /** The limit on the batch's decompressed size, in bytes. */
  readonly sizeMax?: number
  /** Verify the CRC-32C first. Default true: TCP's checksum is weak, and a disk's may be absent. */
  readonly checksCrc?: boolean
}

const NO_HEADERS: readonly RecordHeader[] = []

/**
 * Reads one batch.
 *
 * @param batch - Begins with the batch; what follows its end is ignored. The views last as long as these bytes.
 * @param codecs - Must have the batch's codec loaded (see `CodecSet.findMissing`).
 * @returns An iterator that reads as it goes; its `next` throws as this function does, at the first bad record.
 * @throws {RecordError} `RECORDS_CRC_MISMATCH`, `RECORDS_BATCH_MALFORMED`, `RECORDS_RECORD_MALFORMED`,
 *   `RECORDS_CODEC_UNKNOWN`, `RECORDS_CODEC_NOT_LOADED`, `RECORDS_COMPRESSED_MALFORMED`, `RECORDS_TOO_LARGE`.
 */
export function decodeRecords(
  batch: Uint8Array,
  codecs: CodecSet,
  options: DecodeOptions = {},
): RecordIterator {
  return new RecordIterator(readRecords(batch, codecs, options))
}

/** As `decodeRecords`, without an object for each record. */
export function readRecords(batch: Uint8Array, codecs: CodecSet, options: DecodeOptions = {}): RecordCursor {
  const fault = findHeaderFault(batch, 0, batch.length)
  if (fault !== null) throw new RecordError('RECORDS_BATCH_MALFORMED', `Cannot read a batch: ${fault}`)
  const end = batchSizeAt(batch, 0)
  if (options.checksCrc !== false) {
    const actual = crc32c(batch, CRC_RANGE_START, end)
    if (actual !== crcAt(batch, 0)) {
      throw new RecordError(
        'RECORDS_CRC_MISMATCH',
        `Cannot read the batch at offset ${baseOffsetAt(batch, 0)}: its CRC-32C is ${actual}, its header says ${crcAt(batch, 0)}`,
      )
    }
  }
  const codec = codecs.getFor(attributesAt(batch, 0))
  if (codec === null || recordCountAt(batch, 0) === 0)
    return new RecordCursor(batch, batch, BATCH_HEADER_BYTES, end, options.Bytes)
  const records = codec.decompress(
    batch.subarray(BATCH_HEADER_BYTES, end),
    options.sizeMax ?? INFLATED_BYTES_MAX,
  )
  return new RecordCursor(batch, records, 0, records.length, options.Bytes)
}

/** Iterates over the records of a batch, as objects. */
export class RecordIterator implements IterableIterator<RecordView> {
  readonly #cursor: RecordCursor

  /** Use `decodeRecords`. */
  constructor(cursor: RecordCursor) {
    this.#cursor = cursor
  }

  /** Records that are still to come, as the header claims. */
  get remaining(): number {
    return this.#cursor.remaining
  }

  [Symbol.iterator](): this {
    return this
  }

  next(): IteratorResult<RecordView, undefined> {
    const cursor = this.#cursor
    if (!cursor.next()) return { done: true, value: undefined }
    const { offset, timestamp, key, value, headers } = cursor
    return { done: false, value: { offset, timestamp, key, value, headers } }
  }
}

/** A cursor over records. Its fields are those of the record that `next` last moved to. */
export class RecordCursor {
  offset = -1
  /** In ms since the Unix epoch; -1 for none. */
  timestamp = -1
  key: Uint8Array | null = null
  value: Uint8Array | null = null
  headers: readonly RecordHeader[] = NO_HEADERS
  readonly #cursor: VarintCursor
  /** The buffer and byte offset of the cursor's bytes, cached because creating a view from them takes half the time of `subarray`. */
  readonly #buffer: ArrayBufferLike
  readonly #byteOffset: number
  readonly #Bytes: BytesView
  readonly #baseOffset: number
  readonly #lastOffsetDelta: number
  readonly #baseTimestamp: number
  /** Whether the batch uses log append time, so that all records have the same timestamp. */
  readonly #usesAppendTime: boolean
  #remaining: number
  #offsetDelta = -1

  /** Use `readRecords`. @param batch - Holds the header. @param records - Holds the decompressed records in `[start, end)`. */
  constructor(
    batch: Uint8Array,
    records: Uint8Array,
    start: number,
    end: number,
    Bytes: BytesView = Uint8Array,
    count = recordCountAt(batch, 0),
  ) {
    this.#Bytes = Bytes
    this.#usesAppendTime = isLogAppendTime(attributesAt(batch, 0))
    this.#cursor = new VarintCursor(records, start, end)
    this.#buffer = records.buffer
    this.#byteOffset = records.byteOffset
    this.#baseOffset = baseOffsetAt(batch, 0)
    this.#lastOffsetDelta = lastOffsetDeltaAt(batch, 0)
    // The deltas count from `baseTimestamp` even if that field holds a delete horizon.
    this.#baseTimestamp = this.#usesAppendTime ? maxTimestampAt(batch, 0) : baseTimestampAt(batch, 0)
    this.#remaining = count
    if (this.#remaining * RECORD_BYTES_MIN > end - start) {
      throw new RecordError(
        'RECORDS_BATCH_MALFORMED',
        `Cannot read a batch: it claims ${this.#remaining} records in ${end - start} bytes`,
      )
    }
  }

  /** Records that are still to come, as the header claims. */
  get remaining(): number {
    return this.#remaining
  }

  /** @internal The buffer of which the keys, values and header values are views. */
  get buffer(): ArrayBufferLike {
    return this.#buffer
  }

  /** @internal The decompressed size of the records that are still to come. */
  get unreadBytes(): number {
    return this.#cursor.end - this.#cursor.position
  }

  /** @internal Copies the bytes of the unread records to `target`. */
  copyUnread(target: Uint8Array): void {
    target.set(new Uint8Array(this.#buffer, this.#byteOffset + this.#cursor.position, this.unreadBytes))
  }

  /**
   * @internal Returns a cursor over a copy of the next records: as many as fit `bytesMax`, and at least one. Returns this cursor if
   * their lengths are malformed, which `next` then reports.
   */
  copyNext(batch: Uint8Array, bytesMax: number): RecordCursor {
    const { bytes, position: start, end } = this.#cursor
    const scan = new VarintCursor(bytes, start, end)
    let [count, copyEnd] = [0, start]
    for (; count < this.#remaining; count++) {
      if (end - scan.position < RECORD_BYTES_MIN) return this
      const length = scan.varint()
      scan.position += length
      if (length < RECORD_BYTES_MIN - 1 || scan.position > end) return this
      if (count > 0 && scan.position - start > bytesMax) break
      copyEnd = scan.position
    }
    if (count === this.#remaining && copyEnd !== end) return this
    const copy = new Uint8Array(bytes.subarray(start, copyEnd))
    const cursor = new RecordCursor(batch, copy, 0, copy.length, this.#Bytes, count)
    cursor.#offsetDelta = this.#offsetDelta
    return cursor
  }

  /** Moves to the next record; returns false after the last one. @throws {RecordError} `RECORDS_RECORD_MALFORMED`. */
  next(): boolean {
    if (this.#remaining === 0) {
      this.#finish()
      return false
    }
    this.#remaining--
    this.#read()
    return true
  }

  /** Passes over the records before `offset`, which costs a fraction of reading them. `next` reports a malformed one. */
  skipTo(offset: number): void {
    const cursor = this.#cursor
    for (; this.#remaining > 0; this.#remaining--) {
      const start = cursor.position
      const end = cursor.varint() + cursor.position
      cursor.position++
      cursor.varlong()
      const offsetDelta = cursor.varint()
      const isSound =
        cursor.position < end &&
        end <= cursor.end &&
        offsetDelta > this.#offsetDelta &&
        offsetDelta <= this.#lastOffsetDelta
      const isSkipped = isSound && this.#baseOffset + offsetDelta < offset
      cursor.position = isSkipped ? end : start
      if (!isSkipped) return
      this.#offsetDelta = offsetDelta
    }
  }

  #read(): void {
    const cursor = this.#cursor
    const length = cursor.varint()
    const end = cursor.position + length
    if (length < RECORD_BYTES_MIN - 1 || end > cursor.end) this.#fail(`a record claims ${length} bytes`)
    cursor.position++ // attributes: unused in format 2
    const timestampDelta = cursor.varlong()
    const offsetDelta = cursor.varint()
    if (offsetDelta <= this.#offsetDelta || offsetDelta > this.#lastOffsetDelta) this.#failOrder(offsetDelta)
    this.#offsetDelta = offsetDelta
    this.key = this.#bytes(end)
    this.value = this.#bytes(end)
    // Most records have no headers, and so end with a zero byte. Testing for it saves reading an integer.
    if (cursor.position + 1 === end && cursor.bytes[cursor.position] === 0) {
      cursor.position = end
      this.headers = NO_HEADERS
    } else this.headers = this.#headers(end)
    this.offset = this.#baseOffset + offsetDelta
    this.timestamp = this.#usesAppendTime ? this.#baseTimestamp : this.#baseTimestamp + timestampDelta
  }

  /** A nullable byte string as a view. */
  #bytes(end: number): Uint8Array | null {
    const cursor = this.#cursor
    const length = cursor.varint()
    if (length === -1) return null
    const start = cursor.position
    if (length < 0 || length > end - start)
      this.#fail(`a byte string claims ${length} of ${end - start} bytes`)
    cursor.position = start + length
    return new this.#Bytes(this.#buffer, this.#byteOffset + start, length)
  }

  /** Reads the headers, with which a record ends. */
  #headers(end: number): readonly RecordHeader[] {
    const cursor = this.#cursor
    const count = cursor.varint()
    if (count < 0 || count * RECORD_HEADER_BYTES_MIN > end - cursor.position) {
      this.#fail(`a record claims ${count} headers in ${end - cursor.position} bytes`)
    }
    const headers: RecordHeader[] = []
    for (let index = 0; index < count; index++) {
      const key = this.#bytes(end)
      if (key === null) this.#fail('a header key is null')
      headers.push({ key: decodeUtf8(key, 0, key.length), value: this.#bytes(end) })
    }
    if (cursor.position !== end)
      this.#fail(`a record ends ${end - cursor.position} bytes before its length says`)
    return headers
  }

  #failOrder(delta: number): never {
    this.#fail(
      `offset delta ${delta} follows ${this.#offsetDelta}, with ${this.#lastOffsetDelta} as the last`,
    )
  }

  #finish(): void {
    const { position, end } = this.#cursor
    if (position !== end) this.#fail(`${end - position} bytes follow the last record`)
  }

  #fail(fault: string): never {
    throw new RecordError(
      'RECORDS_RECORD_MALFORMED',
      `Cannot read the batch at offset ${this.#baseOffset}: ${fault}`,
    )
  }
}
