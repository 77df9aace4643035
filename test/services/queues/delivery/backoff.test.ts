/** The size of the delivery state while many records are in retry backoff. */
import { expect, it } from 'vitest'
import {
  DeliveryWindow,
  WAITING_RECORDS_MAX,
} from '../../../../src/services/queues/delivery/delivery-window.ts'
import { RecordRanges } from '../../../../src/queue-model/record-ranges.ts'
import { resolveConfigs } from '../../../../src/metadata/config-resolution.ts'
import { shareConfigShape } from '../../../../src/metadata/config-share.ts'
import { ACKNOWLEDGE_TYPES } from '../../../../src/protocol/messages/share-acknowledge.ts'

const BACKOFF_MS = 60_000
const { accept, release } = ACKNOWLEDGE_TYPES

function start(recordCount: number) {
  const time = { nowMs: 0 }
  const config = { ...resolveConfigs(shareConfigShape, []), retryBackoffMs: BACKOFF_MS }
  // The clocks tick at different moments, as real ones do.
  const clock = { monotonicMs: () => time.nowMs, wallTimeMs: () => Math.floor(time.nowMs + 0.5) }
  const window = new DeliveryWindow({ clock, config: () => config }, 0, [])
  window.admit(recordCount)
  const stored = new RecordRanges()
  /** Gives every deliverable record its verdict. @returns Their number. */
  function work(verdictOf: (offset: number) => number): number {
    let count = 0
    for (;;) {
      const startOffset = window.findReadOffset(0) ?? recordCount
      if (startOffset === recordCount) return count
      const endOffset = Math.min(startOffset + 500, window.deliveryEndOffset)
      for (const locked of window.acquire('a', { startOffset, endOffset }, Infinity)) {
        for (let offset = locked.startOffset; offset < locked.endOffset; offset++, count++) {
          time.nowMs += 0.7
          window.acknowledge('a', [
            { firstOffset: offset, lastOffset: offset, acknowledgeTypes: [verdictOf(offset)] },
          ])
          for (const range of window.takeChanges()) stored.set(range)
        }
      }
    }
  }
  return { time, window, stored, work }
}

it('keeps records that fail one after another in few ranges, at most a sixteenth late', () => {
  const { time, window, stored, work } = start(20_000)
  expect(work(() => release)).toBe(20_000)
  expect(window.freeWaitingCount).toBeGreaterThan(8000)
  expect(stored.all.length).toBeLessThanOrEqual(window.ranges.all.length)
  const { dueMs } = window.ranges.all.at(-1)!
  expect(dueMs - time.nowMs).toBeGreaterThanOrEqual(BACKOFF_MS)
  expect(dueMs - time.nowMs).toBeLessThanOrEqual((BACKOFF_MS * 17) / 16 + 1)
})

it('bounds the ranges when every other record fails, and delivers the rest after the backoff', () => {
  const { time, window, work } = start(22_000)
  let failedCount = 0
  const firstCount = work((offset) => (offset % 2 === 0 ? (failedCount++, release) : accept))
  expect(window.ranges.all.length).toBeLessThanOrEqual(WAITING_RECORDS_MAX + 250)
  time.nowMs += 2 * BACKOFF_MS
  window.expire()
  expect(firstCount + work(() => accept)).toBe(22_000 + failedCount)
  expect(window.ranges.all).toEqual([])
})
