/** Reads the records of a POST: the REST Proxy's JSON, or any other JSON as the value of one record. The content type decides. */
import type { HttpRequest } from '../../env/index.ts'
import { NOT_BEFORE_HEADER, TIME_MS_MIN } from '../../records/not-before.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { DEDUPLICATION_ID_HEADER } from '../../records/record-ids.ts'
import { isList, isObject, parseJson, stringifyJson } from '../../schemas/core/exact-json.ts'
import { SchemaFault } from '../../schemas/core/schema-fault.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { badRequest, GatewayError } from './gateway-error.ts'
import { findText, JSON_KEY_HEADER } from './record-event.ts'
import { parseQuery, parseTime } from './request-input.ts'

const RECORDS_MAX = 10_000
const DEPTH_MAX = 200
/** Of the query, which is copied into every record, times the number of records. */
const COPIED_BYTES_MAX = 2 * 1024 * 1024
/** Leaves space for the record's index in an ID. */
const IDEMPOTENCY_KEY = /^[ -~]{1,250}$/
const FIELDS = ['key', 'value', 'partition', 'headers', 'notBefore']
const SCHEMA_FIELDS = ['key_schema', 'key_schema_id', 'value_schema', 'value_schema_id']

export type BodyFormat = 'plain' | 'json' | 'binary'

export interface PostedRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly partition: number | null
  readonly headers: readonly RecordHeader[]
}

/** A form cannot send any of these types, so a page needs a preflight. */
export function formatOf({ headers }: HttpRequest): BodyFormat {
  const type = (headers.get('content-type') ?? '').split(';')[0]!.trim().toLowerCase()
  if ((headers.get('content-encoding') ?? 'identity') !== 'identity')
    throw new GatewayError(
      41501,
      'Cannot read the request: Content-Encoding is not supported. Send the body uncompressed',
    )
  if (/^application\/vnd\.kafka\.json\.v[12]\+json$/.test(type)) return 'json'
  if (/^application\/vnd\.kafka(\.binary)?\.v[12]\+json$/.test(type)) return 'binary'
  if (/^application\/(?!vnd\.kafka)([\w.-]+\+)?json$/.test(type)) return 'plain'
  throw new GatewayError(
    41501,
    'Cannot read the request: Content-Type must be application/json, application/vnd.kafka.json.v2+json or application/vnd.kafka.binary.v2+json',
  )
}

/** @param partitionText - From the path. @throws {GatewayError} */
export function parseRecords(
  request: HttpRequest,
  format: BodyFormat,
  body: Uint8Array,
  partitionText: string | undefined,
): PostedRecord[] {
  const query = parseQuery(request.query ?? '', ['key', 'partition', 'notBefore'], ['header'])
  const id = request.headers.get('idempotency-key')
  if (id !== undefined && !IDEMPOTENCY_KEY.test(id))
    throw badRequest('Idempotency-Key must have 1 to 250 printable ASCII characters')
  const key = query.has('key') ? toBytes(query.get('key')!) : null
  const commonHeaders = query.getAll('header').map(parseHeader)
  const json = parseBody(body, format)
  const entries = format === 'plain' ? [{}] : isObject(json) ? json['records'] : undefined
  if (!isList(entries) || entries.length === 0 || entries.length > RECORDS_MAX)
    throw invalid(`records must be an array of 1 to ${RECORDS_MAX} objects`)
  if (format === 'json' && isObject(json) && SCHEMA_FIELDS.some((name) => (json[name] ?? null) !== null))
    throw invalid('the gateway does not encode with a schema. Send encoded records in the binary format')
  if (entries.length * (request.query ?? '').length > COPIED_BYTES_MAX)
    throw invalid(`the query would add more than ${COPIED_BYTES_MAX} bytes to the records`)
  return entries.map((entry, index) => {
    const at = `records[${index}]`
    if (!isObject(entry) || Object.keys(entry).some((name) => !FIELDS.includes(name)))
      throw invalid(`${at} must be an object with only ${FIELDS.join(', ')}`)
    const headers = [...commonHeaders, ...parseHeaders(entry['headers'] ?? {}, at)]
    if (format === 'json' && typeof entry['key'] === 'string') headers.push(JSON_KEY_HEADER)
    const notBefore = entry['notBefore'] ?? query.get('notBefore')
    if (notBefore !== null)
      headers.push({ key: NOT_BEFORE_HEADER, value: toBytes(String(parseDueTime(notBefore))) })
    // No HTTP header has a line feed, so these IDs differ from those of every other key.
    if (id !== undefined)
      headers.push({ key: DEDUPLICATION_ID_HEADER, value: toBytes(index === 0 ? id : `${id}\n${index}`) })
    return {
      key: encode(entry['key'], format, `${at}.key`) ?? key,
      value: format === 'plain' ? body : encode(entry['value'], format, `${at}.value`),
      partition: parsePartition(partitionText ?? entry['partition'] ?? query.get('partition')),
      headers,
    }
  })
}

function parseBody(body: Uint8Array, format: BodyFormat): unknown {
  const text = findText(body)
  if (text === null) throw badRequest('the body is not UTF-8')
  try {
    // Only embedded JSON is serialized again, and must then keep every digit.
    return format === 'json' ? parseJson(text, DEPTH_MAX, { numbers: 'written' }) : JSON.parse(text)
  } catch (error) {
    if (error instanceof SchemaFault || error instanceof SyntaxError)
      throw badRequest(`the body is not valid JSON: ${error.message}`)
    throw error
  }
}

function encode(value: unknown, format: BodyFormat, at: string): Uint8Array | null {
  if (value === undefined || value === null) return null
  if (format === 'json') return toBytes(stringifyJson(value))
  // `atob` skips spaces, and would turn a sentence into garbage.
  if (typeof value !== 'string' || value.includes(' ')) throw invalid(`${at} must be a base64 string`)
  try {
    const text = atob(value)
    return new Uint8Array(text.length).map((_, index) => text.charCodeAt(index))
  } catch {
    throw invalid(`${at} is not valid base64`)
  }
}

function parseHeader(text: string): RecordHeader {
  const colon = text.indexOf(':')
  if (colon < 1) throw badRequest('header must be NAME:VALUE')
  return { key: text.slice(0, colon), value: toBytes(text.slice(colon + 1)) }
}

function parseHeaders(headers: unknown, at: string): RecordHeader[] {
  if (!isObject(headers) || Object.values(headers).some((value) => typeof value !== 'string'))
    throw invalid(`${at}.headers must be an object of strings`)
  return Object.entries(headers).map(([key, value]) => ({ key, value: toBytes(value as string) }))
}

function parsePartition(value: unknown): number | null {
  if (value === null) return null
  if ((typeof value === 'string' || typeof value === 'number') && /^\d{1,9}$/.test(String(value)))
    return Number(value)
  throw invalid('partition must be a whole number')
}

function invalid(cause: string): GatewayError {
  return new GatewayError(42201, `Cannot read the records: ${cause}`)
}

function parseDueTime(value: unknown): number {
  const timeMs = parseTime('notBefore', value)
  if (timeMs >= TIME_MS_MIN) return timeMs
  throw badRequest(
    'notBefore is in 1973 or earlier, so the job would run at once. Give milliseconds since 1970, not seconds or a duration',
  )
}
