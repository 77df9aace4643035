/** The choice between due and new records, with fetches of any size that are cut short at any point. */
import { expect, it } from 'vitest'
import { Prng } from '../../../../src/env/sim/prng.ts'
import { plainRange, RecordRanges, RecordState, spanOf } from '../../../../src/queue-model/record-ranges.ts'
import { FairChoice } from '../../../../src/services/queues/delivery/fair-choice.ts'
import { seedFromEnv } from '../../../support/seed.ts'

const seed = seedFromEnv('fair choice')
const { AVAILABLE, FINISHED } = RecordState
const NEW_COUNT = 100_000

it('Q15: no record waits for more than a few rounds, although each response has room for only a few', () => {
  const random = new Prng(seed, 'cut short')
  for (let run = 0; run < 40; run++) {
    const [ranges, fair] = [new RecordRanges(), new FairChoice()]
    const [dueCount, fitCount] = [1 + random.below(100), random.pick([1, 3, 16, Infinity])]
    const wantedMax = random.pick([1, 2, 50])
    // The due records lie before the new ones, or behind them.
    const [firstDue, firstNew] = random.chance(0.5) ? [0, dueCount] : [NEW_COUNT, 0]
    const dueSince = new Map<number, number>()
    let [takenCount, newCount, longestWait] = [0, 0, 0]
    const makeDue = (offset: number): void => {
      ranges.set({ ...plainRange(spanOf(offset), AVAILABLE), dueMs: 1 + takenCount })
      dueSince.set(offset, takenCount)
    }
    for (let index = 0; index < dueCount; index++) makeDue(firstDue + index)
    ranges.set(plainRange({ startOffset: firstNew, endOffset: firstNew + NEW_COUNT }, AVAILABLE))
    while (takenCount < 1000) {
      const wantedCount = Math.min(dueCount, run % 2 === 0 ? wantedMax : 1 + random.below(wantedMax))
      const choice = fair.choose(ranges, wantedCount, NEW_COUNT - newCount, Infinity)
      const taken: number[] = []
      for (
        let offset = choice.findFirst(ranges, 0);
        offset !== null;
        offset = choice.findFirst(ranges, offset)
      ) {
        choice.take(ranges.at(offset), 1)
        ranges.set(plainRange(spanOf(offset), FINISHED))
        if (taken.push(offset) >= Math.min(wantedCount, fitCount)) break
      }
      if (taken.length === 0) throw new Error('Q15: a fetch got nothing')
      fair.settle(choice, ranges.dueCount > 0, true)
      takenCount += taken.length
      newCount += choice.takenNewCount
      for (const since of dueSince.values()) longestWait = Math.max(longestWait, takenCount - since)
      for (const offset of taken) if (dueSince.has(offset)) makeDue(offset)
    }
    expect(longestWait, 'Q15').toBeLessThanOrEqual(3 * dueCount + 4 * wantedMax)
    expect(Math.min(newCount, takenCount - newCount), 'Q15').toBeGreaterThan(takenCount / 3)
  }
})
