/** What the handlers of the key store may use. */
import type { KeyCoordination } from './key-coordination.ts'
import type { StateKind } from '../../broker/limits/ledger.ts'
import type { BrokerServices } from '../../broker/services.ts'

export interface KeyParts {
  readonly keys: KeyCoordination
  /** Keys and leases, by user. */
  readonly keyKind: StateKind<string>
}

export type KeyServices = BrokerServices & KeyParts
