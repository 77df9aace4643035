/**
 * RestoreBatches (API key 1033, Millrace's own): appends batches at the offsets that they carry, and fills the gaps with
 * empty batches. It is acknowledged like acks=all. Repeating a request is harmless.
 */
import { int16, int32, int64, message, records, string } from '../schema/fields.ts'

/** The highest offset that can be restored. It is limited because every 2^31 offsets of a gap need a segment. */
export const RESTORED_OFFSET_MAX = 2 ** 42

export const RestoreBatchesRequest = message(
  'RestoreBatchesRequest',
  { versions: '0', flexible: '0+' },
  {
    topic: string(),
    partition: int32(),
    timeoutMs: int32(),
    startOffset: int64(), // the log end offset before the request
    endOffset: int64(), // the log end offset after the request
    logStartOffset: int64(), // the new log start offset, if higher than the current one; at most endOffset
    records: records(), // batches in ascending offset order, without producer IDs
  },
)

export const RestoreBatchesResponse = message(
  'RestoreBatchesResponse',
  { versions: '0', flexible: '0+' },
  { throttleTimeMs: int32({ fallback: 0 }), errorCode: int16(), errorMessage: string({ nullable: '0+' }) },
)
