/**
 * The error for reading or building record batches. The cause is always invalid bytes or invalid application input, never a bug
 * in Millrace, so callers handle it: a consumer reports the partition and offset, and a producer reports the record.
 */

export type RecordErrorCode =
  /** The bytes under the checksum are not those that were written. */
  | 'RECORDS_CRC_MISMATCH'
  /** A header field has an impossible value: size, magic, counts or deltas. */
  | 'RECORDS_BATCH_MALFORMED'
  /** A record's framing contradicts itself or the header. */
  | 'RECORDS_RECORD_MALFORMED'
  /** Codec ID 5 to 7, which are undefined. */
  | 'RECORDS_CODEC_UNKNOWN'
  /** The codec exists but is not in the set that was given: load it first. */
  | 'RECORDS_CODEC_NOT_LOADED'
  /** The codec cannot be loaded in this environment: the host forbids it, or one of its files is missing. */
  | 'RECORDS_CODEC_UNAVAILABLE'
  /** The codec cannot decode the compressed block. */
  | 'RECORDS_COMPRESSED_MALFORMED'
  /** A size limit was exceeded, when decompressing or when adding a record to a batch. */
  | 'RECORDS_TOO_LARGE'
  /** A timestamp is not an integer number of ms from -1 (none) to 2^53 - 2. */
  | 'RECORDS_TIMESTAMP_INVALID'

export class RecordError extends Error {
  override readonly name = 'RecordError'
  readonly code: RecordErrorCode

  constructor(code: RecordErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}
