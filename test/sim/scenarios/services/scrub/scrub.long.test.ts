/** More seeds of the scrub's fault runs than CI has time for. */
import { it } from 'vitest'
import { runScrubFaults } from '../../../support/scrub-faults.ts'

it.each(Array.from({ length: 40 }, (_, index) => 100 + index))(
  'D11: the scrub under faults, seed %i',
  async (seed) => {
    await runScrubFaults(seed)
  },
)
