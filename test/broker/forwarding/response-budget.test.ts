/** What may be answered to fetches that are passed on has a bound, and each fetch its part. */
import { expect, it } from 'vitest'
import { ForwardedFetchBudget } from '../../../src/broker/forwarding/response-budget.ts'

const MIB = 2 ** 20

it('gives a fetch what it wants while there is room, and what a tail needs when there is none', () => {
  const budget = new ForwardedFetchBudget(64 * MIB)
  expect(budget.take(MIB)).toBe(MIB)
  expect(budget.take(64 * MIB)).toBe((63 * MIB) / 8)
  const shares = Array.from({ length: 1000 }, () => budget.take(8 * MIB))
  expect(shares.at(-1)).toBe(64 * 1024)
  expect(shares.reduce((sum, share) => sum + share)).toBeLessThanOrEqual(63 * MIB + 1000 * 64 * 1024)
  expect(budget.take(100)).toBe(100)
  expect(budget.take(-1)).toBe(0)
})

it('has all of it again when everything was given back', () => {
  const budget = new ForwardedFetchBudget(64 * MIB)
  const shares = Array.from({ length: 50 }, () => budget.take(8 * MIB))
  for (const share of shares) budget.release(share)
  expect(budget.take(64 * MIB)).toBe(8 * MIB)
})
