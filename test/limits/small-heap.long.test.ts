/** As small-heap.slow.test.ts, with every mutation in every version. */
import { it } from 'vitest'
import { seedFromEnv } from '../support/seed.ts'
import { sendOversizedRequests } from './small-heap.ts'

const seed = seedFromEnv('oversized requests in every version')

it.runIf(process.platform === 'linux').each(['nobody', 'tenant'])(
  'handles oversized fields of every API and version from %s at linear cost',
  (user) => sendOversizedRequests(seed, user, 'every version'),
  1_800_000,
)
