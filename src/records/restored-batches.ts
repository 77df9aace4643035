/** Converts stored batches to backup batches, and checks that restored batches form a contiguous part of a log. */
import { sealCrc } from './batch-builder.ts'
import { fillerBatch, isFiller } from './batch-filter.ts'
import {
  attributesOf,
  BATCH_HEADER_BYTES,
  codecId,
  isControl,
  isTransactional,
  NO_LEADER_EPOCH,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  readBatchHeader,
  writeBatchHeader,
  type BatchHeader,
} from './batch-header.ts'
import { findBatchFault } from './batch-validator.ts'
import { CODEC_NAMES } from './compression/codec.ts'
import { isStorableTimestamp } from './record-walk.ts'
import { readMarkerAt } from './control-batch.ts'
import { RecordError } from './record-error.ts'

const TRANSACTIONAL = attributesOf({ isTransactional: true })
export const FILLER_OFFSETS_MAX = 2 ** 31 - 1
/** The most batches in one restore request, which is about as many as fit into 1 MiB. */
export const BATCHES_MAX = 16_384

/** The producer IDs of mirrored transactions begin here. No cluster issues one that high. */
export const MIRRORED_PRODUCER_ID_MIN = 2 ** 52

interface Mirror {
  readonly isConsistent: boolean
}

/** Removes the producer, transaction and leader epoch, which mean nothing in another log. @param batch - Changed in place. */
export function detachBatch(batch: Uint8Array): void {
  writeBatchHeader(batch, 0, detachedHeader(readBatchHeader(batch)))
  sealCrc(batch)
}

export function detachedHeader(header: BatchHeader): BatchHeader {
  return {
    ...header,
    leaderEpoch: NO_LEADER_EPOCH,
    attributes: header.attributes & ~TRANSACTIONAL,
    producerId: NO_PRODUCER_ID,
    producerEpoch: NO_PRODUCER_EPOCH,
    baseSequence: NO_SEQUENCE,
  }
}

/**
 * Checks the headers and CRCs of restored batches (see `detachBatch`), but not their records, and covers gaps in their offsets
 * with fillers (empty batches).
 *
 * @param mirror - A mirror may send fillers, and a consistent one the transactions of mirrored producers.
 * @returns Views of the batches, with fillers, that cover `[startOffset, endOffset)` exactly; or what is wrong.
 */
export function withFillers(
  bytes: Uint8Array,
  startOffset: number,
  endOffset: number,
  mirror: Mirror | null = null,
): Uint8Array[] | string {
  const batches: Uint8Array[] = []
  let nextOffset = startOffset
  const fillTo = (offset: number): void => {
    for (; nextOffset < offset; nextOffset = Math.min(offset, nextOffset + FILLER_OFFSETS_MAX))
      batches.push(
        fillerBatch(nextOffset, Math.min(offset, nextOffset + FILLER_OFFSETS_MAX), NO_LEADER_EPOCH),
      )
  }
  for (let position = 0, count = 1; position < bytes.length; count++) {
    if (count > BATCHES_MAX) return `the request has more than ${BATCHES_MAX} batches`
    const fault = findBatchFault(bytes, position, bytes.length - position)
    if (fault !== null) return fault
    const header = readBatchHeader(bytes, position)
    const { baseOffset, lastOffsetDelta, batchSize } = header
    if (baseOffset < nextOffset || baseOffset + lastOffsetDelta >= endOffset)
      return `the batch at offset ${baseOffset} is not within offsets ${nextOffset} to ${endOffset}`
    const unfit = findUnfitness(bytes.subarray(position, position + batchSize), header, mirror)
    if (unfit !== null) return `the batch at offset ${baseOffset} ${unfit}`
    fillTo(baseOffset)
    batches.push(bytes.subarray(position, position + batchSize))
    nextOffset = baseOffset + lastOffsetDelta + 1
    position += batchSize
  }
  fillTo(endOffset)
  return batches
}

function findUnfitness(batch: Uint8Array, header: BatchHeader, mirror: Mirror | null): string | null {
  const { attributes, producerId, producerEpoch, recordCount, batchSize, maxTimestamp } = header
  const isMirrored =
    mirror?.isConsistent === true &&
    isTransactional(attributes) &&
    Number.isSafeInteger(producerId) &&
    producerId >= MIRRORED_PRODUCER_ID_MIN &&
    producerEpoch >= 0
  if (!isMirrored && (isControl(attributes) || isTransactional(attributes) || producerId !== NO_PRODUCER_ID))
    return 'belongs to a producer or a transaction'
  if (isControl(attributes) && !isReadableMarker(batch)) return 'is no transaction marker'
  if (CODEC_NAMES[codecId(attributes)] === undefined) return 'has an unknown codec'
  if (!isStorableTimestamp(maxTimestamp)) return 'has an invalid timestamp'
  if (mirror !== null && isFiller(header) && batchSize === BATCH_HEADER_BYTES) return null
  return recordCount === 0 || batchSize === BATCH_HEADER_BYTES ? 'has no records' : null
}

function isReadableMarker(batch: Uint8Array): boolean {
  try {
    return readMarkerAt(batch, 0) !== null
  } catch (error) {
    if (error instanceof RecordError) return false
    throw error
  }
}
