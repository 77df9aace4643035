/**
 * Where a partition was copied from. A running consumer brings the source's topic ID and leader epochs to the copy, which must not take
 * them for its own (docs/development/faults.md MR9). It needs feature level 5.
 */
import { int32, struct, uuid } from '../protocol/schema/fields.ts'

export interface CopyOrigin {
  /** The source's; `ZERO_UUID` if it is unknown. */
  readonly topicId: string
  /** Every lower leader epoch ends, for clients, where the copied records end. */
  readonly firstOwnEpoch: number
}

export const copyOriginStruct = struct({ topicId: uuid(), firstOwnEpoch: int32() })
