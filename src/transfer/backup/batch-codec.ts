/**
 * The record files of format 2, before compression: Kafka record batches, one after another. Each has its original offsets,
 * at least one record, and no producer. Data plane.
 */
import { isControl, isTransactional } from '../../records/batch-header.ts'
import { codeOf } from '../transfer-error.ts'
import { readBatchRecords } from './batch-records.ts'
import { encodedSize, MalformedRecords, splitFrames, type SavedRecord } from './record-codec.ts'

const HEADER_BYTES = 61
/** The size of a batch's base offset and length fields. The length counts the bytes after this prefix. */
const PREFIX_BYTES = 12
const ATTRIBUTES_POSITION = 21
const LAST_OFFSET_DELTA_POSITION = 23
const PRODUCER_ID_POSITION = 43
/** A chunk ends with the batch that takes its decoded records past this size. */
const CHUNK_BYTES = 2 ** 19

export interface SavedChunk {
  /** Not empty. */
  readonly records: readonly SavedRecord[]
  /** The batches that hold the records. Null in format 1. */
  readonly batches: readonly Buffer[] | null
}

export function baseOffsetOf(batch: Buffer): number {
  return Number(batch.readBigInt64BE(0))
}

export function endOffsetOf(batch: Buffer): number {
  return baseOffsetOf(batch) + batch.readInt32BE(LAST_OFFSET_DELTA_POSITION) + 1
}

/** Decodes a stream of batches, whose input chunks may have any size. @throws {MalformedRecords} */
export async function* decodeBatches(
  stream: AsyncIterable<Buffer>,
  endOffset: number,
): AsyncGenerator<SavedChunk> {
  let nextOffset = 0
  let chunk = { records: [] as SavedRecord[], batches: [] as Buffer[] }
  let bytes = 0
  for await (const batches of splitFrames(stream, PREFIX_BYTES, HEADER_BYTES - PREFIX_BYTES, 'batch')) {
    for (const batch of batches) {
      if (baseOffsetOf(batch) < nextOffset || endOffsetOf(batch) > endOffset)
        throw new MalformedRecords(`the batch at offset ${baseOffsetOf(batch)} is out of order`)
      nextOffset = endOffsetOf(batch)
      for (const record of await decodeBatch(batch)) {
        chunk.records.push(record)
        bytes += encodedSize(record)
      }
      chunk.batches.push(batch)
      bytes += HEADER_BYTES
      if (bytes < CHUNK_BYTES) continue
      yield chunk
      chunk = { records: [], batches: [] }
      bytes = 0
    }
  }
  if (chunk.records.length > 0) yield chunk
}

async function decodeBatch(batch: Buffer): Promise<SavedRecord[]> {
  const malformed = (cause: string): Error =>
    new MalformedRecords(`the batch at offset ${baseOffsetOf(batch)} ${cause}`)
  const attributes = batch.readInt16BE(ATTRIBUTES_POSITION)
  if (
    isControl(attributes) ||
    isTransactional(attributes) ||
    batch.readBigInt64BE(PRODUCER_ID_POSITION) !== -1n
  )
    throw malformed('belongs to a producer or a transaction')
  try {
    const records = [...(await readBatchRecords(batch))]
    if (
      records.length === 0 ||
      records[0]!.offset < baseOffsetOf(batch) ||
      records.at(-1)!.offset >= endOffsetOf(batch)
    )
      throw malformed('does not hold its records')
    return records
  } catch (error) {
    throw codeOf(error).startsWith('RECORDS_') ? malformed(`is invalid: ${(error as Error).message}`) : error
  }
}
