import { expect, it } from 'vitest'
import { silentLogger } from '../../../src/env/index.ts'
import { PRODUCER_BYTES, ProducerBudget } from '../../../src/log/state/producer-budget.ts'

it.each([
  [0, 100],
  [100, 200],
])('admits active producers up to the budget and an overdraft of %i', (overdraft, expected) => {
  const budget = new ProducerBudget({ clock: { monotonicMs: () => 0 }, logger: silentLogger })
  budget.limitTo(100 * PRODUCER_BYTES, [], overdraft * PRODUCER_BYTES)
  const admitted = Array.from({ length: 300 }, () => budget.admit({ count: 50 }, 'log'))
  expect(admitted.filter(Boolean)).toHaveLength(expected)
})
