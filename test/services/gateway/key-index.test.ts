import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { hashOfKey, KeyIndex } from '../../../src/services/gateway/key-index.ts'
import { ChunkCache } from '../../../src/services/gateway/chunk-cache.ts'
import { seedFromEnv } from '../../support/seed.ts'

const LOG = Array.from({ length: 120 }, (_, offset) => ({
  offset,
  key: offset % 7 === 0 ? null : `k${offset % 11}`,
}))
const at = (offset, epoch = 0) => ({ offset, epoch, isExact: true })
const chunkOf = (start, end) => ({ start: at(start), end: at(end), events: LOG.slice(start, end), size: 0 })

it('skips no record of a key and all others that it has, within its budget, however chunks overlap', async () => {
  const ranges = fc.array(fc.tuple(fc.nat(99), fc.integer({ min: 1, max: 20 })), {
    maxLength: 30,
    size: 'max',
  })
  const keys = fc.uniqueArray(
    fc.nat(11).map((index) => `k${index}`),
    { minLength: 1, maxLength: 2 },
  )
  const property = fc.property(ranges, keys, fc.constantFrom(2000, Infinity), (added, wanted, bytesMax) => {
    const [index, history, covered] = [new KeyIndex(bytesMax), Symbol(), new Set()]
    for (const [start, count] of added) {
      index.add(history, chunkOf(start, start + count))
      for (let offset = start; offset < start + count; offset++) covered.add(offset)
      expect(index.bytes).toBeLessThanOrEqual(bytesMax)
    }
    const hashes = new Set(wanted.map(hashOfKey))
    const isSkippable = ({ offset, key }) => covered.has(offset) && !wanted.includes(key)
    const wrong = LOG.filter((record) => {
      const to = index.skip(history, at(record.offset), false, hashes)
      if (to === null) return bytesMax === Infinity && isSkippable(record)
      return to.offset <= record.offset || !LOG.slice(record.offset, to.offset).every(isSkippable)
    })
    expect(wrong).toEqual([])
    expect(LOG.filter(({ offset }) => index.skip(history, at(offset, 1), false, hashes))).toEqual([])
    index.forget(history)
    expect(index.bytes).toBe(0)
  })
  await fc.assert(property, { seed: seedFromEnv('key index') })
})

it('caches chunks for five seconds, and counts the buffers that they keep', () => {
  const [cache, history] = [new ChunkCache(), Symbol()]
  const cached = () => [0, 1, 2].filter((offset) => cache.find(history, at(offset), false) !== null)
  for (const offset of [0, 1, 2])
    cache.add(
      history,
      { ...chunkOf(offset, offset + 1), events: [{ buffer: { byteLength: 12_000_000 } }] },
      offset,
    )
  expect([cached(), cache.find(Symbol(), at(1), true)]).toEqual([[1, 2], null])
  cache.trim(5001)
  expect(cached()).toEqual([2])
})
