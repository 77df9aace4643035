/** A delivery window with many delayed records, and its budgets. */
import { expect, it } from 'vitest'
import { Prng } from '../../../../src/env/sim/prng.ts'
import { resolveConfigs } from '../../../../src/metadata/config-resolution.ts'
import { shareConfigShape } from '../../../../src/metadata/config-share.ts'
import { DelaySpans, isWaitingIn } from '../../../../src/services/queues/delivery/delay-spans.ts'
import { ZERO_UUID } from '../../../../src/bytes/uuid.ts'
import { encodeCoordinatorRecord } from '../../../../src/services/groups/state/records/coordinator-record.ts'
import { StoredState } from '../../../../src/services/groups/state/share/stored-state.ts'
import { findSpan, PACKED_MARKS_MAX } from '../../../../src/queue-model/record-ranges.ts'
import { DeliveryWindow } from '../../../../src/services/queues/delivery/delivery-window.ts'
import { byDueTime } from '../../../../src/services/queues/delivery/due-times.ts'
import { seedFromEnv } from '../../../support/seed.ts'

it.each([0, 2 ** 20])(
  'spans yield each record once, earliest first, with a budget of %i bytes',
  (freeBytes) => {
    const random = new Prng(seedFromEnv('due times'), 'times')
    const records = Array.from({ length: 4000 }, (_, offset) => ({ offset, dueMs: 1 + random.below(900) }))
    const budget = { freeBytes }
    const stored = { startOffset: 0, endOffset: 3000, recordCount: 1000, dueMs: 1, cutMs: 1, cutOffset: 0 }
    const spans = new DelaySpans([stored], { budget, isCancelled: () => false, onRemoved: () => undefined })
    const read = (span, endOffset) => {
      const waiting = records
        .slice(span.startOffset, endOffset)
        .filter((each) => isWaitingIn(span, each))
        .sort(byDueTime)
      spans.load(
        span,
        waiting.slice(0, spans.loadCountMax),
        waiting[spans.loadCountMax] ?? null,
        waiting.length,
      )
    }
    read(spans.all[0], 1000)
    for (const record of records.slice(1000)) spans.offer(record, 0, true)
    const taken = []
    while (spans.all.length > 0) {
      const unread = spans.findUnread(-1, 1000)
      if (unread !== null) read(unread, unread.endOffset)
      taken.push(...spans.takeDue(1000, 100, true).map(([offset]) => offset))
    }
    expect(taken).toEqual(records.sort(byDueTime).map(({ offset }) => offset))
    expect(budget).toEqual({ freeBytes })
  },
)

/** A window at level 6 whose records wait in spans, from offset 2,000 on. */
function delayedWindow(count) {
  const config = { ...resolveConfigs(shareConfigShape, []), honorsNotBefore: true }
  const clock = { monotonicMs: () => 0, wallTimeMs: () => 0 }
  const ports = { clock, config: () => config }
  const window = new DeliveryWindow(ports, 0, [])
  for (let offset = 0; offset < count; offset++) window.offer({ offset, dueMs: 1e9 + offset }, 0)
  return window
}

it('Q9: packs the marks of four in five of a million records into one snapshot, and refuses beyond its budget', () => {
  const random = new Prng(seedFromEnv('marks'), 'marks')
  const window = delayedWindow(0)
  let [offset, isAccepted] = [1, true]
  for (; isAccepted; offset++) if (random.chance(0.8)) isAccepted = window.cancelJob(offset)
  expect(offset).toBeGreaterThan(1_000_000)
  const stored = new StoredState({ groupId: 'g', topicId: ZERO_UUID, partition: 0 })
  const [record] = stored.update(
    { ...stored.head, nextOffset: 0, ranges: window.takeChanges(), spans: [] },
    true,
  )
  expect(encodeCoordinatorRecord(record).value.length).toBeLessThan(PACKED_MARKS_MAX.bytes + 1024)
  stored.replay(record.key.slot, record.value)
  expect(stored.ranges.marks.count).toBe(window.counts.cancelledCount)
})

it('Q10: refuses a move when too many spans are split, until moved records have finished', () => {
  const window = delayedWindow(20_000)
  const move = (offset) => {
    window.joinSpans()
    const { startOffset } = findSpan(window.spans.all, offset)
    const countBefore =
      offset - startOffset - window.ranges.marks.countWithin({ startOffset, endOffset: offset })
    return window.moveJob(offset, 0, countBefore)
  }
  let offset = 2001
  while (window.spans.canSplit) expect(move((offset += 2))).toBe(true)
  expect(move(offset + 2)).toBe(false)
  for (const { startOffset } of window.ranges.all.slice(2000)) window.cancelJob(startOffset)
  expect(move(offset + 2)).toBe(true)
  expect(window.spans.all.length).toBeLessThan(100)
  const waitingCount = window.spans.all.reduce((sum, { recordCount }) => sum + recordCount, 0)
  expect(waitingCount + window.ranges.recordCount + window.counts.cancelledCount).toBe(20_000)
})
