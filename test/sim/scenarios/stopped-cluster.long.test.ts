/** Every case of the sweep over a stopped cluster. Select some with `-t`, such as `-t 'close, flip of orders-0/partition.metadata'`. */
import { it } from 'vitest'
import { seedFromEnv } from '../../support/seed.ts'
import { listSweepCases, runSweepCase } from '../support/stopped-sweep.ts'

const SEED = seedFromEnv('stopped cluster')

for (const sweepCase of await listSweepCases())
  it(`R20: ${sweepCase.name}`, () => runSweepCase(sweepCase, SEED))
