/** A delivery window with many delayed records, and its budgets. */
import { expect, it } from 'vitest'
import { Prng } from '../../../src/env/sim/prng.ts'
import { resolveConfigs } from '../../../src/metadata/config-resolution.ts'
import { shareConfigShape } from '../../../src/metadata/config-share.ts'
import { DelaySpans, isWaitingIn } from '../../../src/services/groups/state/delivery/delay-spans.ts'
import {
  CANCELLED_RECORDS_MAX,
  DeliveryWindow,
} from '../../../src/services/groups/state/delivery/delivery-window.ts'
import { byDueTime } from '../../../src/services/groups/state/delivery/due-times.ts'
import { seedFromEnv } from '../../support/seed.ts'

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

it('refuses to mark more cancelled records than its budget, until they are passed', () => {
  const config = resolveConfigs(shareConfigShape, [])
  const window = new DeliveryWindow(
    { clock: { monotonicMs: () => 0, wallTimeMs: () => 0 }, config: () => config },
    0,
    [],
  )
  for (let offset = 1; offset <= CANCELLED_RECORDS_MAX; offset++) window.cancelJob(offset)
  expect(window.cancelJob(9000)).toBe(false)
  window.admit(2)
  expect(window.cancelJob(9000)).toBe(true)
})
