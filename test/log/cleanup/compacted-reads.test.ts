/** What readers get from a compacted log. */
import { expect, it } from 'vitest'
import { readPastEmpty } from '../../../src/log/read/read-past-empty.ts'
import { varlongSize, writeVarint, writeVarlong } from '../../../src/bytes/varint.ts'
import { sealCrc } from '../../../src/records/batch-builder.ts'
import {
  hasDeleteHorizon,
  readBatchHeader,
  recordCountAt,
  withDeleteHorizon,
  writeBatchHeader,
} from '../../../src/records/batch-header.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { splitBatches } from '../../../src/records/fetched-batches.ts'
import { DiskLog } from '../../sim/oracle/disk-log.ts'
import { checkTailCache } from '../../sim/oracle/storage.ts'
import { COMPACTED, LogFixture } from '../fixture.ts'
import { readAll } from '../support.ts'
import { keyedBatch, readRecords } from './compaction-model.ts'

const put = (key, value, options = {}) => keyedBatch([{ key, value }], options)
const recordsOf = (f) => f.run(readRecords(f.log, new CodecSet()))

it('D9: the tail cache does not serve records that compaction removed', async () => {
  const f = await new LogFixture(COMPACTED).open()
  await f.append(put('user', 'secret'), put('user', null), put('other', 'x'))
  await f.compact()
  checkTailCache('a', f.log, new DiskLog(f.node, f.log.directory, 'live').look())
  const before = await recordsOf(f)
  expect(before.map(({ value }) => value)).toEqual([null, 'x'])
  await f.restart()
  expect(await recordsOf(f)).toEqual(before)
})

it('consumers get no empty batch before a record, and the producer is still deduplicated', async () => {
  const f = await new LogFixture({ ...COMPACTED, tailCacheBytes: 0 }).open()
  const update = (baseSequence) => put('key', 'v', { producerId: 7, baseSequence })
  await f.append(
    put('first', 'x'),
    ...Array.from({ length: 20 }, (_, index) => update(index)),
    put('last', 'x'),
  )
  await f.compact()
  const slice = await f.run(readPastEmpty(f.log, 0, 22, 1e6, true))
  const bytes = Buffer.concat(slice.chunks)
  expect([...splitBatches(bytes)].map((batch) => recordCountAt(batch, 0))).toEqual([1, 1, 1])
  expect(slice).toMatchObject({ bytes: bytes.length, startOffset: 0, endOffset: 22 })
  await f.restart('power cut')
  expect(f.log.appendAsLeader(update(16), readBatchHeader(update(16)), 0).kind).toBe('duplicate')
})

it.each([Number.MAX_SAFE_INTEGER, 2 ** 52])(
  'delete.retention.ms=%d keeps tombstones readable until it is lowered',
  async (deleteRetentionMs) => {
    const f = await new LogFixture({ ...COMPACTED, tailCacheBytes: 0, deleteRetentionMs }).open()
    await f.append(put('user', 'secret'), put('user', null), put('other', 'x'))
    await f.compact()
    expect((await recordsOf(f))[0]).toEqual({ offset: 1, key: 'user', value: null, timestamp: 1000 })
    f.log.updateConfig({ ...f.config, deleteRetentionMs: 0 })
    for (let pass = 0; pass < 2; pass++) {
      await f.append(put('other', 'x'))
      await f.compact()
    }
    expect((await recordsOf(f)).map(({ key }) => key)).toEqual(['other', 'other'])
  },
)

/** A tombstone as the first release's cleaner rewrote it. */
function withHorizon(horizonMs) {
  const original = put('user', null)
  const rest = original.subarray(64)
  const length = 1 + varlongSize(1000 - horizonMs) + rest.length
  const batch = new Uint8Array(62 + length)
  batch.set(rest, writeVarlong(batch, writeVarint(batch, 61, length) + 1, 1000 - horizonMs))
  writeBatchHeader(batch, 0, {
    ...readBatchHeader(original),
    batchSize: batch.length,
    attributes: withDeleteHorizon(0),
    baseTimestamp: horizonMs,
  })
  sealCrc(batch)
  return batch
}

it('a stored delete horizon above 2^53 is readable, and the next pass removes it', async () => {
  const f = await new LogFixture({ ...COMPACTED, deleteRetentionMs: Number.MAX_SAFE_INTEGER }).open()
  await f.append(withHorizon(f.nowMs + Number.MAX_SAFE_INTEGER), put('other', 'x'))
  const before = await recordsOf(f)
  expect(before[0]).toMatchObject({ key: 'user', value: null })
  expect(Math.abs(before[0].timestamp - 1000)).toBeLessThanOrEqual(4)
  await f.compact()
  expect(hasDeleteHorizon(readBatchHeader(await f.run(readAll(f.log))).attributes)).toBe(false)
  expect(await recordsOf(f)).toEqual(before)
})
