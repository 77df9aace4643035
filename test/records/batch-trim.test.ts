import { expect, it } from 'vitest'
import { BatchBuilder } from '../../src/records/batch-builder.ts'
import { assignOffsets } from '../../src/records/batch-header.ts'
import { trimBatch } from '../../src/records/batch-trim.ts'
import { CodecSet } from '../../src/records/compression/codec-set.ts'
import { decodeRecords } from '../../src/records/record-reader.ts'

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

it.each([
  [500, 501],
  [560, 700],
  [799, 800],
])('keeps exactly the records from %i up to %i, with a valid checksum', (startOffset, endOffset) => {
  const batch = batchOf()
  expect(recordsOf(trimBatch(batch, startOffset, endOffset))).toEqual(
    recordsOf(batch).slice(startOffset - 500, endOffset - 500),
  )
})

it('leaves a compressed or corrupt batch as it is', async () => {
  const compressed = batchOf({ codec: await new CodecSet().load('lz4') })
  const corrupt = batchOf()
  corrupt[100] ^= 1
  for (const batch of [compressed, corrupt]) expect(trimBatch(batch, 500, 501)).toBe(batch)
})
