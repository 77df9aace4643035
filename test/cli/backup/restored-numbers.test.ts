/** Where lock tokens and schema IDs continue after a restore. */
import { expect, it } from 'vitest'
import { restoredRevision, restoredSchemaId } from '../../../src/transfer/state/restored-numbers.ts'

const DAY_MS = 86_400_000
const createdAtMs = Date.UTC(2027, 0, 1)
const AGES_MS = [0, 100, 1000, 60_000, DAY_MS, DAY_MS + 1000, 365 * DAY_MS, 3650 * DAY_MS]

it.each([
  ['revision', restoredRevision, [0, 7, 1e12 + 3, 1.8e14, 2e15], 1e12, 2 ** 52],
  ['schema ID', restoredSchemaId, [0, 7, 100_000, 1e9], 100_000, 2 ** 31 - 1],
])('a %s jumps, further in each later restore, and stays in range', (_, restored, numbers, step, max) => {
  for (const saved of numbers) {
    const results = AGES_MS.map((ageMs) => restored(saved, { createdAtMs, nowMs: createdAtMs + ageMs }))
    expect(results[0]).toBeGreaterThanOrEqual(saved + step)
    for (const [index, result] of results.entries()) {
      expect(Number.isInteger(result) && result < max).toBe(true)
      expect(result).toBeGreaterThan((results[index - 1] ?? 0) + 10)
    }
    expect(restored(saved, { createdAtMs, nowMs: 0 }), 'a clock that is behind').toBe(results[0])
  }
  expect(restored(max - step, { createdAtMs, nowMs: createdAtMs + DAY_MS })).toBeLessThanOrEqual(max)
})

it('a revision also rises if the later restore uses an older backup', () => {
  const nowMs = createdAtMs + 2 * DAY_MS
  const newer = restoredRevision(5000, { createdAtMs: createdAtMs + DAY_MS, nowMs })
  expect(restoredRevision(10, { createdAtMs, nowMs: nowMs + 1000 })).toBeGreaterThan(newer)
})
