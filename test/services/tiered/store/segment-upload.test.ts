/** The memory of uploads. */
import { expect, it } from 'vitest'
import { BufferPool } from '../../../../src/base/buffer-pool.ts'
import { fillerBatch } from '../../../../src/records/batch-filter.ts'
import { ObjectNames } from '../../../../src/services/tiered/store/layout.ts'
import { uploadSegment } from '../../../../src/services/tiered/store/segment-upload.ts'

it('an upload reuses the buffers of a finished one, and none that a store may still read', async () => {
  const buffers = new BufferPool()
  const used = []
  const log = {
    ...{ logEndOffset: 1, aborted: { overlapping: () => [] } },
    export: { segmentEndAt: () => Infinity, understatedAt: () => [] },
    read(startOffset, endOffset, bytesMax, _atLeastOneBatch, lease) {
      const [buffer, batch] = [lease?.take(bytesMax) ?? new Uint8Array(bytesMax), fillerBatch(0, 1, 0)]
      buffer.set(batch)
      used.push(buffer)
      return { chunks: [buffer.subarray(0, batch.length)], bytes: batch.length, startOffset, endOffset }
    },
  }
  const names = new ObjectNames('t', 1, () => 'a', { all: '', manifest: '' })
  const range = { startOffset: 0, endOffset: 1, bytesMax: 2 ** 20 }
  const upload = (put) =>
    uploadSegment({ store: { put }, buffers, admit: () => {}, nowMs: 0 }, log, names, range)
  const succeed = async () => {}

  await upload(() => upload(succeed))
  await expect(upload(() => Promise.reject(new Error('timed out')))).rejects.toThrow('timed out')
  await upload(succeed)

  expect(used.map((buffer) => used.indexOf(buffer))).toEqual([0, 1, 0, 1])
})
