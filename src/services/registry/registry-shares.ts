/** Charges the schema registry's state, request bodies and responses to the budgets that all other APIs use. */
import type { RegistryBudgets, Release } from './registry-budgets.ts'
import {
  NEW_PARTS_FRACTION,
  type StateAccounts,
  type ChargedStateKind,
} from '../../broker/limits/state-accounts.ts'
import type { SharedBudget } from '../../broker/limits/shared-budget.ts'
import type { UnsentResponses } from '../../broker/limits/unsent-responses.ts'

export interface RegistryShareParts {
  readonly state: StateAccounts
  /**
   * The kind of retained state under which the registry is accounted, keyed by user. The empty name stands for clients without
   * per-user limits.
   */
  readonly kind: ChargedStateKind<string>
  readonly requests: SharedBudget
  readonly responses: SharedBudget
  readonly unsent: UnsentResponses
}

export function registryShares({
  state,
  kind,
  requests,
  responses,
  unsent,
}: RegistryShareParts): RegistryBudgets {
  const take = (budget: SharedBudget, user: string, bytes: number): Release => {
    budget.add(user, bytes)
    return () => budget.add(user, -bytes)
  }
  return {
    state: {
      findLimit(owner, assumedBytes) {
        const user = owner ?? null
        const limit = state.findLimit(user, kind, owner ?? '', true)
        if (limit !== null || assumedBytes === 0) return limit
        const budget = state.measure()
        return budget.usedBy(user) + assumedBytes < budget.shareOf(user) * NEW_PARTS_FRACTION
          ? null
          : `the import would exceed memory.state.max.bytes (${budget.limitBytes})`
      },
      charge: (owner) => state.charge(owner ?? null, kind, owner ?? ''),
    },
    // Always accept a request if the user has no other in progress. Otherwise a request that is larger than the user's memory
    // share could never succeed.
    takeForRequest: (user, bytes) =>
      requests.usedBy(user) > 0 && requests.usedBy(user) + bytes > Math.max(requests.shareOf(user), 2 * bytes)
        ? null
        : take(requests, user, bytes),
    takeForResponse: (user, bytes) => (unsent.isFull(user) ? null : take(responses, user, bytes)),
  }
}
