/** The key store's components that its request handlers may use. */
import type { KeyCoordination } from './key-coordination.ts'
import type { ChargedStateKind } from '../../broker/limits/state-accounts.ts'
import type { BrokerServices } from '../../broker/services.ts'

export interface KeyParts {
  readonly keys: KeyCoordination
  /** The kind of retained state under which keys and leases are accounted, keyed by user. */
  readonly keyKind: ChargedStateKind<string>
}

export type KeyServices = BrokerServices & KeyParts
