/**
 * Removes records from a stored batch. This is the only place where the broker rewrites the batches of clients.
 *
 * The batch keeps its base offset, last offset, leader epoch, producer ID, epoch, base sequence and codec. Each retained record
 * keeps its offset, timestamp, key, value and headers. The record count, the largest timestamp and the CRC change. Setting a
 * delete horizon replaces the base timestamp with that horizon, and so changes all timestamp deltas (KIP-534).
 *
 * A batch without records keeps only its header. There are two kinds:
 *
 *   emptied   has a producer, and preserves that producer's sequence numbers
 *   filler    has no producer, and records that the offsets from base to last no longer hold records. The
 *             offsets of a log thus stay contiguous after compaction, so a gap always means a loss.
 *
 * A batch of any kind from which an expired tombstone was removed has a delete horizon of 0: see `hadTombstone`.
 *
 * Kafka clients can read empty batches, because Kafka's own compaction leaves the first kind.
 */
import { varintSize, varlongSize, writeVarint, writeVarlong } from '../bytes/varint.ts'
import { sealCrc } from './batch-builder.ts'
import {
  attributesAt,
  baseTimestampAt,
  BATCH_HEADER_BYTES,
  type BatchHeader,
  codecId,
  hasDeleteHorizon,
  isControl,
  isLogAppendTime,
  MAGIC,
  NO_PRODUCER_EPOCH,
  NO_PRODUCER_ID,
  NO_SEQUENCE,
  NO_TIMESTAMP,
  readBatchHeader,
  withDeleteHorizon,
  writeBatchHeader,
} from './batch-header.ts'
import type { CodecSet } from './compression/codec-set.ts'
import { RecordSpans } from './record-span.ts'
import { RecordError } from './record-error.ts'

export type FilteredBatch =
  /** The batch needs no change. */
  | { readonly kind: 'whole' }
  | { readonly kind: 'rewritten'; readonly batch: Uint8Array }
  /** No record is left. */
  | { readonly kind: 'empty' }

/**
 * The producer epoch that marks a filler (an empty batch that covers removed offsets) as replacing a transaction marker. Readers
 * ignore the epoch of a batch without a producer.
 */
const REPLACED_MARKER_EPOCH = 0

/**
 * The delete horizon that marks a batch from which a tombstone was removed. It lies in the past on every clock, so readers that
 * do not know this meaning treat the batch normally.
 */
const REMOVED_TOMBSTONE_HORIZON_MS = 0

const WHOLE: FilteredBatch = { kind: 'whole' }
const EMPTY: FilteredBatch = { kind: 'empty' }

/**
 * Keeps the records for which `keeps` holds.
 *
 * @param batch - A whole batch, header and CRC checked; not changed.
 * @param horizonMs - The delete horizon to set if a tombstone or a marker stays and the batch has none yet. Null sets none.
 * @param removedTombstone - Called after the last `keeps`: whether to mark the batch for `hadTombstone`.
 * @throws {RecordError} If the records cannot be read: then nothing is known of them.
 */
export function filterBatch(
  batch: Uint8Array,
  codecs: CodecSet,
  keeps: (record: RecordSpans) => boolean,
  horizonMs: number | null,
  removedTombstone: () => boolean = () => false,
): FilteredBatch {
  const stored = readBatchHeader(batch)
  const spans = new RecordSpans(batch, codecs)
  /** Four numbers for each retained record: its attributes, its timestamp, and the start and end of the bytes that are copied unchanged. */
  const kept: number[] = []
  let hasTombstone = false
  while (spans.next()) {
    if (!keeps(spans)) continue
    kept.push(spans.attributes, spans.timestamp, spans.restStart, spans.end)
    if (spans.isTombstone) hasTombstone = true
  }
  if (kept.length === 0) return EMPTY
  if (removedTombstone())
    return {
      kind: 'rewritten',
      batch: rebuild(stored, spans.bytes, kept, codecs, REMOVED_TOMBSTONE_HORIZON_MS),
    }
  // Drop a delete horizon that is not a safe integer. The first release wrote such horizons for delete.retention.ms=2^63-1, and
  // its clients cannot read the resulting timestamp deltas.
  const dropsHorizon = hasDeleteHorizon(stored.attributes) && !Number.isSafeInteger(stored.baseTimestamp)
  const header = dropsHorizon
    ? { ...stored, attributes: stored.attributes & ~withDeleteHorizon(0), baseTimestamp: kept[1]! }
    : stored
  const canExpire = hasTombstone || isControl(header.attributes)
  const setsHorizon = canExpire && horizonMs !== null && !hasDeleteHorizon(header.attributes)
  if (kept.length / 4 === header.recordCount && !setsHorizon && !dropsHorizon) return WHOLE
  return {
    kind: 'rewritten',
    batch: rebuild(header, spans.bytes, kept, codecs, setsHorizon ? horizonMs : null),
  }
}

function rebuild(
  header: BatchHeader,
  bytes: Uint8Array,
  kept: readonly number[],
  codecs: CodecSet,
  horizonMs: number | null,
): Uint8Array {
  const baseTimestamp = horizonMs ?? header.baseTimestamp
  let size = BATCH_HEADER_BYTES
  let maxTimestamp = NO_TIMESTAMP
  for (let at = 0; at < kept.length; at += 4) {
    const timestamp = kept[at + 1]!
    if (!Number.isSafeInteger(timestamp) || !Number.isSafeInteger(timestamp - baseTimestamp)) {
      throw new RecordError(
        'RECORDS_RECORD_MALFORMED',
        `Cannot rewrite the batch at offset ${header.baseOffset}: timestamp ${timestamp} is out of range`,
      )
    }
    const body = 1 + varlongSize(timestamp - baseTimestamp) + kept[at + 3]! - kept[at + 2]!
    size += varintSize(body) + body
    maxTimestamp = Math.max(maxTimestamp, timestamp)
  }
  const plain = new Uint8Array(size)
  let position = BATCH_HEADER_BYTES
  for (let at = 0; at < kept.length; at += 4) {
    const delta = kept[at + 1]! - baseTimestamp
    const restStart = kept[at + 2]!
    const end = kept[at + 3]!
    position = writeVarint(plain, position, 1 + varlongSize(delta) + end - restStart)
    plain[position++] = kept[at]!
    position = writeVarlong(plain, position, delta)
    plain.set(bytes.subarray(restStart, end), position)
    position += end - restStart
  }
  const codec = codecs.getFor(header.attributes)
  const batch = codec === null ? plain : withRecords(codec.compress(plain.subarray(BATCH_HEADER_BYTES)))
  writeBatchHeader(batch, 0, {
    ...header,
    batchSize: batch.length,
    attributes: horizonMs === null ? header.attributes : withDeleteHorizon(header.attributes),
    baseTimestamp,
    maxTimestamp: isLogAppendTime(header.attributes) ? header.maxTimestamp : maxTimestamp,
    recordCount: kept.length / 4,
  })
  sealCrc(batch)
  return batch
}

function withRecords(records: Uint8Array): Uint8Array {
  const batch = new Uint8Array(BATCH_HEADER_BYTES + records.length)
  batch.set(records, BATCH_HEADER_BYTES)
  return batch
}

/**
 * Builds the header-only form of a batch that has lost all its records. It keeps the producer, the sequence numbers and the
 * transactional flag.
 */
export function emptiedBatch(header: BatchHeader, removedTombstone = false): Uint8Array {
  return sealed({
    ...header,
    attributes: header.attributes & ~codecId(header.attributes),
    baseTimestamp: hasDeleteHorizon(header.attributes) ? header.baseTimestamp : NO_TIMESTAMP,
    maxTimestamp: NO_TIMESTAMP,
    recordCount: 0,
    ...(removedTombstone ? { baseTimestamp: REMOVED_TOMBSTONE_HORIZON_MS } : {}),
  })
}

/**
 * Builds a filler: an empty batch that stands for the removed offsets `[baseOffset, endOffset)`. They must belong to one leader
 * epoch, and number at most 2^31.
 */
export function fillerBatch(
  baseOffset: number,
  endOffset: number,
  leaderEpoch: number,
  hadMarker = false,
  removedTombstone = false,
): Uint8Array {
  return sealed({
    baseOffset,
    batchSize: BATCH_HEADER_BYTES,
    leaderEpoch,
    magic: MAGIC,
    crc: 0,
    attributes: removedTombstone ? withDeleteHorizon(0) : 0,
    lastOffsetDelta: endOffset - baseOffset - 1,
    baseTimestamp: removedTombstone ? REMOVED_TOMBSTONE_HORIZON_MS : NO_TIMESTAMP,
    maxTimestamp: NO_TIMESTAMP,
    producerId: NO_PRODUCER_ID,
    producerEpoch: hadMarker ? REPLACED_MARKER_EPOCH : NO_PRODUCER_EPOCH,
    baseSequence: NO_SEQUENCE,
    recordCount: 0,
  })
}

/** Whether the batch is a filler, which only records that its offsets hold no records. */
export function isFiller({ attributes, producerId, recordCount }: BatchHeader): boolean {
  return recordCount === 0 && producerId < 0 && !isControl(attributes)
}

/**
 * Whether the batch is a filler (an empty batch that covers removed offsets) whose offsets held a transaction marker. No
 * transaction of the compacted log is open across such a filler.
 */
export function replacesMarker(header: BatchHeader): boolean {
  return isFiller(header) && header.producerEpoch === REPLACED_MARKER_EPOCH
}

/** Whether compaction has removed a tombstone from the batch's offsets. The same log holds no older record of its key. */
export function hadTombstone(bytes: Uint8Array, at: number): boolean {
  return (
    hasDeleteHorizon(attributesAt(bytes, at)) && baseTimestampAt(bytes, at) === REMOVED_TOMBSTONE_HORIZON_MS
  )
}

function sealed(header: BatchHeader): Uint8Array {
  const batch = new Uint8Array(BATCH_HEADER_BYTES)
  writeBatchHeader(batch, 0, { ...header, batchSize: BATCH_HEADER_BYTES })
  sealCrc(batch)
  return batch
}
