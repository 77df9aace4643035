/** The transaction service's components that its request handlers may use. */
import type { ChargedStateKind } from '../../broker/limits/state-accounts.ts'
import type { TransactionCoordination } from './transaction-coordination.ts'
import type { GroupServices } from '../groups/parts.ts'

export interface TransactionParts {
  readonly transactions: TransactionCoordination
  /** The kind of retained state under which transactions are accounted, keyed by transactional ID. */
  readonly transactionKind: ChargedStateKind<string>
}

export type TransactionServices = GroupServices & TransactionParts
