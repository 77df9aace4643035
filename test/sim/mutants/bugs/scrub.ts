/** Mutants of the background scrub. */
import type { PlantedBug } from '../planted-bug.ts'

const CURSOR = 'src/log/scrub/segment-cursor.ts'
const REPAIR = 'src/log/scrub/segment-repair.ts'
const DECISION = 'src/services/scrub/partition-scrub.ts'

function caughtBy(name: string): Pick<PlantedBug, 'breaks' | 'scenarios' | 'catcher'> {
  return {
    breaks: ['D11'],
    scenarios: [],
    catcher: { test: { file: 'test/sim/scenarios/services/scrub/scrub.test.ts', name } },
  }
}

export const SCRUB_BUGS: readonly PlantedBug[] = [
  {
    id: 'scrub-skips-the-crc',
    file: CURSOR,
    find: '(findCrcFault(batch, 0) ?? batch)',
    replace: 'batch',
    what: 'the scrub checks headers only',
    ...caughtBy('D11: reports the only copy'),
  },
  {
    id: 'scrub-ignores-truncation',
    file: CURSOR,
    find: 'segments.truncationCount !== this.#truncationCount',
    replace: 'false',
    what: 'a segment that is truncated during a read counts as corrupt',
    ...caughtBy('D11: does not take a truncation'),
  },
  {
    id: 'repair-takes-any-epoch',
    file: REPAIR,
    find: 'expectedEpoch !== null && leaderEpochAt(copy, 0) !== expectedEpoch',
    replace: 'false',
    what: 'a repair accepts a batch of a divergent replica',
    ...caughtBy('D11: accepts no copy'),
  },
  {
    id: 'repair-mixes-compacted-logs',
    file: REPAIR,
    find: '!this.#options.mayBeCompacted && !showsCompaction(copy)',
    replace: 'true',
    what: 'a repair brings back records that compaction has removed',
    ...caughtBy('D11: never mixes'),
  },
  {
    id: 'repair-swaps-a-partial-segment',
    file: REPAIR,
    find: "if (result.kind !== 'repaired') return result",
    replace: '',
    what: 'a segment is replaced although the batches after an unavailable one are missing',
    ...caughtBy('D11: changes nothing'),
  },
  {
    id: 'scrub-replaces-the-last-good-data',
    file: DECISION,
    find: '!(await replica.isComplete(throttle))',
    replace: 'false',
    what: 'a log is replaced by that of a replica that is damaged elsewhere',
    ...caughtBy('D11: keeps its log'),
  },
  {
    id: 'scrub-without-throttle',
    file: 'src/services/scrub/scrubber.ts',
    find: 'this.#sleep(seconds * 1000, signal)',
    replace: 'this.#sleep(0, signal)',
    what: 'the scrub reads at full speed',
    ...caughtBy('keeps to its rate'),
  },
]
