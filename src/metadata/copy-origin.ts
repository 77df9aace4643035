/**
 * Where a partition was copied from. A consumer that switches to the copy still sends the source's topic ID and leader epochs,
 * and the copy must not mistake them for its own (docs/development/faults.md MR9). It needs feature level 5.
 */
import { int32, struct, uuid } from '../protocol/schema/fields.ts'

export interface CopyOrigin {
  /** The source topic's ID, or `ZERO_UUID` if it is unknown. */
  readonly topicId: string
  /**
   * The first leader epoch that the copied partition started in this cluster. Clients are told that every lower epoch ends where
   * the copied records end.
   */
  readonly firstOwnEpoch: number
}

export const copyOriginStruct = struct({ topicId: uuid(), firstOwnEpoch: int32() })
