/**
 * Parses a line of `produce --input ndjson`, the format that `-o ndjson` prints. It is strict: an application's own
 * JSON, or a misspelled `value`, would otherwise become a tombstone.
 */
import { isOffsetCondition } from '../../src/internal.ts'
import { isJsonObject, type JsonObject } from '../json.ts'
import { inputError } from './input-error.ts'

export interface InputRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers?: readonly (readonly [string, Uint8Array | null])[]
  readonly timestamp?: number | undefined
  readonly partition?: number | undefined
}

const HEADER_FIELDS = ['key', 'value', 'valueEncoding']
const RECORD_FIELDS = [
  ...HEADER_FIELDS,
  'keyEncoding',
  'headers',
  'timestampMs',
  'partition',
  'topic',
  'offset',
  // Fields that `consume --decode` adds. They are ignored, because `key` and `value` hold the bytes.
  ...['keySchemaId', 'keyJson', 'valueSchemaId', 'valueJson'],
]
const FORMAT_ADVICE =
  'Expected one object per line, such as {"key":"k","value":"v"}. To write each line as a value, omit --input ndjson'

const utf8 = new TextDecoder('utf-8', { fatal: true })

/** @returns Null for a blank line. */
export function parseJsonRecord(line: Uint8Array): InputRecord | null {
  let parsed: unknown
  try {
    const text = utf8.decode(line)
    if (text.trim() === '') return null
    parsed = JSON.parse(text)
  } catch (error) {
    throw inputError(`it is not valid JSON in UTF-8 (${(error as Error).message})`, FORMAT_ADVICE)
  }
  const record = checkObject(parsed, 'the record', RECORD_FIELDS)
  const headers = record['headers'] ?? []
  if (!Array.isArray(headers)) throw inputError('"headers" must be an array of {"key":…,"value":…}')
  return {
    key: readPayload(record, 'key'),
    value: readPayload(record, 'value'),
    // Drop offset-condition headers from a line with an `offset`, because that line is a copy of an already stored record.
    headers: headers.map(readHeader).filter(([name]) => !('offset' in record && isOffsetCondition(name))),
    timestamp: readInteger(record, 'timestampMs', -1),
    partition: readInteger(record, 'partition', 0),
  }
}

function checkObject(value: unknown, what: string, fields: readonly string[]): JsonObject {
  if (!isJsonObject(value)) throw inputError(`${what} is not a JSON object`, FORMAT_ADVICE)
  const unknown = Object.keys(value).find((field) => !fields.includes(field))
  if (unknown !== undefined)
    throw inputError(
      `${what} has the unknown field ${JSON.stringify(unknown)} (known: ${fields.join(', ')})`,
      FORMAT_ADVICE,
    )
  if (!('value' in value)) throw inputError(`${what} has no "value"`, 'For a null value, write "value":null')
  return value
}

function readHeader(value: unknown): [string, Uint8Array | null] {
  const header = checkObject(value, 'a header', HEADER_FIELDS)
  const key = readPayload(header, 'key')
  if (key === null) throw inputError('a header has no "key"')
  return [key.toString(), readPayload(header, 'value')]
}

function readPayload(object: JsonObject, field: string): Buffer | null {
  const text = object[field] ?? null
  if (text === null) return null
  if (typeof text !== 'string') throw inputError(`"${field}" must be a string or null`, FORMAT_ADVICE)
  const encoding = object[`${field}Encoding`] ?? 'utf8'
  if (encoding !== 'utf8' && encoding !== 'base64')
    throw inputError(`"${field}Encoding" must be "utf8" or "base64"`)
  const bytes = Buffer.from(text, encoding)
  // Validate by a round trip, because `Buffer.from` skips invalid base64 characters and replaces unpaired surrogates.
  const padded = encoding === 'base64' ? text.padEnd(Math.ceil(text.length / 4) * 4, '=') : text
  if (bytes.toString(encoding) !== padded) throw inputError(`"${field}" is not valid ${encoding}`)
  return bytes
}

function readInteger(object: JsonObject, field: string, min: number): number | undefined {
  const value = object[field] ?? undefined
  if (value === undefined || (typeof value === 'number' && Number.isSafeInteger(value) && value >= min))
    return value
  throw inputError(`"${field}" must be an integer of at least ${min}`)
}
