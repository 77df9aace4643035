/** Reads the committed records of a partition's copy in the bucket. Control plane. */
import { attributesAt, isControl } from '../../records/batch-header.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { droppedBatchTest } from '../../records/dropped-transactions.ts'
import { decodeRecords, type RecordView } from '../../records/record-reader.ts'
import type { Manifests } from './store/manifests.ts'
import { batchesIn, blocksOf, type CopyRange } from './store/remote-lookup.ts'

/**
 * Yields the records of a copy, one batch at a time.
 *
 * @throws {ObjectStoreError}
 */
export async function* readSavedRecords(
  manifests: Manifests,
  log: CopyRange,
): AsyncGenerator<Iterable<RecordView>> {
  const codecs = new CodecSet()
  for await (const block of blocksOf(manifests, log)) {
    const { bytes, aborted } = await block.read()
    const isAborted = droppedBatchTest(aborted)
    for (const batch of batchesIn(bytes)) {
      if (isControl(attributesAt(batch, 0)) || isAborted(batch)) continue
      const missing = codecs.findMissing(attributesAt(batch, 0))
      if (missing !== null) await codecs.load(missing)
      yield decodeRecords(batch, codecs)
    }
  }
}
