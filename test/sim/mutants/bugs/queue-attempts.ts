/** Mistakes in counting attempts, and in stopping a running job. */
import type { PlantedBug } from '../planted-bug.ts'

const WINDOW = 'src/services/queues/delivery/delivery-window.ts'

const catcher = (file: string, name: string) => ({
  test: { file: `test/sim/scenarios/services/queues/${file}.test.ts`, name },
})

export const QUEUE_ATTEMPT_BUGS: readonly PlantedBug[] = [
  {
    id: 'unreceived-locks-expire',
    file: 'src/services/queues/partition/share-partition.ts',
    find: 'this.#window.cancel(unreceived)',
    replace: '',
    what: 'the locks of a lost response expire, and use an attempt',
    breaks: ['Q17'],
    scenarios: [],
    catcher: catcher('attempts', 'through lost responses and restarts'),
  },
  {
    id: 'received-locks-taken-back',
    file: 'src/client/queue/lease-table.ts',
    find: 'this.unknown.list(key, this.#partitions.get(key)?.values() ?? [])',
    replace: 'this.unknown.list(key, [])',
    what: 'a worker omits running jobs from its list, so they are delivered again',
    breaks: ['Q17'],
    scenarios: [],
    catcher: catcher('attempts', 'through lost responses and restarts'),
  },
  {
    id: 'last-attempts-prefetched',
    file: 'src/client/queue/fetch-slots.ts',
    find: 'prefetchCount = this.#host.prefetchCount()',
    replace: 'prefetchCount = 0 * this.#host.prefetchCount()',
    what: 'a worker prefetches last attempts',
    breaks: ['Q18'],
    scenarios: [],
    catcher: catcher('attempts', 'go only to free slots'),
  },
  {
    id: 'stop-not-stored',
    file: WINDOW,
    find: 'this.#set({ ...this.#ranges.at(offset), ...spanOf(offset), isStopped: true })',
    replace: 'this.#place({ ...this.#ranges.at(offset), ...spanOf(offset), isStopped: true })',
    what: 'a new leader does not know that a running job was cancelled',
    breaks: ['J22'],
    scenarios: [],
    catcher: catcher('stopped-jobs', 'J22: a stopped job is not retried'),
  },
]
