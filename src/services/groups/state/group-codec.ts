/** Connects the records of `__consumer_offsets` to the coordinator runtime. */
import { BATCH_HEADER_BYTES } from '../../../records/batch-header.ts'
import { recordBytesMax } from '../../../coordinator/batch-size.ts'
import type { RecordCodec } from '../../../coordinator/record-codec.ts'
import {
  decodeCoordinatorRecord,
  encodeCoordinatorRecord,
  type CoordinatorRecord,
} from './records/coordinator-record.ts'

export const GROUP_CODEC: RecordCodec<CoordinatorRecord> = {
  encode: encodeCoordinatorRecord,
  decode: decodeCoordinatorRecord,
  tooLargeError: (records) =>
    records.every(({ kind }) => kind === 'OffsetCommit')
      ? 'INVALID_COMMIT_OFFSET_SIZE'
      : 'UNKNOWN_SERVER_ERROR',
  isUrgent: ({ kind }) => kind === 'ShareState',
}

/** An upper bound for the size of a batch of these records. Costs as much as encoding them. */
export function batchBytesOf(records: readonly CoordinatorRecord[]): number {
  return BATCH_HEADER_BYTES + recordBytesMax(records.map((record) => encodeCoordinatorRecord(record)))
}
