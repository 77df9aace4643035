/** Every case of the sweep over a stopped cluster. Select some with `-t`, such as `-t 'close, flip of orders-0/partition.metadata'`. */
import { it } from 'vitest'
import { seedFromEnv } from '../../../support/seed.ts'
import { listSweepCases, runSweepCase } from '../../support/stopped-sweep.ts'

const SEED = seedFromEnv('stopped cluster')
/** `SHARD=2/6` runs the second of six parts. */
const [SHARD, SHARD_COUNT] = (process.env.SHARD ?? '1/1').split('/').map(Number)

for (const [index, sweepCase] of (await listSweepCases()).entries())
  if (index % SHARD_COUNT === SHARD - 1) it(`R20: ${sweepCase.name}`, () => runSweepCase(sweepCase, SEED))
