import { expect, it } from 'vitest'
import { BatchBuilder } from '../../../src/records/batch-builder.ts'
import { assignOffsets } from '../../../src/records/batch-header.ts'
import { BatchCache } from '../../../src/services/queues/partition/batch-cache.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'

function batchOf(options = {}) {
  const builder = new BatchBuilder()
  for (let index = 0; index < 300; index++) {
    const value = new TextEncoder().encode(String(Math.sin(index)).repeat(1 + (index % 9)))
    builder.append({ key: null, value, timestamp: 1000 + index * 99, headers: [{ key: 'h', value }] })
  }
  const batch = builder.seal(options)
  assignOffsets(batch, 0, 500, 1)
  return batch
}

const recordsOf = (batch) => [...decodeRecords(batch, new CodecSet())]

const codecs = new CodecSet()
const cacheOf = (budget = { freeBytes: 1e6, caches: new Set<BatchCache>() }) =>
  new BatchCache(budget, codecs, (offset) => offset >= 510)

it.each([null, 'lz4'] as const)('selects exactly the records of some spans, with codec %s', async (name) => {
  const batch = cacheOf().index(batchOf(name === null ? {} : { codec: await codecs.load(name) }))
  const spans = [
    [500, 501],
    [560, 700],
    [799, 800],
  ]
  expect(
    recordsOf(batch.select(spans.map(([startOffset, endOffset]) => ({ startOffset, endOffset })))),
  ).toEqual(spans.flatMap(([start, end]) => recordsOf(batchOf()).slice(start - 500, end - 500)))
})

it('gives a corrupt batch no new checksum', () => {
  const corrupt = batchOf()
  corrupt[100] ^= 1
  expect(() => cacheOf().index(corrupt)).toThrow('CRC')
})

it('keeps the first needed records within the budget, and returns it', () => {
  const budget = { freeBytes: 40_000, caches: new Set<BatchCache>() }
  const caches = [cacheOf(budget), cacheOf(budget)]
  for (const cache of caches) cache.index(batchOf())
  expect(budget.freeBytes).toBeGreaterThanOrEqual(0)
  for (const cache of caches) {
    expect([cache.find(509), cache.find(799)]).toEqual([null, null])
    expect(recordsOf(cache.find(510).select([{ startOffset: 510, endOffset: 520 }]))).toEqual(
      recordsOf(batchOf()).slice(10, 20),
    )
    cache.close()
  }
  expect(budget).toEqual({ freeBytes: 40_000, caches: new Set() })
})
