/**
 * The batches of a mirror. Their records, offsets, timestamps and codec are the source's. Two header fields are changed:
 *
 *   base sequence   the source's leader epoch + 1, so that the copy records which source history it came from
 *   producer        none. In consistent mode, a transaction keeps its epoch, and its producer ID is raised by 2^52.
 *
 * The sequence field is free for this, because no producer writes with these IDs. Markers, and the fillers (empty batches) that
 * replace aborted records, carry the source epoch too, because a source may lose just those batches and give their offsets to
 * other records.
 */
import { crc32c } from '../bytes/crc32c.ts'
import { sealCrc } from './batch-builder.ts'
import {
  BATCH_HEADER_BYTES,
  codecId,
  hasDeleteHorizon,
  isTransactional,
  NO_LEADER_EPOCH,
  NO_PRODUCER_ID,
  readBatchHeader,
  writeBatchHeader,
} from './batch-header.ts'
import { measureZstd } from './compression/zstd-frames.ts'
import { RecordError } from './record-error.ts'
import { detachedHeader, MIRRORED_PRODUCER_ID_MIN } from './restored-batches.ts'

const SEQUENCE_MAX = 2 ** 31 - 1
const ZSTD = 4

/** Rewrites the header of a source batch for the mirror, as described above. @param batch - Changed in place. */
export function stampBatch(batch: Uint8Array, keepsTransaction: boolean): void {
  const header = readBatchHeader(batch)
  const { attributes, producerId, leaderEpoch } = header
  const kept =
    keepsTransaction && isTransactional(attributes)
      ? { ...header, producerId: MIRRORED_PRODUCER_ID_MIN + (producerId % MIRRORED_PRODUCER_ID_MIN) }
      : detachedHeader(header)
  const baseSequence = Math.min(Math.max(0, leaderEpoch + 1), SEQUENCE_MAX)
  writeBatchHeader(batch, 0, { ...kept, leaderEpoch: NO_LEADER_EPOCH, baseSequence })
  sealCrc(batch)
}

export interface BatchSummary {
  readonly recordCount: number
  readonly lastOffset: number
  /** A checksum of the records and their first timestamp, which is equal for a batch and an unchanged copy. */
  readonly checksum: number
  /**
   * As `checksum`, but ignoring the window sizes in zstd frame headers, which a leader may correct on append. 0 unless the batch
   * has such frames.
   */
  readonly windowlessChecksum: number
  /** Whether compaction has left its records as they were. */
  readonly isOriginal: boolean
  /** Whether a mirror wrote the batch. */
  readonly isMirrored: boolean
  /** The source's leader epoch of the batch, or -1 if unknown. */
  readonly sourceEpoch: number
}

export function summarizeBatch(batch: Uint8Array): BatchSummary {
  const { attributes, recordCount, baseOffset, lastOffsetDelta, baseTimestamp, producerId, baseSequence } =
    readBatchHeader(batch)
  const isMirrored =
    baseSequence >= 0 && (producerId === NO_PRODUCER_ID || producerId >= MIRRORED_PRODUCER_ID_MIN)
  return {
    recordCount,
    lastOffset: baseOffset + lastOffsetDelta,
    checksum: crc32c(batch.subarray(BATCH_HEADER_BYTES)) ^ baseTimestamp,
    windowlessChecksum: codecId(attributes) === ZSTD ? windowlessChecksumOf(batch, baseTimestamp) : 0,
    isOriginal: recordCount === lastOffsetDelta + 1 && !hasDeleteHorizon(attributes),
    isMirrored,
    sourceEpoch: isMirrored ? baseSequence - 1 : -1,
  }
}

function windowlessChecksumOf(batch: Uint8Array, baseTimestamp: number): number {
  const frames = new Uint8Array(batch.subarray(BATCH_HEADER_BYTES))
  try {
    measureZstd(frames, { onWindow: (position) => void (frames[position] = 0) })
  } catch (error) {
    // A leader never corrects the window size of malformed zstd frames, so the plain `checksum` is enough for them.
    if (error instanceof RecordError) return 0
    throw error
  }
  return crc32c(frames) ^ baseTimestamp || 1
}
