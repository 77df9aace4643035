/**
 * Builds record batches: the hot path of the producer. Records are encoded straight into one growing buffer
 * after space reserved for the header, so that sealing an uncompressed batch copies nothing and the CRC is
 * computed once, over all of it.
 *
 *   buffer := room for the header: 61 | record | record | …          (record-walk.ts has the record layout)
 *
 * The producer checks the size before it adds a record: `sizeBytes + sizeOf(record)` is exactly what the
 * batch would take uncompressed. The base timestamp is the first record's; the largest is tracked. Offsets
 * count from 0: the leader assigns the base.
 *
 * Measured with Node 20: 50 to 60 ns for a record of 100 bytes: size, varints, copy and its share of the CRC.
 */
import { crc32c } from '../bytes/crc32c.ts'
import { utf8Size, writeUtf8 } from '../bytes/utf8.ts'
import { varintSize, varlongSize, writeVarint, writeVarlong } from '../bytes/varint.ts'
import {
  attributesOf,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  CRC_RANGE_START,
  MAGIC,
  NO_LEADER_EPOCH,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  setCrcAt,
  setProducerFieldsAt,
  writeBatchHeader,
} from './batch-header.ts'
import type { Codec } from './compression/codec.ts'
import { RecordError } from './record-error.ts'

/** The initial capacity of a builder, in bytes: Kafka's default `batch.size`, so that most batches never grow. */
const INITIAL_BYTES = 16_384

/**
 * The largest batch that the builder makes, in bytes. It is a quarter of the int32 range, so that doubling the buffer cannot
 * overflow a batch's length.
 */
export const BATCH_BYTES_MAX = 0x2000_0000

/** Up to this many bytes, a loop copies faster than `Uint8Array.set`, whose call costs 13 to 15 ns. */
const LOOP_COPY_BYTES_MAX = 8

/**
 * The largest allowed timestamp in ms (in the year 287,396). It is one less than the largest safe integer, so that its delta to
 * -1 is also safe.
 */
export const TIMESTAMP_MS_MAX = Number.MAX_SAFE_INTEGER - 1

export interface RecordHeader {
  readonly key: string
  readonly value: Uint8Array | null
}

/** A record to append. Its bytes are borrowed until `append` returns. */
export interface RecordInput {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  /** In ms since the Unix epoch; -1 for none. */
  readonly timestamp: number
  readonly headers?: readonly RecordHeader[] | undefined
}

export interface SealOptions {
  /** The codec that compresses the records. It is not applied if it would not make them smaller. */
  readonly codec?: Codec | null
  readonly producerId?: number | undefined
  readonly producerEpoch?: number | undefined
  readonly baseSequence?: number
  readonly isTransactional?: boolean
}

const EMPTY = new Uint8Array(0)

export class BatchBuilder {
  #buffer: Uint8Array = EMPTY
  readonly #initialBytes: number
  #position = BATCH_HEADER_BYTES
  #recordCount = 0
  #baseTimestamp = NO_TIMESTAMP
  #maxTimestamp = NO_TIMESTAMP

  /**
   * @param initialBytes - The capacity that is allocated at the first record, unless that record needs more.
   *   Pass the size of the largest batch to be built, if known.
   */
  constructor(initialBytes = INITIAL_BYTES) {
    this.#initialBytes = initialBytes
  }

  /** The size that the batch would have if it were sealed now without compression; `BATCH_HEADER_BYTES` when empty. */
  get sizeBytes(): number {
    return this.#position
  }

  get recordCount(): number {
    return this.#recordCount
  }

  /** Timestamp of the first record in ms, -1 when there is none. */
  get baseTimestamp(): number {
    return this.#baseTimestamp
  }

  /** Largest timestamp of the records in ms, -1 when there is none. */
  get maxTimestamp(): number {
    return this.#maxTimestamp
  }

  /** Bytes by which appending `record` now would grow the batch. Depends on the records before it. */
  sizeOf(record: RecordInput): number {
    const bodySize = this.#bodySizeOf(record)
    return varintSize(bodySize) + bodySize
  }

  /**
   * Appends a record.
   *
   * @throws {RecordError} `RECORDS_TIMESTAMP_INVALID`; `RECORDS_TOO_LARGE` past `BATCH_BYTES_MAX`. The batch is
   *   unchanged then.
   */
  append(record: RecordInput): void {
    const { key, value, timestamp, headers } = record
    if (!Number.isSafeInteger(timestamp) || timestamp < NO_TIMESTAMP || timestamp > TIMESTAMP_MS_MAX) {
      throw new RecordError(
        'RECORDS_TIMESTAMP_INVALID',
        `Cannot append a record: timestamp is ${timestamp}, expected an integer of milliseconds from ${NO_TIMESTAMP} to ${TIMESTAMP_MS_MAX}`,
      )
    }
    const bodySize = this.#bodySizeOf(record)
    const endPosition = this.#position + varintSize(bodySize) + bodySize
    if (endPosition > this.#buffer.length) this.#grow(endPosition)
    if (this.#recordCount === 0) this.#baseTimestamp = this.#maxTimestamp = timestamp
    else if (timestamp > this.#maxTimestamp) this.#maxTimestamp = timestamp

    const buffer = this.#buffer
    let position = writeVarint(buffer, this.#position, bodySize)
    buffer[position++] = 0 // record attributes: unused in format 2
    position = writeVarlong(buffer, position, timestamp - this.#baseTimestamp)
    position = writeVarint(buffer, position, this.#recordCount)
    position = writeBytes(buffer, position, key)
    position = writeBytes(buffer, position, value)
    if (headers === undefined) buffer[position] = 0
    else writeHeaders(buffer, position, headers)
    this.#position = endPosition
    this.#recordCount++
  }

  /**
   * Makes the batch and empties the builder.
   *
   * @returns The batch, which belongs to the caller. An uncompressed batch takes over the builder's buffer; pass it to `recycle`
   * once the batch is acknowledged, so that the builder need not allocate
   *   a new one.
   * @throws {RecordError} `RECORDS_BATCH_MALFORMED` when there are no records.
   */
  seal(options: SealOptions = {}): Uint8Array {
    if (this.#recordCount === 0) {
      throw new RecordError(
        'RECORDS_BATCH_MALFORMED',
        'Cannot seal a batch: it has no records, expected at least one',
      )
    }
    const plain = this.#buffer.subarray(0, this.#position)
    const batch = this.#compressed(plain, options.codec ?? null)
    writeBatchHeader(batch, 0, {
      baseOffset: 0,
      batchSize: batch.length,
      leaderEpoch: NO_LEADER_EPOCH,
      magic: MAGIC,
      crc: 0,
      attributes: attributesOf({
        codecId: batch === plain ? 0 : options.codec!.id,
        isTransactional: options.isTransactional ?? false,
      }),
      lastOffsetDelta: this.#recordCount - 1,
      baseTimestamp: this.#baseTimestamp,
      maxTimestamp: this.#maxTimestamp,
      producerId: options.producerId ?? NO_PRODUCER_ID,
      producerEpoch: options.producerEpoch ?? NO_PRODUCER_EPOCH,
      baseSequence: options.baseSequence ?? NO_SEQUENCE,
      recordCount: this.#recordCount,
    })
    sealCrc(batch)
    if (batch === plain) this.#buffer = EMPTY
    this.clear()
    return batch
  }

  /** Drops all records and keeps the buffer. */
  clear(): void {
    this.#position = BATCH_HEADER_BYTES
    this.#recordCount = 0
    this.#baseTimestamp = NO_TIMESTAMP
    this.#maxTimestamp = NO_TIMESTAMP
  }

  /** Bytes of memory that the builder holds. */
  get capacity(): number {
    return this.#buffer.length
  }

  /**
   * Reuses the memory of a batch that this builder sealed and that is no longer in use. Ignored while the
   * builder holds records or has a buffer at least as large.
   */
  recycle(batch: Uint8Array): void {
    const capacity = batch.buffer.byteLength
    if (this.#recordCount > 0 || capacity <= this.#buffer.length || batch.byteOffset !== 0) return
    this.#buffer = new Uint8Array(batch.buffer)
  }

  #compressed(plain: Uint8Array, codec: Codec | null): Uint8Array {
    if (codec === null) return plain
    const records = codec.compress(plain.subarray(BATCH_HEADER_BYTES))
    if (BATCH_HEADER_BYTES + records.length >= plain.length) return plain
    const batch = new Uint8Array(BATCH_HEADER_BYTES + records.length)
    batch.set(records, BATCH_HEADER_BYTES)
    return batch
  }

  #bodySizeOf({ key, value, timestamp, headers }: RecordInput): number {
    const timestampDelta = this.#recordCount === 0 ? 0 : timestamp - this.#baseTimestamp
    return (
      1 +
      (timestampDelta === (timestampDelta | 0) ? varintSize(timestampDelta) : varlongSize(timestampDelta)) +
      varintSize(this.#recordCount) +
      bytesSize(key) +
      bytesSize(value) +
      (headers === undefined ? 1 : headersSize(headers))
    )
  }

  /** Grows the buffer by doubling, so that building a batch of n bytes copies at most 2n. */
  #grow(sizeMin: number): void {
    if (sizeMin > BATCH_BYTES_MAX) {
      throw new RecordError(
        'RECORDS_TOO_LARGE',
        `Cannot append a record: the batch would be ${sizeMin} bytes, expected at most ${BATCH_BYTES_MAX}`,
      )
    }
    const grown = new Uint8Array(Math.max(sizeMin, 2 * this.#buffer.length, this.#initialBytes))
    if (this.#recordCount > 0) grown.set(this.#buffer.subarray(0, this.#position))
    this.#buffer = grown
  }
}

/**
 * Gives a sealed batch another producer identity in place, as an idempotent producer must when its epoch was bumped
 * before the batch could be sent, and computes the CRC again.
 */
export function setProducerFields(
  batch: Uint8Array,
  producerId: number,
  producerEpoch: number,
  baseSequence: number,
): void {
  setProducerFieldsAt(batch, 0, producerId, producerEpoch, baseSequence)
  sealCrc(batch)
}

/** Computes the CRC of the batch at `position` and writes it. */
export function sealCrc(bytes: Uint8Array, position = 0): void {
  const end = position + batchSizeAt(bytes, position)
  setCrcAt(bytes, position, crc32c(bytes, position + CRC_RANGE_START, end))
}

function bytesSize(bytes: Uint8Array | null): number {
  return bytes === null ? 1 : varintSize(bytes.length) + bytes.length
}

function writeBytes(buffer: Uint8Array, position: number, bytes: Uint8Array | null): number {
  if (bytes === null) {
    buffer[position] = 1 // 1 is the zigzag encoding of -1, the length that stands for null.
    return position + 1
  }
  const length = bytes.length
  position = writeVarint(buffer, position, length)
  if (length <= LOOP_COPY_BYTES_MAX)
    for (let index = 0; index < length; index++) buffer[position + index] = bytes[index]!
  else buffer.set(bytes, position)
  return position + length
}

function headersSize(headers: readonly RecordHeader[]): number {
  let size = varintSize(headers.length)
  for (const { key, value } of headers) {
    const keySize = utf8Size(key)
    size += varintSize(keySize) + keySize + bytesSize(value)
  }
  return size
}

function writeHeaders(buffer: Uint8Array, start: number, headers: readonly RecordHeader[]): void {
  let position = writeVarint(buffer, start, headers.length)
  for (const { key, value } of headers) {
    const keySize = utf8Size(key)
    position = writeVarint(buffer, position, keySize)
    writeUtf8(buffer, position, key, keySize)
    position = writeBytes(buffer, position + keySize, value)
  }
}
