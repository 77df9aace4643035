/**
 * The position that covers every committed record of a partition which has stopped committing (docs/development/faults.md R25).
 * Partition records carry it in tagged fields, from feature level 5.
 */
import { int32, int64, struct } from '../protocol/schema/fields.ts'

export interface CommitPoint {
  /** No record at or after this offset is committed. Some before it may be uncommitted too. */
  readonly endOffset: number
  /** Leader epoch of the record before `endOffset`; -1 if the leader had none. */
  readonly epoch: number
  /** The leader's first readable offset, which covers every acknowledged DeleteRecords. */
  readonly startOffset: number
}

export const commitPointStruct = struct({ endOffset: int64(), epoch: int32(), startOffset: int64() })
