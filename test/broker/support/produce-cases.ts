/**
 * Batches with the result of producing them, uncompressed and compressed alike. Results are those of Apache Kafka 4.3.0,
 * except in `STRICTER_CASES`. A row is: title, topic, records, batch fields (see rawBatch), result.
 */
import { errorByCode } from '../../../src/protocol/errors.ts'
import { rawBatch } from '../../records/support/raw-batch.ts'
import { fetchRequest, produceRequest } from './batches.ts'

const DAY = 86_400_000
const MAX = 2n ** 63n - 1n

export const TOPICS = {
  plain: {},
  compacted: { 'cleanup.policy': 'compact' },
  recent: { 'message.timestamp.before.max.ms': '3600000' },
  unlimited: { 'message.timestamp.after.max.ms': String(MAX) },
  stamped: { 'message.timestamp.type': 'LogAppendTime' },
  small: { 'compression.type': 'uncompressed', 'max.message.bytes': '1000' },
}

const at = (...timestamps) => timestamps.map((timestamp) => ({ timestamp }))
const two = [{}, {}]
const many = Array.from({ length: 100 }, () => ({}))
const addByte = (bytes) => Buffer.concat([bytes, Buffer.of(0)])

export const kafkaCases = (now) => [
  ['a valid batch', 'plain', two, {}, `max ${now}`],
  ['maxTimestamp of the last record', 'plain', at(now, 5), { maxTimestamp: 5 }, `max ${now}`],
  ['maxTimestamp unset', 'plain', many, { maxTimestamp: -1 }, `max ${now}`],
  ['maxTimestamp 2^63-1', 'plain', two, { maxTimestamp: MAX }, `max ${now}`],
  ['a base timestamp out of range', 'plain', two, { baseTimestamp: now + DAY }, `max ${now}`],
  ['future records', 'plain', at(now, now + DAY, now, now + DAY), {}, 'INVALID_TIMESTAMP 1 3'],
  ['a hidden future record', 'plain', at(now, now + DAY), { maxTimestamp: now }, 'INVALID_TIMESTAMP 1'],
  ['an old record', 'recent', at(now, now - DAY), {}, 'INVALID_TIMESTAMP 1'],
  ['no timestamp', 'recent', at(-1), {}, 'max -1'],
  ['a negative timestamp', 'plain', at(-5), {}, 'max -1'],
  ['a negative timestamp out of range', 'recent', at(-5), {}, 'INVALID_TIMESTAMP 0'],
  ['timestamp 2^63-1', 'plain', at(now, MAX), {}, 'INVALID_TIMESTAMP 1'],
  ['timestamp -2^63', 'plain', at(-MAX - 1n), {}, 'INVALID_TIMESTAMP 0'],
  ['nanoseconds with LogAppendTime', 'stamped', at(now * 1e6), {}, 'append time'],
  ['the LogAppendTime flag with CreateTime', 'plain', two, { attributes: 8 }, `max ${now}`],
  ['the LogAppendTime flag', 'stamped', two, { attributes: 8 }, 'INVALID_TIMESTAMP 0 1'],
  ['a null key', 'compacted', [{}, { key: null }, {}], {}, 'INVALID_RECORD 1'],
  ['an empty key', 'compacted', [{ key: '' }], {}, `max ${now}`],
  ['two kinds of error', 'compacted', [{ key: null }, ...at(now + DAY)], {}, 'INVALID_TIMESTAMP 0 1'],
  ['two errors in one record', 'compacted', [{ key: null, timestamp: now + DAY }], {}, 'INVALID_RECORD 0'],
  ['too high a count', 'plain', many, { count: 101 }, 'INVALID_RECORD'],
  ['too low a count', 'plain', many, { count: 99 }, 'INVALID_RECORD'],
  ['no records', 'plain', [], {}, 'INVALID_RECORD'],
  ['a wrong last offset delta', 'plain', two, { lastOffsetDelta: 5 }, 'INVALID_RECORD'],
  ['a null header key', 'plain', [{ headers: [[null, 'x']] }], {}, 'INVALID_RECORD'],
  ['a header key that is not UTF-8', 'plain', [{ headers: [[Buffer.of(255), 'x']] }], {}, `max ${now}`],
  ['a negative header count', 'plain', [{ headerCount: -1 }], {}, 'INVALID_RECORD'],
  ['a byte after the records', 'plain', two, { plain: addByte }, 'INVALID_RECORD'],
  ['a control batch', 'plain', two, { attributes: 32 }, 'INVALID_RECORD'],
  ['a wrong CRC', 'plain', two, { crc: 1 }, 'CORRUPT_MESSAGE'],
  ['magic 1', 'plain', two, { magic: 1 }, 'INVALID_RECORD'],
  ['magic 3', 'plain', two, { magic: 3 }, 'CORRUPT_MESSAGE'],
  ['no bytes', 'plain', two, { whole: () => [] }, 'INVALID_RECORD'],
  ['a truncated batch', 'plain', two, { whole: (bytes) => bytes.subarray(0, -1) }, 'INVALID_RECORD'],
  ['a length of zero', 'plain', two, { whole: (bytes) => bytes.fill(0, 8, 12) }, 'CORRUPT_MESSAGE'],
  ['two batches', 'plain', two, { whole: (bytes) => [...bytes, ...bytes] }, 'INVALID_RECORD'],
  ['a producer without a sequence', 'plain', two, { producerId: 5, producerEpoch: 0 }, 'INVALID_RECORD'],
  ["too large in the topic's codec", 'small', [{ value: 'x'.repeat(2000) }], {}, 'MESSAGE_TOO_LARGE'],
]

/** Kafka stores these, or responds UNKNOWN_SERVER_ERROR, for at least one codec. */
export const STRICTER_CASES = [
  ['a wrong offset delta', 'plain', [...many, { offsetDelta: 5 }], {}, 'INVALID_RECORD 100'],
  ['a wrong record length', 'plain', [{ lengthError: 1 }, {}], {}, 'INVALID_RECORD'],
  ['a key length of -2', 'plain', [{ key: -2 }], {}, 'INVALID_RECORD'],
  ['garbage', 'plain', two, { block: () => Buffer.alloc(40, 7) }, 'INVALID_RECORD'],
  ['a truncated block', 'plain', two, { block: (bytes) => bytes.subarray(0, -3) }, 'INVALID_RECORD'],
  ['a byte after the batch', 'plain', two, { whole: addByte }, 'INVALID_RECORD'],
  ['a permitted timestamp of 2^63-1', 'unlimited', at(MAX), {}, 'INVALID_TIMESTAMP 0'],
  ['a timestamp delta beyond 2^53', 'stamped', at(0, MAX), {}, 'INVALID_TIMESTAMP 1'],
]

/** Produces the batch of a row. @returns The error with the indexes of `record_errors`, or the stored timestamp. */
export async function runCase(broker, now, [, name, records, fields], codec) {
  const batch = rawBatch(now, records, { ...fields, codec })
  const { responses } = await broker.call('Produce', 9, produceRequest({ name }, batch))
  const { errorCode, recordErrors, baseOffset, logAppendTimeMs } = responses[0].partitionResponses[0]
  if (errorCode !== 0)
    return [errorByCode(errorCode).name, ...recordErrors.map((each) => each.batchIndex)].join(' ')
  const fetched = await broker.call('Fetch', 12, fetchRequest({ name }, { offset: baseOffset }))
  const stored = Buffer.from(fetched.responses[0].partitions[0].records)
  const maxTimestamp = Number(stored.readBigInt64BE(35))
  if ((stored.readInt16BE(21) & 8) === 0) return `max ${maxTimestamp}`
  return maxTimestamp === logAppendTimeMs ? 'append time' : 'wrong append time'
}
