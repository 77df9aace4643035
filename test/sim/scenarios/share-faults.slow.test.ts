/** Share groups under random faults. `SEED` sets the first seed, and `SEEDS` their number. */
import { expect, it } from 'vitest'
import { seedFromEnv } from '../../support/seed.ts'
import { runShareGroup } from '../support/share-run.ts'

const firstSeed = seedFromEnv('share group faults')
const seeds = Array.from({ length: Number(process.env['SEEDS'] ?? 8) }, (_, index) => firstSeed + index)

it.each(seeds)('a share group keeps its invariants under faults, seed %i', async (seed) => {
  const { violations, ...counts } = await runShareGroup(seed)
  expect(violations.slice(0, 5).join('\n')).toBe('')
  for (const [name, count] of Object.entries(counts)) expect(count, name).toBeGreaterThan(0)
})
