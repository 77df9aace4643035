/** Named jobs, their results and retries under random faults. `SEED` sets the first seed, `SEEDS` their number, and `CANDIDATE` another build. */
import { expect, it } from 'vitest'
import { seedFromEnv } from '../../../../support/seed.ts'
import { runNamedJobs } from '../../../support/named-run.ts'

const firstSeed = seedFromEnv('named job faults')
const seeds = Array.from({ length: Number(process.env['SEEDS'] ?? 6) }, (_, index) => firstSeed + index)

it.each(seeds)('named jobs keep their invariants under faults, seed %i', async (seed) => {
  const { violations, history } = await runNamedJobs(seed, 'priority')
  expect(violations.slice(0, 3).join('\n')).toBe('')
  for (const name of ['jobs', 'deliveries', 'cancels', 'gets', 'results'])
    expect(history[name].length, name).toBeGreaterThan(0)
})

it.each(seeds)('names hold across priorities under faults, seed %i', async (seed) => {
  const { violations, history } = await runNamedJobs(seed, 'queue')
  expect(violations.slice(0, 3).join('\n')).toBe('')
  for (const name of ['jobs', 'deliveries', 'cancels', 'gets'])
    expect(history[name].length, name).toBeGreaterThan(0)
  expect(new Set(history.jobs.map(({ topic }) => topic)).size).toBe(2)
})
