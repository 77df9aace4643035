/** Mistakes in the calls between brokers (docs/development/adding-an-api.md#calls-between-brokers). */
import type { PlantedBug } from '../planted-bug.ts'

const CALLS = 'src/broker/calls/calls.ts'

export const CALL_BUGS: readonly PlantedBug[] = [
  {
    id: 'caller-closes-shared-connection',
    file: CALLS,
    find: 'timeoutMs: this.#closeAfterMs.get(connection)!',
    replace: 'timeoutMs',
    what: 'a caller that gives up closes the connection, and a dead letter on it is written again',
    breaks: ['Q1'],
    scenarios: [],
    catcher: {
      test: {
        file: 'test/sim/scenarios/services/queues/share-failover.test.ts',
        name: 'takes 3 s to commit',
      },
    },
  },
  {
    id: 'lost-response-counts-as-not-sent',
    file: CALLS,
    find: "error.wasSent ? 'unknown' : 'not sent'",
    replace: "'not sent'",
    what: 'a request whose response was lost is reported as one that had no effect',
    breaks: ['HG3'],
    scenarios: [],
    catcher: { test: { file: 'test/broker/calls/calls.test.ts', name: 'only if no node has seen' } },
  },
]
