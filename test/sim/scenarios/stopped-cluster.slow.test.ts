/** A part of the sweep over a stopped cluster. The seed chooses which. */
import { it } from 'vitest'
import { seedFromEnv } from '../../support/seed.ts'
import { listSweepCases, runSweepCase } from '../support/stopped-sweep.ts'

const SEED = seedFromEnv('stopped cluster')
/** A prime, so that the cases differ in every dimension. */
const STRIDE = 149

for (const [index, sweepCase] of (await listSweepCases()).entries())
  if ((index + SEED) % STRIDE === 0) it(`R20: ${sweepCase.name}`, () => runSweepCase(sweepCase, SEED))
