/**
 * Checks every record of a produced batch without decoding it: framing, offset deltas, keys and timestamps. Data plane:
 * nothing is allocated for a valid record.
 *
 *   record := length: varint | attributes: int8 | timestampDelta: varlong | offsetDelta: varint
 *             | keyLength: varint | key | valueLength: varint | value
 *             | headerCount: varint | { keyLength: varint | key | valueLength: varint | value } …
 *
 * `length` counts what follows it. A length of -1 is null, for keys, values and header values.
 *
 * @see KIP-82 for headers, KIP-98 for the record format.
 */
import { isLogAppendTime, NO_TIMESTAMP, type BatchHeader } from './batch-header.ts'
import {
  RECORD_ERRORS_MAX,
  reject,
  type InvalidRecord,
  type ProduceFault,
  type BatchRejection,
} from './produce-rejection.ts'
import { RecordError } from './record-error.ts'
import { SchemaIdCheck, type SchemaIdRules } from './schema-id.ts'
import { VarintCursor } from './varint-cursor.ts'

/** The smallest possible record: one byte each for the length, attributes, timestamp, offset, key, value and header count. */
export const RECORD_BYTES_MIN = 7

/** The smallest possible record header: two lengths of one byte each. */
export const RECORD_HEADER_BYTES_MIN = 2

/**
 * The smallest allowed timestamp, which is the earliest `Date`. Compaction stores timestamps as deltas to a delete horizon, and
 * with this minimum such a delta is still a safe integer.
 */
const TIMESTAMP_MS_MIN = -8.64e15

/** What a topic requires of each record. */
export interface RecordRules {
  /** The leader assigns timestamps, so the range below does not apply. */
  readonly usesAppendTime: boolean
  readonly timestampMsMin: number
  readonly timestampMsMax: number
  /** Whether every record needs a key, because the topic is compacted. */
  readonly requiresKeys: boolean
  /** The batch comes from a log, where compaction may have removed some of its records. */
  readonly allowsGaps?: boolean
  /** The schema IDs with which non-null keys and values must start. If absent, nothing is checked. */
  readonly schemaIds?: SchemaIdRules
}

export function isStorableTimestamp(timestampMs: number): boolean {
  return timestampMs >= TIMESTAMP_MS_MIN && timestampMs <= Number.MAX_SAFE_INTEGER
}

/**
 * Validates the records of a batch. As in Kafka, a record reports its first violation only, and INVALID_TIMESTAMP takes
 * precedence for the batch.
 *
 * @param bytes - Holds the uncompressed records from `start` to its end.
 * @returns The largest timestamp, at least -1, or why the batch is invalid.
 */
export function walkRecords(
  bytes: Uint8Array,
  start: number,
  header: BatchHeader,
  rules: RecordRules,
): number | BatchRejection {
  const { recordCount, baseTimestamp } = header
  const cursor = new VarintCursor(bytes, start)
  const recordErrors: InvalidRecord[] = []
  let batchError: ProduceFault = 'INVALID_RECORD'
  let maxTimestamp = NO_TIMESTAMP
  // The last timestamp delta that was checked. Adjacent records usually share a timestamp, which is then checked only once.
  let checkedDelta = NaN
  const schemas = rules.schemaIds === undefined ? null : new SchemaIdCheck(bytes, rules.schemaIds)
  let timestampFault: string | null = null
  const allowsGaps = rules.allowsGaps === true
  let previousDelta = -1
  try {
    for (let index = 0; index < recordCount && recordErrors.length < RECORD_ERRORS_MAX; index++) {
      if (cursor.position === cursor.end)
        return reject('INVALID_RECORD', `it has ${index} records, but its header declares ${recordCount}`)
      const length = cursor.varint()
      const recordEnd = cursor.position + length
      if (length < RECORD_BYTES_MIN - 1 || recordEnd > cursor.end)
        return reject('INVALID_RECORD', `record ${index} has the invalid length ${length}`)
      cursor.position++ // attributes: unused in format 2
      const timestampDelta = cursor.varlong()
      const offsetDelta = cursor.varint()
      const keyLength = cursor.varint()
      skip(cursor, keyLength, recordEnd, true)
      const keyEnd = cursor.position
      const valueLength = cursor.varint()
      skip(cursor, valueLength, recordEnd, true)
      const schemaFault =
        schemas === null ? null : schemas.findFault(keyEnd, keyLength, cursor.position, valueLength)
      const headerCount = cursor.varint()
      if (headerCount < 0) return reject('INVALID_RECORD', `record ${index} has ${headerCount} headers`)
      for (let left = headerCount; left > 0; left--) {
        skip(cursor, cursor.varint(), recordEnd, false)
        skip(cursor, cursor.varint(), recordEnd, true)
      }
      if (cursor.position !== recordEnd)
        return reject('INVALID_RECORD', `the fields of record ${index} do not match its length of ${length}`)

      if (timestampDelta !== checkedDelta) {
        checkedDelta = timestampDelta
        timestampFault = findTimestampFault(timestampDelta, header, rules)
        maxTimestamp = Math.max(maxTimestamp, baseTimestamp + timestampDelta)
      }
      if (keyLength < 0 && rules.requiresKeys) {
        recordErrors.push(invalidRecord(index, 'has no key, which a compacted topic requires'))
      } else if (timestampFault !== null) {
        batchError = 'INVALID_TIMESTAMP'
        recordErrors.push(invalidRecord(index, timestampFault))
      } else if (allowsGaps) {
        if (offsetDelta <= previousDelta || offsetDelta > header.lastOffsetDelta)
          recordErrors.push(invalidRecord(index, `has offset delta ${offsetDelta}, which is out of order`))
        previousDelta = offsetDelta
      } else if (offsetDelta !== index) {
        recordErrors.push(invalidRecord(index, `has offset delta ${offsetDelta}, expected ${index}`))
      } else if (schemaFault !== null) {
        recordErrors.push(invalidRecord(index, schemaFault))
      }
    }
  } catch (error) {
    if (error instanceof RecordError) return reject('INVALID_RECORD', error.message)
    throw error
  }
  if (cursor.position !== cursor.end && recordErrors.length < RECORD_ERRORS_MAX) {
    return reject('INVALID_RECORD', `${cursor.end - cursor.position} bytes follow its ${recordCount} records`)
  }
  if (recordErrors.length === 0) return maxTimestamp
  const rejection = reject(batchError, recordErrors[0]!.batchIndexErrorMessage, recordErrors)
  return schemas?.hasUnknownId === true ? { ...rejection, hasUnknownSchemaId: true } : rejection
}

function invalidRecord(batchIndex: number, fault: string): InvalidRecord {
  return { batchIndex, batchIndexErrorMessage: `record ${batchIndex} ${fault}` }
}

function findTimestampFault(delta: number, header: BatchHeader, rules: RecordRules): string | null {
  if (!Number.isSafeInteger(delta)) return 'has a timestamp delta beyond 2^53 - 1'
  if (rules.usesAppendTime) {
    return isLogAppendTime(header.attributes)
      ? 'is marked LogAppendTime, which only the broker may set'
      : null
  }
  const timestamp = header.baseTimestamp + delta
  if (!isStorableTimestamp(timestamp) || !isStorableTimestamp(header.baseTimestamp)) {
    return hasTimestamp(timestamp, `expected milliseconds from ${TIMESTAMP_MS_MIN} to 2^53 - 1`)
  }
  if (timestamp > rules.timestampMsMax) {
    return hasTimestamp(
      timestamp,
      `and message.timestamp.after.max.ms allows at most ${rules.timestampMsMax}`,
    )
  }
  if (timestamp < rules.timestampMsMin && timestamp !== NO_TIMESTAMP) {
    return hasTimestamp(
      timestamp,
      `and message.timestamp.before.max.ms requires at least ${rules.timestampMsMin}`,
    )
  }
  return null
}

/**
 * Formats a timestamp fault. It is a separate function because V8 would hoist the string conversion that three branches share,
 * and run it for valid timestamps too.
 */
function hasTimestamp(timestamp: number, expectation: string): string {
  return `has timestamp ${timestamp}, ${expectation}`
}

/** Moves over a byte string. @throws {RecordError} `RECORDS_RECORD_MALFORMED` when it passes the record's end. */
function skip(cursor: VarintCursor, length: number, recordEnd: number, isNullable: boolean): void {
  if (length < (isNullable ? -1 : 0) || length > recordEnd - cursor.position) {
    throw new RecordError(
      'RECORDS_RECORD_MALFORMED',
      `Cannot read a record: ${length} bytes at position ${cursor.position} with ${recordEnd - cursor.position} left`,
    )
  }
  if (length > 0) cursor.position += length
}
