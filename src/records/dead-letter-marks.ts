/**
 * What brokers, clients and restores agree on about dead letters: their headers (KIP-1191), and the group that records redrives.
 *
 * A dead letter without a key and a value may only refer to its original, by offset. A restore can give that offset to another record,
 * and so can a topic that is created again. So such a dead letter has a checksum of the original, which a redrive verifies.
 */
import { crc32c } from '../bytes/crc32c.ts'
import { isOffsetCondition } from './append-conditions.ts'
import { BatchBuilder } from './batch-builder.ts'
import { BATCH_HEADER_BYTES } from './batch-header.ts'
import type { RecordView } from './record-reader.ts'

export const DEAD_LETTER_HEADER_PREFIX = '__dlq.errors.'
/** Its value is `checksumOf` the original, or one of `NO_CHECKSUM`. Brokers before 0.5.0 wrote none. */
export const CHECKSUM_HEADER = `${DEAD_LETTER_HEADER_PREFIX}checksum`
/** The name of the job. Its own header is left out, because a redriven copy must not replace a newer job of that name. */
export const NAME_HEADER = `${DEAD_LETTER_HEADER_PREFIX}name`
/** `copy`: the dead letter is all that there is to send. `unknown`: the original cannot be identified. */
export const NO_CHECKSUM = { copy: 'copy', unknown: 'unknown' } as const
/** A consumer group with the queue's ID and this suffix records which dead letters were handled. Its offsets do not expire. */
export const REDRIVE_GROUP_SUFFIX = '.millrace-redrive'

/** Of the timestamp, key, value and headers, which every copy of a log keeps. */
export function checksumOf({
  timestamp,
  key,
  value,
  headers,
}: Pick<RecordView, 'timestamp' | 'key' | 'value' | 'headers'>): string {
  const builder = new BatchBuilder()
  const time = { key: String(timestamp), value: null }
  builder.append({
    timestamp: 0,
    key,
    value,
    headers: [time, ...headers.filter((header) => !isOffsetCondition(header.key))],
  })
  const batch = builder.seal()
  return (crc32c(batch, BATCH_HEADER_BYTES, batch.length) >>> 0).toString(16)
}
