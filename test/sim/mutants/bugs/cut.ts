/** Mistakes in consistent cuts. */
import type { PlantedBug } from '../planted-bug.ts'

const SHARD = 'src/services/transactions/state/transaction-shard.ts'
const randomRuns = {
  test: { file: 'test/sim/scenarios/transfer/backup.slow.test.ts', name: 'every backup is exact' },
}
const scenario = (name: string) => ({ test: { file: 'test/sim/scenarios/services/cuts/cut.test.ts', name } })

const BUGS: readonly Omit<PlantedBug, 'scenarios'>[] = [
  {
    id: 'cut-holds-no-commit',
    file: SHARD,
    find: 'const delay = isChange ? this.#findDelay(decision) : null',
    replace: 'const delay = null',
    what: 'a commit is decided during a hold',
    breaks: ['T7'],
    catcher: scenario('delays a commit until its release'),
  },
  {
    id: 'cut-ignores-prepared-commit',
    file: SHARD,
    find: 'if (topic === null || (await this.#completesInTime(completion))) continue',
    replace: 'continue',
    what: 'a hold does not wait for the markers of a decided commit',
    breaks: ['T7'],
    catcher: scenario('fails if a commit has not reached all of its partitions'),
  },
  {
    id: 'cut-release-without-barrier',
    file: SHARD,
    find: "coordinator moved'\n    await this.#context.read()",
    replace: "coordinator moved'",
    what: 'a deposed coordinator confirms its hold',
    breaks: ['T7'],
    catcher: scenario('fails if a successor of the coordinator has committed'),
  },
  {
    id: 'cut-marked-by-deposed-leader',
    file: 'src/services/cuts/cut-participant.ts',
    find: 'return mayBeReplaced(this.#parts, found) ?',
    replace: 'return false ?',
    what: 'a leader that was replaced marks its old high watermark',
    breaks: ['T7'],
    catcher: scenario('T7: takes no offset from a leader that may have been replaced'),
  },
  {
    id: 'cut-ends-at-stable-offset',
    file: 'src/services/cuts/mark.ts',
    find: 'this.endOffset = partition.visibleEndOffset',
    replace: 'this.endOffset = partition.lastStableOffset',
    what: 'a cut leaves out what was committed behind an open transaction',
    breaks: ['T7'],
    catcher: randomRuns,
  },
  {
    id: 'cut-keeps-open-transaction',
    file: 'src/services/cuts/mark.ts',
    find: 'if (firstOffset >= 0 && firstOffset < endOffset)',
    replace: 'if (false)',
    what: 'a cut includes the records of an open transaction',
    breaks: ['T7'],
    catcher: randomRuns,
  },
  {
    id: 'cut-positions-before-hold',
    file: 'src/client/backup/take-cut.ts',
    find: 'arePositionsEarly ? early : sources.positions(limits)',
    replace: 'early',
    what: 'group positions are read before commits are held',
    breaks: ['T7'],
    catcher: randomRuns,
  },
  {
    id: 'cut-cleaner-not-pinned',
    file: 'src/log/cleanup/compaction-plan.ts',
    find: 'core.offsets.durableEnd, pinnedOffset)',
    replace: 'core.offsets.durableEnd)',
    what: 'compaction removes a value of the cut in favour of a later one',
    breaks: ['T8'],
    catcher: randomRuns,
  },
  {
    id: 'cut-tombstone-removed',
    file: 'src/log/cleanup/compaction-plan.ts',
    find: 'keepsTombstones: pinnedOffset < Infinity',
    replace: 'keepsTombstones: false',
    what: 'compaction removes a tombstone whose value a backup may have copied',
    breaks: ['T8'],
    catcher: scenario('keeps a tombstone while it is pinned'),
  },
]

export const CUT_BUGS: readonly PlantedBug[] = BUGS.map((bug) => ({ ...bug, scenarios: [] }))
