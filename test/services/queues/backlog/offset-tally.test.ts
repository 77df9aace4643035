/** The leader's memory of which records count, against a log whose every record is looked at. */
import { expect, it } from 'vitest'
import { BLOCK_LENGTH, OffsetTally } from '../../../../src/services/queues/backlog/offset-tally.ts'

const SEED = Number(process.env.SEED ?? 1)
const START_MS = 1.8e12

/** Reads as the leader does, until the tally knows the count. @returns The count, and how many records were read. */
function count(tally, times, spans, nowMs, expiriesMax, readLength = 5000) {
  let readCount = 0
  for (let unread; (unread = tally.findUnread(spans, nowMs)) !== null;) {
    const { startOffset } = unread
    const endOffset = Math.min(times.length, startOffset + readLength)
    const records = []
    for (let offset = startOffset; offset < endOffset; offset++)
      if (times[offset] > 0) records.push({ offset, untilMs: times[offset] })
    tally.add({ startOffset, endOffset }, records, nowMs, expiriesMax)
    readCount += endOffset - startOffset
  }
  return [tally.count(spans, nowMs), readCount]
}

it(`Q14: counts exactly, whatever the times, the spans, the memory and the clock (SEED=${SEED})`, () => {
  let state = SEED
  const below = (limit) =>
    Math.floor(((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32) * limit)
  for (let round = 0; round < 12; round++) {
    const choices = [
      () => 0,
      () => START_MS + below(100_000),
      () => START_MS + 50_000,
      () => 9e14,
      () => Infinity,
    ]
    const times = Array.from({ length: 1 + below(4 * BLOCK_LENGTH) }, () => choices[below(2 + (round % 4))]())
    const tally = new OffsetTally()
    let nowMs = START_MS
    for (let step = 0; step < 25; step++) {
      nowMs += below(12_000) - 3000
      const bounds = [...new Set(Array.from({ length: 8 }, () => below(times.length + 1)))].sort(
        (a, b) => a - b,
      )
      const spans = []
      if (step % 3 === 0) spans.push({ startOffset: 0, endOffset: times.length })
      else
        for (let at = 1; at < bounds.length; at += 2)
          spans.push({ startOffset: bounds[at - 1], endOffset: bounds[at] })
      const expiriesMax = [1, 64, BLOCK_LENGTH][below(3)]
      if (below(4) === 0) tally.shrink(expiriesMax)
      const expected = spans
        .flatMap(({ startOffset, endOffset }) => times.slice(startOffset, endOffset))
        .filter((untilMs) => untilMs > nowMs).length
      expect(count(tally, times, spans, nowMs, expiriesMax, 1000 + below(30_000))[0], 'Q14').toBe(expected)
    }
  }
})

it('reads only the block again whose times are used up', () => {
  const times = Array.from({ length: 10 * BLOCK_LENGTH }, (_, offset) => START_MS + 1 + offset)
  const [tally, all] = [new OffsetTally(), [{ startOffset: 0, endOffset: times.length }]]
  expect(count(tally, times, all, START_MS, 64)).toEqual([times.length, times.length])
  expect(tally.memoryBytes).toBeLessThan(30_000)
  expect(count(tally, times, all, START_MS + 60, 64)).toEqual([times.length - 60, 0])
  expect(count(tally, times, all, START_MS + 100, 64)).toEqual([times.length - 100, 20_000])
})
