/** The broker's memory budgets (docs/reference/limits.md), as the registry uses them. */
import type { StateBudget } from './state/schema-shard.ts'

/** Returns reserved bytes to the budget. */
export type Release = () => void

export interface RegistryBudgets {
  readonly state: StateBudget
  /** Reserves memory for a request. Returns null if the user has used up its share of the memory for requests in progress. */
  takeForRequest(user: string, bytes: number): Release | null
  /** Reserves memory for a response. Returns null if the user has used up its share of the memory for unread responses. */
  takeForResponse(user: string, bytes: number): Release | null
}

/** A placeholder without limits, used until the broker has set up its budgets. No client is served before then. */
export const NO_BUDGETS: RegistryBudgets = {
  state: { findLimit: () => null, charge: () => undefined },
  takeForRequest: () => () => undefined,
  takeForResponse: () => () => undefined,
}
