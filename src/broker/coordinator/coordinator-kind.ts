/** A key type of FindCoordinator. */
import type { Outcome } from '../../controller/operation.ts'
import type { Access } from '../authorization/authorizer.ts'

export const GROUP_KEY_TYPE = 0
export const TRANSACTION_KEY_TYPE = 1

export interface CoordinatorKind {
  readonly keyType: number
  /** As in "the group coordinator". */
  readonly name: string
  readonly topic: string
  readonly ensureTopic: () => Promise<void>
  /** The broker that coordinates the key, as far as is known here. */
  readonly find: (key: string) => number | null
  /** @returns Null if the client may look for the key's coordinator. */
  readonly findDenial: (access: Access, key: string) => Outcome | null
  /** @returns Null if the cluster's feature level has the service. */
  readonly findUnsupported: (apiVersion: number) => Outcome | null
}
