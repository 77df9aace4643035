/** What the handlers of transactions may use. */
import type { StateKind } from '../../broker/limits/ledger.ts'
import type { TransactionCoordination } from './transaction-coordination.ts'
import type { GroupServices } from '../groups/parts.ts'

export interface TransactionParts {
  readonly transactions: TransactionCoordination
  /** By transactional ID. */
  readonly transactionKind: StateKind<string>
}

export type TransactionServices = GroupServices & TransactionParts
