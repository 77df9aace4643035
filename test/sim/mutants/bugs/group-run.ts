/** Mutants of a group's `run`. */
import type { PlantedBug } from '../planted-bug.ts'

const MIX = { file: 'test/sim/scenarios/client/run-mix.test.ts', name: 'run keeps order, pauses and turns' }

export const GROUP_RUN_BUGS: readonly PlantedBug[] = [
  {
    id: 'run-ignores-pause',
    file: 'src/client/group/loops/workers.ts',
    find: 'handover.isStopping || partition.isPaused ||',
    replace: 'handover.isStopping ||',
    what: 'run finishes its batch although the partition is paused',
    breaks: ['G10'],
    scenarios: [],
    catcher: { test: MIX },
  },
  {
    id: 'run-ignores-seek',
    file: 'src/client/group/loops/workers.ts',
    find: ' || partition.generation !== generation) return',
    replace: ') return',
    what: 'run finishes its batch after a seek',
    breaks: ['G10'],
    scenarios: [],
    catcher: { test: MIX },
  },
  {
    id: 'run-keeps-its-turn',
    file: 'src/client/group/loops/workers.ts',
    find: 'slice.checkedAtMs >= turnEndMs && this.#isFull',
    replace: 'false',
    what: 'a partition keeps its worker until its batch ends',
    breaks: ['G10'],
    scenarios: [],
    catcher: { test: MIX },
  },
  {
    id: 'run-shares-a-partition',
    file: 'src/client/group/loops/workers.ts',
    find: 'current.partition.isHeldByWorker = true',
    replace: '',
    what: "a partition's next batch goes to a second worker",
    breaks: ['G10'],
    scenarios: [],
    catcher: { test: MIX },
  },
  {
    id: 'run-skips-a-failed-record',
    file: 'src/client/group/loops/workers.ts',
    find: 'this.#ports.rewind(owned, record.offset)',
    replace: 'this.#ports.rewind(owned, record.offset + 1)',
    what: 'a partition continues after a record that failed or was aborted',
    breaks: ['G4'],
    scenarios: [],
    catcher: { test: MIX },
  },
  {
    id: 'run-counts-an-abort-as-done',
    file: 'src/client/group/loops/workers.ts',
    find: 'step = outcomes.afterThrow(',
    replace: 'if (!call.takeSignal().aborted) step = outcomes.afterThrow(',
    what: 'a record whose handler a stop has aborted is committed',
    breaks: ['G4'],
    scenarios: [],
    catcher: { test: MIX },
  },
  {
    id: 'run-passes-a-failed-copy',
    file: 'src/client/group/failures/retry-policy.ts',
    find: "if (copy === 'written') return",
    replace: "if (copy !== 'pending') return",
    what: 'a record is passed although its dead letter was refused',
    breaks: ['G4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/group/run-retries.test.ts',
        name: 'stays at a record while its dead letter cannot be stored',
      },
    },
  },
  {
    id: 'run-passes-a-pending-copy',
    file: 'src/client/group/failures/retry-policy.ts',
    find: "if (copy === 'pending') return { kind: 'wait', delayMs: COPY_WAIT_MS }",
    replace: "if (copy === 'pending') return { kind: 'pass' }",
    what: 'a record is passed before its dead letter is acknowledged',
    breaks: ['G4'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/group/run-retries.test.ts',
        name: 'stays at a record while its dead letter is not acknowledged',
      },
    },
  },
  {
    id: 'run-waits-for-a-hung-handler',
    file: 'src/client/group/loops/workers.ts',
    find: 'turn.dueMs = owned.inFlightSinceMs + limitMs',
    replace: 'turn.dueMs = Infinity * limitMs',
    what: 'a handler that ignores its timeout stops the member for ever',
    breaks: ['G10'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/client/group/run-retries.test.ts',
        name: 'goes on without a handler that ignores its timeout',
      },
    },
  },
]
