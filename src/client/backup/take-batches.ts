/** Selects the batches of a fetch response that a backup or a mirror copies. Data plane. */
import type { ResponseOf } from '../../protocol/apis.ts'
import { filterBatch } from '../../records/batch-filter.ts'
import {
  attributesAt,
  baseOffsetAt,
  isControl,
  isTransactional,
  lastOffsetAt,
  producerIdAt,
  recordCountAt,
} from '../../records/batch-header.ts'
import { findBatchFault } from '../../records/batch-validator.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { CONTROL_TYPES, readControlRecord } from '../../records/control-batch.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { RecordError } from '../../records/record-error.ts'

export type Fetched = ResponseOf<'Fetch'>['responses'][number]['partitions'][number]

/**
 * @param isKept - Sees every batch below `limit`, in order.
 * @returns Copies of the kept batches without their records below `startOffset`, and the offset to continue at.
 * @throws {RecordError}
 */
export async function takeBatches(
  records: Uint8Array,
  startOffset: number,
  limit: number,
  isKept: (batch: Uint8Array) => boolean,
  codecs: CodecSet,
): Promise<{ readonly batches: Uint8Array[]; readonly endOffset: number }> {
  const batches: Uint8Array[] = []
  let offset = startOffset
  for (const batch of splitBatches(records)) {
    // Advance to the limit if the next batch starts beyond it. The offsets in between have no records, because a response omits
    // empty batches.
    if (baseOffsetAt(batch, 0) >= limit) offset = limit
    if (offset >= limit) break
    const fault = findBatchFault(batch, 0, batch.length)
    if (fault !== null) throw new RecordError('RECORDS_BATCH_MALFORMED', fault)
    if (isKept(batch) && recordCountAt(batch, 0) > 0) {
      const kept = baseOffsetAt(batch, 0) < offset ? await trimmed(batch, offset, codecs) : batch
      // Copy the batch, because an embedded broker returns views of its own cache.
      if (kept !== null) batches.push(new Uint8Array(kept))
    }
    offset = Math.min(Math.max(offset, lastOffsetAt(batch, 0) + 1), limit)
  }
  return { batches, endOffset: offset }
}

/**
 * Returns a function that tells whether a batch belongs to an aborted transaction (KIP-98). Call it for every batch of the
 * response, in order.
 */
export function abortedBatchTest({ abortedTransactions }: Fetched): (batch: Uint8Array) => boolean {
  const waiting = (abortedTransactions ?? []).toSorted((a, b) => b.firstOffset - a.firstOffset)
  const aborting = new Set<number>()
  return (batch) => {
    while ((waiting.at(-1)?.firstOffset ?? Infinity) <= lastOffsetAt(batch, 0))
      aborting.add(waiting.pop()!.producerId)
    const attributes = attributesAt(batch, 0)
    if (isControl(attributes) && readControlRecord(batch)?.type === CONTROL_TYPES.ABORT)
      aborting.delete(producerIdAt(batch, 0))
    return isTransactional(attributes) && aborting.has(producerIdAt(batch, 0))
  }
}

export async function loadCodecOf(batch: Uint8Array, codecs: CodecSet): Promise<void> {
  const missing = codecs.findMissing(attributesAt(batch, 0))
  if (missing !== null) await codecs.load(missing)
}

/** @returns Null if no record is left. */
async function trimmed(batch: Uint8Array, startOffset: number, codecs: CodecSet): Promise<Uint8Array | null> {
  await loadCodecOf(batch, codecs)
  const filtered = filterBatch(batch, codecs, ({ offset }) => offset >= startOffset, null)
  if (filtered.kind === 'empty') return null
  return filtered.kind === 'rewritten' ? filtered.batch : batch
}
