/** Mutants of the transactional producer and the exactly-once loop. */
import type { PlantedBug } from '../planted-bug.ts'

const SCENARIOS = 'test/sim/scenarios/client/transaction-client.test.ts'

export const TRANSACTION_CLIENT_BUGS: readonly PlantedBug[] = [
  {
    id: 'transform-skips-aborted-input',
    file: 'src/client/group/loops/transform.ts',
    find: 'this.#rewind()',
    replace: '',
    what: 'a job continues after the input of an aborted transaction',
    breaks: ['T1'],
    scenarios: [],
    catcher: { test: { file: SCENARIOS, name: 'processes the records of an aborted transaction again' } },
  },
  {
    id: 'transform-commits-lost-partition',
    file: 'src/client/group/loops/transform.ts',
    find: 'hasLostInput || engine.isClosed',
    replace: 'engine.isClosed',
    what: 'a job commits output for a partition that it lost, using the epoch with which it rejoined',
    breaks: ['T1'],
    scenarios: ['TX-15'],
    catcher: { test: { file: SCENARIOS, name: 'discards the output of a paused worker' } },
  },
  {
    id: 'transform-hides-member',
    file: 'src/client/group/loops/transform.ts',
    find: 'sendOffsets(this.#ports.groupMetadata(), offsets)',
    replace: 'sendOffsets(this.#ports.groupMetadata().group, offsets)',
    what: 'a job sends offsets without its member epoch, so the broker cannot fence it',
    breaks: ['T1'],
    scenarios: ['TX-15'],
    catcher: { test: { file: SCENARIOS, name: 'sends its offsets with its member epoch' } },
  },
  {
    id: 'member-reads-unstable-offsets',
    file: 'src/client/group/commits/offsets.ts',
    find: 'requireStable: true',
    replace: 'requireStable: false',
    what: 'a member starts at the committed offset while a transaction holds a later one',
    breaks: ['T1'],
    scenarios: ['TX-15'],
    catcher: { test: { file: SCENARIOS, name: 'waits for the previous owner' } },
  },
  {
    id: 'repeated-commit-keeps-epoch',
    file: 'src/client/producer/transaction/transaction-session.ts',
    find: 'this.#inDoubt.size > 0',
    replace: 'false',
    what: 'a producer keeps its epoch while a copy of its EndTxn request may be in transit',
    breaks: ['T4'],
    scenarios: ['TX-9'],
    catcher: { test: { file: SCENARIOS, name: 'uses a new epoch after a repeated commit' } },
  },
  {
    id: 'fenced-retry-counts-as-abort',
    file: 'src/client/producer/transaction/transaction-session.ts',
    find: "REJECTIONS.has(cause.code) && !this.#inDoubt.has('EndTxn')",
    replace: 'REJECTIONS.has(cause.code)',
    what: 'a producer reports a commit as failed because its retry was fenced',
    breaks: ['T5'],
    scenarios: [],
    catcher: {
      test: { file: SCENARIOS, name: 'keeps the outcome unknown when the repeated commit is fenced' },
    },
  },
]
