/** One flipped bit in a field that locates a batch, on one broker of a stopped cluster. */
import { it } from 'vitest'
import { seedFromEnv } from '../../../support/seed.ts'
import { listHeaderCases, listSweepCases, runSweepCase } from '../../support/stopped-sweep.ts'

const SEED = seedFromEnv('batch headers')

for (const sweepCase of listHeaderCases(await listSweepCases()))
  it(`R20: ${sweepCase.name}`, () => runSweepCase(sweepCase, SEED))
