/** Reports the usage of the memory budgets, for metrics and for `cluster health`. */
import { labelsOf, type MetricFamily } from '../../base/metric-family.ts'
import type { SharedBudget } from './shared-budget.ts'

/** The used fraction of a budget, or of a user's share, at which `cluster health` shows a note. */
const NEARLY_FULL = 0.8
const OUTSIDE_HEAP: readonly string[] = ['memory-topics', 'responses']

export interface BudgetUse {
  readonly budget: string
  /** The setting that raises this budget. */
  readonly setting: string
  readonly usedBytes: number
  readonly limitBytes: number
  /** The user who is closest to its share of this budget. Only users restricted by ACLs or a token's scope have a share. */
  readonly largest: { readonly user: string; readonly usedBytes: number; readonly limitBytes: number } | null
}

export type NearlyFull = Omit<BudgetUse, 'largest'> & { readonly user: string | null }

export function useOf(budget: string, setting: string, shared: SharedBudget): BudgetUse {
  const user = shared.findLargestUser()
  const largest =
    user === null ? null : { user, usedBytes: shared.usedBy(user), limitBytes: shared.shareOf(user) }
  return { budget, setting, usedBytes: shared.usedBytes, limitBytes: shared.limitBytes, largest }
}

/**
 * Finds the budgets and user shares that are nearly full. The budgets add up to more than the heap, so their sum is checked too,
 * as `heap`.
 */
export function findNearlyFull(uses: readonly BudgetUse[], heapLimitBytes = Infinity): NearlyFull[] {
  const heap: BudgetUse = {
    budget: 'heap',
    setting: '--max-old-space-size',
    usedBytes: uses.reduce((sum, use) => sum + (OUTSIDE_HEAP.includes(use.budget) ? 0 : use.usedBytes), 0),
    limitBytes: heapLimitBytes,
    largest: null,
  }
  return [...uses, heap].flatMap(({ largest, ...whole }): NearlyFull[] => {
    if (ratioOf(whole) >= NEARLY_FULL) return [{ ...whole, user: null }]
    return largest !== null && ratioOf(largest) >= NEARLY_FULL ? [{ ...whole, ...largest }] : []
  })
}

export function budgetFamilies(uses: readonly BudgetUse[]): MetricFamily[] {
  const family = (name: string, help: string, valueOf: (use: BudgetUse) => number): MetricFamily => ({
    name: `millrace_memory_budget_${name}`,
    type: 'gauge',
    help,
    samples: uses.map((use) => ({ labels: labelsOf({ budget: use.budget }), value: valueOf(use) })),
  })
  return [
    family('used_bytes', 'Estimated memory that counts towards the budget.', ({ usedBytes }) => usedBytes),
    family('limit_bytes', 'Size of the budget.', ({ limitBytes }) => limitBytes),
    family('user_ratio', 'The largest part of its share that a restricted user has used.', ({ largest }) =>
      largest === null ? 0 : ratioOf(largest),
    ),
  ]
}

function ratioOf({ usedBytes, limitBytes }: Pick<BudgetUse, 'usedBytes' | 'limitBytes'>): number {
  return usedBytes / Math.max(1, limitBytes)
}
