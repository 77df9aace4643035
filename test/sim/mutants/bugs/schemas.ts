/** Mutants of the schema registry. */
import type { PlantedBug } from '../planted-bug.ts'

const SHARD = 'src/services/registry/state/schema-shard.ts'
const VALIDATION = 'src/services/registry/schema-validation.ts'

function caughtBy(
  name: string,
  file = 'services/registry/schema-registry',
): Pick<PlantedBug, 'breaks' | 'scenarios' | 'catcher'> {
  return {
    breaks: [name.slice(0, 3)],
    scenarios: [],
    catcher: { test: { file: `test/sim/scenarios/${file}.test.ts`, name } },
  }
}

export const SCHEMA_BUGS: readonly PlantedBug[] = [
  {
    id: 'schema-id-follows-the-stored-ones',
    file: 'src/services/registry/state/registration.ts',
    find: '?? state.highestId + 1',
    replace: '?? Math.max(0, ...state.schemas.keys()) + 1',
    what: 'a permanent deletion frees the highest ID',
    ...caughtBy('SR1 SR2: IDs'),
  },
  {
    id: 'schema-id-reused-after-a-restore',
    file: 'src/services/registry/state/registry-state.ts',
    find: 'id + skipped',
    replace: 'id',
    what: 'a restored registry issues the IDs that the lost cluster issued after its restore point',
    ...caughtBy('SR1: schemas survive', 'services/registry/schema-recovery.slow'),
  },
  {
    id: 'schema-id-before-its-commit',
    file: SHARD,
    find: 'await committed',
    replace: 'committed.catch(() => undefined)',
    what: 'a registration is acknowledged before it is committed',
    ...caughtBy('SR1: an ID is not'),
  },
  {
    id: 'schema-decisions-overlap',
    file: SHARD,
    find: 'this.#changes.run(async',
    replace: 'Promise.resolve().then(async',
    what: 'a change is decided while another waits for its job',
    ...caughtBy('SR2: a decision'),
  },
  {
    id: 'schema-read-without-barrier',
    file: SHARD,
    find: 'await this.#options.read()',
    replace: '',
    what: 'a deposed leader responds from its own state',
    ...caughtBy('SR3:'),
  },
  {
    id: 'validation-trusts-its-cache',
    file: VALIDATION,
    find: '(hasUnknownId(result) ? lookUp() : result)',
    replace: 'result',
    what: 'an ID that the cache lacks is refused without a lookup',
    ...caughtBy('SR4:'),
  },
  {
    id: 'validation-refuses-without-a-registry',
    file: VALIDATION,
    find: 'isCurrent || !hasUnknownId(result)',
    replace: 'true',
    what: 'a failed lookup makes a valid record invalid',
    ...caughtBy('SR4:'),
  },
]
