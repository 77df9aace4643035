/** Mistakes in how a queue's worker treats hung handlers and lost responses. */
import type { PlantedBug } from '../planted-bug.ts'

const scenario = (file: string, name: string) => ({
  test: { file: `test/sim/scenarios/client/${file}.test.ts`, name },
})

export const QUEUE_WORKER_BUGS: readonly PlantedBug[] = [
  {
    id: 'aborted-handler-frees-key',
    file: 'src/client/queue/handler-pool.ts',
    find: 'this.settings.limitsKeys === true',
    replace: 'false',
    what: 'a timeout or a stop frees the key of a handler that still runs',
    breaks: ['Q7'],
    scenarios: [],
    catcher: scenario('hung-handlers', 'no two handlers of a key overlap'),
  },
  {
    id: 'cancelled-run-never-ends',
    file: 'src/services/queues/partition/cancellations.ts',
    find: 'isServed && !this.#requestTimes.has(requestId + 2 * index + 1)',
    replace: 'isServed',
    what: 'a cancellation of several jobs counts missing ones as cancelled',
    breaks: ['J14'],
    scenarios: [],
    catcher: scenario('lost-cancellations', 'counts the same as without the loss'),
  },
]
