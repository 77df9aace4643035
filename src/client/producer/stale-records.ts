/** Finds the unsent records whose schema IDs belong to a cluster that the client has left. Control plane. */
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { decodeRecords } from '../../records/record-reader.ts'
import { CapturedRecord } from './captured-record.ts'
import { ClientError, locationOf } from '../client-error.ts'
import { describeBatch } from './delivery-errors.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { ProducerRecord } from './producer-options.ts'
import type { FindStaleId } from './schema-id-guard.ts'

/** Marks each waiting record with a stale schema ID, so that it fails when its turn comes. */
export function failStaleRecords<K, V>(
  records: readonly ProducerRecord<K, V>[],
  findStaleId: FindStaleId,
): void {
  for (const record of records) {
    if (!(record instanceof CapturedRecord)) continue
    const error = findStaleId(record.keyPayload, record.valuePayload)
    if (error !== null) record.fail(error)
  }
}

/** The error for a batch that has a record with a stale schema ID, or null. */
export function findStaleBatchError(
  batch: ProducerBatch,
  codecs: CodecSet,
  findStaleId: FindStaleId,
): ClientError | null {
  // Seal an open batch to read it. That empties its builder, so the records are appended again afterwards.
  const bytes = batch.bytes ?? batch.builder.seal()
  let cause: ClientError | null = null
  for (const record of decodeRecords(bytes, codecs, { checksCrc: false })) {
    if (batch.bytes === null) batch.builder.append(record)
    cause ??= findStaleId(record.key, record.value)
  }
  if (cause === null || !batch.mayBeInLog) return cause
  const message = `Cannot confirm the write of ${describeBatch(batch)}: the previous cluster did not respond, and a schema ID is not valid in the new one`
  return new ClientError('CLIENT_DELIVERY_UNKNOWN', message, { cause, ...locationOf(batch) })
}
