/**
 * Splits a rejected batch in two: into halves if it is too large, or else into the records with a key conflict or a
 * duplicate ID and the rest.
 */
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { decodeRecords } from '../../records/record-reader.ts'
import type { BuilderPool } from './builder-pool.ts'
import { ProducerBatch } from './producer-batch.ts'
import { withConditions } from './send-conditions.ts'
import { NO_CONDITION } from '../../records/append-conditions.ts'

/**
 * Splits a batch into two parts.
 * @param batch - Sealed, of at least two records, and rejected in its last attempt. Its waiters move to the parts.
 * @param isInHead - Selects the records of the first part. Unless they are a prefix of the batch, the parts need new sequence numbers.
 */
export function splitBatch(
  batch: ProducerBatch,
  pool: BuilderPool,
  codecs: CodecSet,
  isInHead: (index: number) => boolean,
): readonly [ProducerBatch, ProducerBatch] {
  const { topic, partition, createdAtMs, recordCount, bufferedBytes } = batch
  const head = new ProducerBatch(topic, partition, pool.take(), createdAtMs)
  const tail = new ProducerBatch(topic, partition, pool.take(), createdAtMs)
  const places: [ProducerBatch, number][] = []
  for (const record of decodeRecords(batch.bytes!, codecs, { checksCrc: false })) {
    const half = isInHead(places.length) ? head : tail
    const startsTail = half === tail && tail.recordCount === 0 && batch.expectedOffset !== NO_CONDITION
    const expectedOffset = batch.expectedOffset + places.length
    const conditions = { expectedOffset, keyUnchangedSince: NO_CONDITION, token: batch.token }
    half.builder.append(startsTail ? withConditions(record, conditions, true) : record)
    places.push([half, half.recordCount++])
  }
  head.bufferedBytes = Math.floor((bufferedBytes * head.recordCount) / recordCount)
  tail.bufferedBytes = bufferedBytes - head.bufferedBytes
  for (const [half, firstIndex] of [
    [head, 0],
    [tail, head.recordCount],
  ] as const) {
    half.identity = batch.identity
    half.baseSequence = batch.baseSequence < 0 ? -1 : (batch.baseSequence + firstIndex) % 0x8000_0000
    half.attemptCount = batch.attemptCount
    half.mayBeInLog = batch.mayBeInLog
    half.token = batch.token
    half.duplicateChecks = batch.duplicateChecks
    half.keys = batch.keys
    half.partitionCount = batch.partitionCount
    half.onePriorityQueue = batch.onePriorityQueue
    if (batch.expectedOffset !== NO_CONDITION) half.expectedOffset = batch.expectedOffset + firstIndex
  }
  batch.moveWaiters(head, tail, places)
  return [head, tail]
}
