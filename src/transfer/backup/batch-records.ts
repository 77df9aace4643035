/** Decodes a batch of any codec. */
import { attributesAt } from '../../records/batch-header.ts'
import { CodecSet } from '../../records/compression/codec-set.ts'
import { decodeRecords, type RecordView } from '../../records/record-reader.ts'

const codecs = new CodecSet({ canWrite: false })

/** @throws {RecordError} */
export async function readBatchRecords(batch: Uint8Array): Promise<Iterable<RecordView>> {
  const missing = codecs.findMissing(attributesAt(batch, 0))
  if (missing !== null) await codecs.load(missing)
  return decodeRecords(batch, codecs)
}
