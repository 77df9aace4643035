/** A part of the sweep over a stopped cluster. The seed chooses which. */
import { expect, it } from 'vitest'
import { seedFromEnv } from '../../../support/seed.ts'
import { listSweepCases, runSweepCase } from '../../support/stopped-sweep.ts'

const SEED = seedFromEnv('stopped cluster')
/** A prime, so that the cases differ in every dimension. */
const STRIDE = 149

const CASES = await listSweepCases()

for (let sample = 0; sample * STRIDE < CASES.length; sample++) {
  const sweepCase = CASES[(sample * STRIDE + (SEED % STRIDE)) % CASES.length]
  it(`R20: sample ${sample + 1} of the sweep`, () => {
    console.log(sweepCase.name)
    return runSweepCase(sweepCase, SEED)
  })
}

it('R20: elects the newest metadata when all brokers start together, although one was rolled back', async () => {
  const cases = CASES.filter(({ name }) => /^close, old copy of the data directory .* together$/.test(name))
  expect(cases).toHaveLength(3)
  for (const sweepCase of cases) for (let seed = 1; seed <= 12; seed++) await runSweepCase(sweepCase, seed)
})
