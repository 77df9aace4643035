/**
 * Locates the records of a batch for compaction. For each record it finds the key, whether there is a value, and the bytes (the
 * "rest") that can be copied unchanged into a batch with the same base offset. Nothing else is decoded.
 *
 *   record := length | attributes | timestampDelta | offsetDelta | key | value | headers
 *                                                    └─────────── rest: counts from the base offset only ──┘
 *
 * It makes the same checks as `record-reader.ts`, except that record headers are copied without being parsed. The record format
 * is described in record-walk.ts.
 */
import {
  attributesAt,
  baseOffsetAt,
  BATCH_HEADER_BYTES,
  baseTimestampAt,
  batchSizeAt,
  isLogAppendTime,
  lastOffsetDeltaAt,
  maxTimestampAt,
  recordCountAt,
} from './batch-header.ts'
import type { CodecSet } from './compression/codec-set.ts'
import { RecordError } from './record-error.ts'
import { INFLATED_BYTES_MAX } from './record-reader.ts'
import { RECORD_BYTES_MIN } from './record-walk.ts'
import { VarintCursor } from './varint-cursor.ts'

/** A cursor over records. Its fields are those of the record that `next` last moved to. */
export class RecordSpans {
  /** Holds the records: the batch, or its decompressed content. */
  readonly bytes: Uint8Array
  offset = -1
  /** In ms since the Unix epoch; -1 for none. */
  timestamp = -1
  /** A view of `bytes`. */
  key: Uint8Array | null = null
  /** Whether the record has a null value, and so deletes its key. */
  isTombstone = false
  attributes = 0
  /** The position of the record's offset delta. The bytes from there to the record's `end` can be copied unchanged into a compacted batch. */
  restStart = 0
  end = 0
  readonly #cursor: VarintCursor
  readonly #baseOffset: number
  readonly #lastOffsetDelta: number
  readonly #baseTimestamp: number
  readonly #usesAppendTime: boolean
  #remaining: number
  #offsetDelta = -1

  /**
   * @param batch - A whole batch whose header and CRC were checked; what follows its end is ignored.
   * @param codecs - Has the batch's codec loaded.
   * @throws {RecordError} As `decodeRecords`.
   */
  constructor(batch: Uint8Array, codecs: CodecSet) {
    const size = batchSizeAt(batch, 0)
    const attributes = attributesAt(batch, 0)
    this.#remaining = recordCountAt(batch, 0)
    const codec = codecs.getFor(attributes)
    const isPlain = codec === null || this.#remaining === 0
    this.bytes = isPlain
      ? batch
      : codec.decompress(batch.subarray(BATCH_HEADER_BYTES, size), INFLATED_BYTES_MAX)
    const start = isPlain ? BATCH_HEADER_BYTES : 0
    this.#cursor = new VarintCursor(this.bytes, start, isPlain ? size : this.bytes.length)
    this.#baseOffset = baseOffsetAt(batch, 0)
    this.#lastOffsetDelta = lastOffsetDeltaAt(batch, 0)
    this.#usesAppendTime = isLogAppendTime(attributes)
    this.#baseTimestamp = this.#usesAppendTime ? maxTimestampAt(batch, 0) : baseTimestampAt(batch, 0)
    if (this.#remaining * RECORD_BYTES_MIN > this.#cursor.end - start) {
      this.#fail(`it claims ${this.#remaining} records in ${this.#cursor.end - start} bytes`)
    }
  }

  /** Moves to the next record; returns false after the last one. @throws {RecordError} `RECORDS_RECORD_MALFORMED`. */
  next(): boolean {
    const cursor = this.#cursor
    if (this.#remaining === 0) {
      if (cursor.position !== cursor.end)
        this.#fail(`${cursor.end - cursor.position} bytes follow the last record`)
      return false
    }
    this.#remaining--
    const length = cursor.varint()
    this.end = cursor.position + length
    if (length < RECORD_BYTES_MIN - 1 || this.end > cursor.end) this.#fail(`a record claims ${length} bytes`)
    this.attributes = cursor.bytes[cursor.position++]!
    const timestampDelta = cursor.varlong()
    this.timestamp = this.#usesAppendTime ? this.#baseTimestamp : this.#baseTimestamp + timestampDelta
    this.restStart = cursor.position
    const offsetDelta = cursor.varint()
    if (offsetDelta <= this.#offsetDelta || offsetDelta > this.#lastOffsetDelta) {
      this.#fail(`offset delta ${offsetDelta} follows ${this.#offsetDelta}`)
    }
    this.#offsetDelta = offsetDelta
    this.offset = this.#baseOffset + offsetDelta
    this.key = this.#byteString()
    this.isTombstone = this.#byteString() === null
    if (cursor.position >= this.end) this.#fail('a record has no header count')
    cursor.position = this.end
    return true
  }

  #byteString(): Uint8Array | null {
    const cursor = this.#cursor
    const length = cursor.varint()
    if (length === -1) return null
    const start = cursor.position
    if (length < 0 || length > this.end - start)
      this.#fail(`a byte string claims ${length} of ${this.end - start} bytes`)
    cursor.position = start + length
    return cursor.bytes.subarray(start, start + length)
  }

  #fail(fault: string): never {
    throw new RecordError(
      'RECORDS_RECORD_MALFORMED',
      `Cannot read the batch at offset ${this.#baseOffset}: ${fault}`,
    )
  }
}
