import { expect, it } from 'vitest'
import { BufferLease, BufferPool, holdersOf } from '../../../src/base/buffer-pool.ts'
import { CachedBatch, TailCache, TailCacheBudget } from '../../../src/log/write/tail-cache.ts'

const SIZE = 32 * 1024

/** Writes one batch at each of the times, and returns the first offset that is still cached. */
function firstCached(times, { highWatermark = Infinity, writtenEnd = times.length } = {}) {
  const budget = new TailCacheBudget(2 ** 26)
  const cache = new TailCache(budget, 2 ** 22, 0)
  cache.keptFromOffset = highWatermark
  for (const [offset, nowMs] of times.entries())
    cache.add(new CachedBatch(new Uint8Array(SIZE), 0, SIZE, offset, offset + 1, null, false), nowMs)
  cache.written(writtenEnd)
  expect(budget.bytes).toBe((times.length - cache.startOffset) * SIZE)
  return cache.startOffset
}

it.each([0, 2 ** 31 - 300, 2 ** 32 - 300])(
  'evicts batches after half a second, from an uptime of %i ms',
  (startMs) => {
    expect(firstCached([0, 99, 100, 400, 500, 600].map((ms) => startMs + ms))).toBe(2)
  },
)

it('keeps old batches that are the last 64 KiB, uncommitted or unwritten', () => {
  const times = [0, 0, 0, 0, 0, 9000]
  expect(firstCached(times)).toBe(4)
  expect(firstCached(times, { highWatermark: 2 })).toBe(2)
  expect(firstCached(times, { writtenEnd: 1 })).toBe(1)
})

it.each([
  ['until its lease is released', true],
  ['permanently if it has no lease', false],
])('R9: a read keeps its bytes after their eviction, %s', (_, isLeased) => {
  const pool = Object.assign(new BufferPool(), { overwrites: true })
  const cache = new TailCache(new TailCacheBudget(2 ** 26), 0, 0, pool)
  const request = pool.take(SIZE).fill(7)
  const batch = new CachedBatch(request, 0, SIZE, 0, 1, null, false)
  cache.add(batch)
  holdersOf(request).release()
  const lease = new BufferLease(pool)
  const [chunk] = cache.read(0, 1, SIZE, true, isLeased ? lease : undefined).chunks

  cache.written(1)
  batch.release()

  expect(cache.isEmpty).toBe(true)
  expect(chunk[0]).toBe(7)
  lease.release()
  expect(chunk[0] === 7).toBe(!isLeased)
})
