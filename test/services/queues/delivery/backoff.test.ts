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

function start(recordCount: number, freeRetryCount: number) {
  const time = { nowMs: 0 }
  const config = { ...resolveConfigs(shareConfigShape, []), retryBackoffMs: BACKOFF_MS }
  // The clocks tick at different moments, as real ones do.
  const clock = { monotonicMs: () => time.nowMs, wallTimeMs: () => Math.floor(time.nowMs + 0.5) }
  const window = new DeliveryWindow(
    { clock, config: () => config, freeRetryCount: () => freeRetryCount },
    0,
    [],
  )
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

it('packs every retry from the first on, with its exact time', () => {
  for (const count of [1, 20_000]) {
    const { time, window, stored, work } = start(count, Infinity)
    expect(work(() => release)).toBe(count)
    expect([window.ranges.all, stored.all, stored.retries.count]).toEqual([[], [], count])
    expect(window.findJob(count - 1, 0)!.dueMs).toBe(Math.ceil(time.nowMs + BACKOFF_MS))
  }
})

it('beyond the budget, bounds the ranges when every other record fails, and delivers the rest after the backoff', () => {
  const { time, window, work } = start(22_000, 0)
  let failedCount = 0
  const firstCount = work((offset) => (offset % 2 === 0 ? (failedCount++, release) : accept))
  expect(window.ranges.all.length).toBeLessThanOrEqual(WAITING_RECORDS_MAX + 250)
  time.nowMs += 2 * BACKOFF_MS
  window.expire()
  expect(firstCount + work(() => accept)).toBe(22_000 + failedCount)
  expect(window.ranges.all).toEqual([])
})
