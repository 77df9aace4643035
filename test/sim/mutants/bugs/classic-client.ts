/** Mutants of the client's classic group protocol. */
import type { PlantedBug } from '../planted-bug.ts'

const test = {
  file: 'test/sim/scenarios/client/classic-group.test.ts',
  name: 'G1: moves a partition only after its owner has finished a slow record',
}

export const CLASSIC_CLIENT_BUGS: readonly PlantedBug[] = [
  {
    id: 'eager-member-joins-before-revoking',
    file: 'src/client/group/membership/classic-member.ts',
    find: '(!isEager || this.#owned().length === 0)',
    replace: 'true',
    what: 'an eager member rejoins while it still processes its partitions',
    breaks: ['G1'],
    scenarios: [],
    catcher: { test },
  },
  {
    id: 'sticky-assignor-skips-revocation',
    file: 'src/client/group/membership/classic-assignors.ts',
    find: 'claimer !== undefined && claimer !== owner',
    replace: 'false',
    what: 'the cooperative assignor moves a partition that its owner has not revoked',
    breaks: ['G1'],
    scenarios: [],
    catcher: { test },
  },
]
