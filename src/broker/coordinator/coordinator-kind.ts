/** A key type of FindCoordinator. */
import type { Outcome } from '../../controller/operation.ts'
import type { Access } from '../authorization/authorizer.ts'

export const GROUP_KEY_TYPE = 0
export const TRANSACTION_KEY_TYPE = 1

export interface CoordinatorKind {
  readonly keyType: number
  /** The coordinator's name in messages, such as "group" in "the group coordinator". */
  readonly name: string
  readonly topic: string
  readonly ensureTopic: () => Promise<void>
  /** Returns the ID of the broker that coordinates the key, according to this broker's metadata. */
  readonly find: (key: string) => number | null
  /** @returns Null if the client may look for the key's coordinator. */
  readonly findDenial: (access: Access, key: string) => Outcome | null
  /** @returns The error if the cluster cannot have this coordinator until an operator acts, or else null. */
  readonly findObstacle?: () => Outcome | null
}
