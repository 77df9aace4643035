/** How a coordinator's records are stored in its internal topic. The runtime knows records only through this interface. */
import type { ErrorName } from '../protocol/errors.ts'

export interface EncodedRecord {
  readonly key: Uint8Array
  /** Null for a tombstone. */
  readonly value: Uint8Array | null
}

export interface RecordCodec<R> {
  encode(record: R): EncodedRecord
  /**
   * The result may keep views of `value`, but not of `key`.
   *
   * @returns Null if this broker does not know the record's type or version. The shard then fails to load.
   * @throws {DecodeError} if the record is malformed.
   */
  decode(key: Uint8Array, value: Uint8Array | null): R | null
  /** The error for a client whose write of these records exceeds the topic's batch size limit. */
  tooLargeError(records: readonly R[]): ErrorName
  /**
   * Whether a client's throughput depends on the latency of this record, so that it must be appended without waiting to be
   * batched with other writes (append-rounds.ts).
   */
  isUrgent?(record: R): boolean
}
