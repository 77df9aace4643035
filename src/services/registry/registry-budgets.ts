/** The broker's memory budgets (docs/reference/limits.md), as the registry uses them. */
import type { StateBudget } from './state/schema-shard.ts'

/** Returns what was taken. */
export type Release = () => void

export interface RegistryBudgets {
  readonly state: StateBudget
  /** Null if the restricted user's share of the requests in progress is used up. */
  takeForRequest(user: string, bytes: number): Release | null
  /** Null if the restricted user's share of the unread responses is used up. */
  takeForResponse(user: string, bytes: number): Release | null
}

/** Until the broker has set up its limits; it serves no client before. */
export const NO_BUDGETS: RegistryBudgets = {
  state: { findLimit: () => null, charge: () => undefined },
  takeForRequest: () => () => undefined,
  takeForResponse: () => () => undefined,
}
