/**
 * The header of a batch that a producer sent: what is checked before the records are read (produced-records.ts), and what is
 * corrected afterwards. Base offset and leader epoch may hold anything, because the leader assigns both. Data plane.
 *
 * @see KIP-98 (format), KIP-32 (timestamps), docs/development/faults.md X24.
 */
import { sealCrc } from './batch-builder.ts'
import {
  attributesOf,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  codecId,
  hasDeleteHorizon,
  isControl,
  isTransactional,
  LOG_OVERHEAD_BYTES,
  MAGIC,
  magicAt,
  NO_PRODUCER_ID,
  readBatchHeader,
  writeBatchHeader,
  type BatchHeader,
} from './batch-header.ts'
import { findCrcFault } from './batch-validator.ts'
import { CODEC_NAMES } from './compression/codec.ts'
import { fitWindows } from './compression/zstd-frames.ts'
import { reject, type BatchRejection } from './produce-rejection.ts'
import type { ValidRecords } from './produced-records.ts'
import { isStorableTimestamp } from './record-walk.ts'

/** The smallest entry of any message format. Kafka reports a smaller size as corruption. */
const ENTRY_BYTES_MIN = 26
const LOG_APPEND_TIME = attributesOf({ isLogAppendTime: true })

/**
 * Checks that the bytes are exactly one undamaged batch.
 *
 * @param batchBytesMax - `max.message.bytes`.
 */
export function checkFraming(bytes: Uint8Array, batchBytesMax: number): BatchRejection | null {
  const size = bytes.length < LOG_OVERHEAD_BYTES ? BATCH_HEADER_BYTES : batchSizeAt(bytes, 0)
  if (size < ENTRY_BYTES_MIN) return reject('CORRUPT_MESSAGE', `its size of ${size} bytes is invalid`)
  if (size > bytes.length)
    return reject('INVALID_RECORD', `it is truncated to ${bytes.length} of ${size} bytes`)
  const magic = magicAt(bytes, 0)
  if (magic !== MAGIC) {
    // Formats 0 and 1 come from old clients; any other number is corruption.
    const error = magic < MAGIC ? 'INVALID_RECORD' : 'CORRUPT_MESSAGE'
    return reject(error, `its format (magic) is ${magic}, expected ${MAGIC}`)
  }
  if (size < BATCH_HEADER_BYTES) return reject('CORRUPT_MESSAGE', `its size of ${size} bytes is invalid`)
  if (size < bytes.length) {
    return reject('INVALID_RECORD', `${bytes.length - size} bytes follow it. Send one batch per partition`)
  }
  if (size > batchBytesMax) {
    return reject('MESSAGE_TOO_LARGE', `it has ${size} bytes, and max.message.bytes is ${batchBytesMax}`)
  }
  const crcFault = findCrcFault(bytes, 0)
  return crcFault === null ? null : reject('CORRUPT_MESSAGE', crcFault)
}

/** @param acceptsZstd - False below Produce version 7 (KIP-110). */
export function checkHeader(header: BatchHeader, acceptsZstd: boolean): BatchRejection | null {
  const { attributes, recordCount, lastOffsetDelta, producerId, producerEpoch, baseSequence } = header
  const codec = CODEC_NAMES[codecId(attributes)]
  if (codec === undefined)
    return reject('UNSUPPORTED_COMPRESSION_TYPE', `codec id ${codecId(attributes)} is unknown`)
  if (codec === 'zstd' && !acceptsZstd)
    return reject('UNSUPPORTED_COMPRESSION_TYPE', 'zstd requires Produce version 7 or later')
  if (isControl(attributes)) return reject('INVALID_RECORD', 'only brokers write control batches')
  if (hasDeleteHorizon(attributes)) return reject('INVALID_RECORD', 'only compaction sets a delete horizon')
  if (isTransactional(attributes) && producerId < 0)
    return reject('INVALID_RECORD', 'it is transactional but has no producer id')
  if (recordCount <= 0) return reject('INVALID_RECORD', `its record count is ${recordCount}`)
  if (lastOffsetDelta !== recordCount - 1) {
    return reject(
      'INVALID_RECORD',
      `its last offset delta is ${lastOffsetDelta}, expected ${recordCount - 1}`,
    )
  }
  if (producerId < NO_PRODUCER_ID || !Number.isSafeInteger(producerId)) {
    return reject('INVALID_RECORD', `its producer id is ${producerId}, expected -1 to 2^53 - 1`)
  }
  // Check the epoch and sequence only if there is a producer ID: kafkajs sends 0 for both without one.
  if (producerId >= 0 && (producerEpoch < 0 || baseSequence < 0)) {
    return reject(
      'INVALID_RECORD',
      `producer ${producerId} has epoch ${producerEpoch} and base sequence ${baseSequence}, expected 0 or more`,
    )
  }
  return null
}

/**
 * Returns the batch as the log stores it, with its header corrected. Retention and lookups by time rely on `maxTimestamp`, which
 * Sarama leaves unset and kafka-go takes from the last record. A batch that needs no change, the usual case, costs no second CRC pass.
 *
 * @param batch - Changed in place unless its records were recompressed.
 * @param appendTimeMs - Null unless the topic has `message.timestamp.type=LogAppendTime`.
 */
export function finishBatch(
  batch: Uint8Array,
  header: BatchHeader,
  records: ValidRecords,
  appendTimeMs: number | null,
): { readonly batch: Uint8Array; readonly header: BatchHeader } {
  const { recompressed, zstdWindowBytes } = records
  const maxTimestamp = appendTimeMs ?? records.maxTimestamp
  let attributes =
    appendTimeMs === null ? header.attributes & ~LOG_APPEND_TIME : header.attributes | LOG_APPEND_TIME
  const keepsRecords = recompressed === null && zstdWindowBytes === undefined
  if (keepsRecords && attributes === header.attributes && maxTimestamp === header.maxTimestamp) {
    return { batch, header }
  }
  if (zstdWindowBytes !== undefined) fitWindows(batch.subarray(BATCH_HEADER_BYTES), zstdWindowBytes)
  let stored = batch
  if (recompressed !== null) {
    stored = new Uint8Array(BATCH_HEADER_BYTES + recompressed.block.length)
    stored.set(recompressed.block, BATCH_HEADER_BYTES)
    attributes += recompressed.codecId - codecId(attributes)
  }
  // Replace an unusable base timestamp. With LogAppendTime it is not validated and readers ignore it, but compaction computes
  // deltas from it.
  const baseTimestamp = isStorableTimestamp(header.baseTimestamp) ? header.baseTimestamp : maxTimestamp
  writeBatchHeader(stored, 0, {
    ...header,
    batchSize: stored.length,
    attributes,
    baseTimestamp,
    maxTimestamp,
  })
  sealCrc(stored)
  return { batch: stored, header: readBatchHeader(stored, 0) }
}
