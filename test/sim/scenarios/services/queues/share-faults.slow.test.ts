/** Share groups under random faults. `SEED` sets the first seed, and `SEEDS` their number. */
import { expect, it } from 'vitest'
import { seedFromEnv } from '../../../../support/seed.ts'
import { runShareGroup } from '../../../support/share-run.ts'

const firstSeed = seedFromEnv('share group faults')
const seeds = Array.from({ length: Number(process.env['SEEDS'] ?? 8) }, (_, index) => firstSeed + index)

it.each(seeds)('a share group keeps its invariants under faults, seed %i', (seed) => check(seed, false))
it.each(seeds.slice(0, Math.ceil(seeds.length / 2)))(
  'an ordered queue accounts for every job under faults, seed %i',
  (seed) => check(seed, true),
)
it.each(seeds.slice(0, Math.ceil(seeds.length / 2)))(
  'Q16: a queue keeps its limit for each key under faults, seed %i',
  (seed) => check(seed, true, 1 + (seed % 3)),
)

async function check(seed, hasJobs, keyConcurrency = 0) {
  const { violations, ...counts } = await runShareGroup(seed, hasJobs, keyConcurrency)
  expect(violations.slice(0, 5).join('\n')).toBe('')
  for (const [name, count] of Object.entries(counts)) expect(count, name).toBeGreaterThan(0)
}
