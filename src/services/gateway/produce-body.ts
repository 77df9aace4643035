/** Parses the body of a POST into records, in the format that its `ProduceOptions` specify. */
import { maxOf } from '../../base/arrays.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { HttpRequest } from '../../env/index.ts'
import { NOT_BEFORE_HEADER, TIME_MS_MIN } from '../../records/not-before.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { DEDUPLICATION_ID_HEADER, idText } from '../../records/record-ids.ts'
import { isList, isObject, parseJson, stringifyJson } from '../../schemas/core/exact-json.ts'
import { SchemaFault } from '../../schemas/core/schema-fault.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { badRequest, GatewayError } from './gateway-error.ts'
import { isSlackNotice } from './handshake.ts'
import type { BodyFormat, ProduceOptions } from './produce-options.ts'
import { findText, JSON_KEY_HEADER } from './record-event.ts'
import { parseTime } from './request-input.ts'
import { outlinedJson, scanJson, shallowJson } from './scan-json.ts'
import { deduplicationIdOf, keptHeadersOf, RECEIVED_HEADER, type WebhookOptions } from './webhook.ts'

const RECORDS_MAX = 10_000
const DEPTH_MAX = 200
/**
 * The nesting that a body in the REST Proxy's binary format may have, as the opening bracket of each level.
 * The levels are the body (an object), its `records` (an array), a record (an object), and the record's
 * `headers` (an object).
 */
const BINARY_OUTLINE = '{[{{'
/**
 * The limit on the bytes that are copied from the URL and the HTTP headers into a request's records. Every record gets
 * its own copy. For example, a query string of 1 KiB counts as 1 MiB in a request with 1,024 records.
 */
const COPIED_BYTES_MAX = 2 * 1024 * 1024
/**
 * Matches a valid Idempotency-Key header. The key is the deduplication ID of the request's first record. Each
 * later record gets the key, a line feed and the record's index. The limit of 250 characters leaves space for
 * that suffix.
 */
const IDEMPOTENCY_KEY = /^[ -~]{1,250}$/
const FIELDS = ['key', 'value', 'partition', 'headers', 'notBefore']
const SCHEMA_FIELDS = ['key_schema', 'key_schema_id', 'value_schema', 'value_schema_id']

export interface PostedRecord {
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly partition: number | null
  readonly headers: readonly RecordHeader[]
  /**
   * The bytes that are hashed to choose the partition of a record without a key. They are the first of these that
   * exists:
   * 1. The deduplication ID of the whole request. The request's keyless records thus stay in order in one partition.
   * 2. The record's own deduplication ID.
   *
   * Null if there is neither.
   */
  readonly partitioningKey: Uint8Array | null
  /**
   * The index of an earlier record of this request that has the same deduplication ID, or null. Two records can have
   * the same ID if the IDs come from their values, as with `idField=id` in the URL.
   */
  readonly duplicateOf: number | null
}

export interface Body {
  readonly sent: Uint8Array
  /** The body after decompression. It equals `sent` if no decompression was needed. */
  readonly content: Uint8Array
}

/**
 * Parses a request body into records, and adds the key and the headers that the URL specifies.
 *
 * @param partitionText - The partition in the URL's path, if the path has one.
 * @throws {GatewayError} If the body or a parameter is invalid.
 */
export function parseRecords(
  request: HttpRequest,
  options: ProduceOptions,
  body: Body,
  partitionText: string | undefined,
  nowMs: number,
): PostedRecord[] {
  const { format, query, webhook, event } = options
  const requestId = requestIdOf(request, options)
  const key = query.has('key') ? toBytes(query.get('key')!) : (event?.key ?? null)
  const kept = [
    ...(event?.headers ?? []),
    ...keptHeadersOf(webhook, request, nowMs).filter(
      (own) => event?.headers.some((each) => each.key === own.key) !== true,
    ),
  ]
  const commonHeaders = [...query.getAll('header').map(parseHeader), ...kept]
  const values = format === 'json' || format === 'binary' ? null : valuesOf(options, body)
  const entries = values?.map(() => ({})) ?? parseEnvelope(body.content, format)
  const copiedBytes = kept.reduce(
    (sum, header) => sum + header.key.length + (header.value?.length ?? 0),
    (request.query ?? '').length,
  )
  if (entries.length * copiedBytes > COPIED_BYTES_MAX)
    throw invalid(`the query would add more than ${COPIED_BYTES_MAX} bytes to the records`)
  const indexById = new Map<string, number>()
  return entries.map((entry, index) => {
    const at = `records[${index}]`
    if (!isObject(entry) || Object.keys(entry).some((name) => !FIELDS.includes(name)))
      throw invalid(`${at} must be an object with only ${FIELDS.join(', ')}`)
    const headers = [...commonHeaders, ...parseHeaders(entry['headers'] ?? {}, at)]
    if (headers.some((header) => header.key === RECEIVED_HEADER && !kept.includes(header)))
      throw badRequest(`only the gateway sets ${RECEIVED_HEADER}. Ask for it with keep=${RECEIVED_HEADER}`)
    if (format === 'json' && typeof entry['key'] === 'string') headers.push(JSON_KEY_HEADER)
    const notBefore = entry['notBefore'] ?? query.get('notBefore')
    if (notBefore !== null)
      headers.push({ key: NOT_BEFORE_HEADER, value: toBytes(String(parseDueTime(notBefore))) })
    let duplicateOf: number | null = null
    const fields = values?.[index]!.fields
    if (webhook.idFields.length > 0 && !(webhook.handshake === 'slack' && isSlackNotice(fields))) {
      const id = deduplicationIdOf(webhook, request, fields)
      duplicateOf = indexById.get(idText(id)) ?? null
      indexById.set(idText(id), duplicateOf ?? index)
      headers.push({ key: DEDUPLICATION_ID_HEADER, value: id })
    } else if (requestId !== null) {
      // Each record after the first gets the request's ID, a line feed and its index. An HTTP header cannot
      // contain a line feed, so the result never equals the ID of another request.
      const value = index === 0 ? requestId : joinBytes([requestId, toBytes(`\n${index}`)])
      headers.push({ key: DEDUPLICATION_ID_HEADER, value })
    }
    return {
      key: encode(entry['key'], format, `${at}.key`) ?? key,
      value: values === null ? encode(entry['value'], format, `${at}.value`) : values[index]!.bytes,
      partition: parsePartition(partitionText ?? entry['partition'] ?? query.get('partition')),
      headers,
      partitioningKey:
        requestId ?? headers.find((header) => header.key === DEDUPLICATION_ID_HEADER)?.value ?? null,
      duplicateOf,
    }
  })
}

/**
 * Validates the URL parameters that apply to every record. A webhook handshake needs this separately, because
 * it has no records to parse.
 *
 * @returns The partition that the URL specifies, or null.
 * @throws {GatewayError} If a parameter is invalid.
 */
export function checkRecordParameters(
  query: URLSearchParams,
  partitionText: string | undefined,
): number | null {
  for (const header of query.getAll('header')) parseHeader(header)
  if (query.has('notBefore')) parseDueTime(query.get('notBefore'))
  return parsePartition(partitionText ?? query.get('partition'))
}

/**
 * The deduplication ID of the whole request. The URL selects its source:
 * - With an `idField` parameter, the result is null, because each record takes its own ID from its value.
 * - Otherwise, with an `idHeader` parameter, the ID comes from the HTTP headers that the parameter names.
 * - Otherwise the ID is the `Idempotency-Key` header, or null if that header is absent.
 */
function requestIdOf(request: HttpRequest, { webhook }: ProduceOptions): Uint8Array | null {
  if (webhook.idFields.length > 0) return null
  if (webhook.idHeaders.length > 0) return deduplicationIdOf(webhook, request, null)
  const id = request.headers.get('idempotency-key')
  if (id !== undefined && !IDEMPOTENCY_KEY.test(id))
    throw badRequest('Idempotency-Key must have 1 to 250 printable ASCII characters')
  return id === undefined ? null : toBytes(id)
}

function parseEnvelope(body: Uint8Array, format: BodyFormat): readonly unknown[] {
  const text = textOf(body)
  // The `json` format needs a parser that keeps all digits of large numbers, because each key and value is serialized
  // again for its record. In the `binary` format, keys and values are base64 strings, so `JSON.parse` is enough.
  const json = readJson(() =>
    format === 'json' ? parseExactly(text) : JSON.parse(outlinedJson(text, BINARY_OUTLINE)),
  )
  const entries = isObject(json) ? json['records'] : undefined
  if (!isList(entries) || entries.length === 0 || entries.length > RECORDS_MAX)
    throw invalid(`records must be an array of 1 to ${RECORDS_MAX} objects`)
  if (format === 'json' && isObject(json) && SCHEMA_FIELDS.some((name) => (json[name] ?? null) !== null))
    throw invalid('the gateway does not encode with a schema. Send encoded records in the binary format')
  return entries
}

/**
 * Splits the body into record values. Each value comes with its parsed fields, if the URL's `idField`
 * parameter names a field that holds the deduplication ID.
 */
function valuesOf(
  { format, type, webhook, event, keepsEncoding }: ProduceOptions,
  { sent, content }: Body,
): { readonly bytes: Uint8Array | null; readonly fields?: unknown }[] {
  const needsFields = webhook.idFields.length > 0
  if (format === 'plain') return [{ bytes: content, fields: parseFields(textOf(content), webhook) }]
  if (format === 'batch')
    return splitBatch(textOf(content)).map((text, index) => ({
      bytes: toBytes(text),
      fields: needsFields ? parseFields(text, webhook, `event ${index + 1}`) : undefined,
    }))
  if (format === 'raw') {
    // A CloudEvent without data becomes a record with a null value.
    const bytes = event?.isBinary === true && content.length === 0 ? null : keepsEncoding ? sent : content
    if (!needsFields) return [{ bytes }]
    if (type.startsWith('multipart/')) throw badRequest('idField cannot read a multipart body. Use idHeader')
    const text = textOf(content).replace(/^\uFEFF/, '')
    // Some senders label JSON as form data. A real form never starts with a brace, because it would
    // percent-encode it.
    const isForm = type === 'application/x-www-form-urlencoded' && !text.startsWith('{')
    return [
      { bytes, fields: isForm ? Object.fromEntries(new URLSearchParams(text)) : parseFields(text, webhook) },
    ]
  }
  const lines = textOf(content).split(/\r?\n/)
  const count = lines.filter((line) => line.trim() !== '').length
  if (count === 0 || count > RECORDS_MAX) throw invalid(`the body must have 1 to ${RECORDS_MAX} lines`)
  return lines.flatMap((line, index) =>
    line.trim() === ''
      ? []
      : { bytes: toBytes(line), fields: parseFields(line, webhook, `line ${index + 1}`) },
  )
}

/** Splits a CloudEvents batch into the original text of each event. CloudEvents allows an empty batch. */
function splitBatch(text: string): string[] {
  const malformed = (): GatewayError => invalid(`a batch must be an array of at most ${RECORDS_MAX} objects`)
  if (!text.trimStart().startsWith('[')) throw malformed()
  const events: string[] = []
  readJson(() =>
    scanJson(
      text,
      (depth) => depth === 1,
      (start, end) => {
        if (text[start] !== '{' || events.length === RECORDS_MAX) throw malformed()
        events.push(text.slice(start, end))
      },
    ),
  )
  return events
}

function textOf(body: Uint8Array): string {
  const text = findText(body)
  if (text === null) throw badRequest('the body is not UTF-8')
  return text
}

/**
 * Validates JSON text, and parses only the levels that the URL's `idField` parameter needs. For
 * `idField=data.id`, that is two levels. Without the parameter, it only validates.
 */
function parseFields(text: string, { idFields }: WebhookOptions, what?: string): unknown {
  const depth = Math.max(0, maxOf(idFields.map((path) => path.split('.').length)))
  return readJson(() => (depth === 0 ? scanJson(text) : parseExactly(shallowJson(text, depth))), what)
}

function parseExactly(text: string): unknown {
  return parseJson(text, DEPTH_MAX, { numbers: 'written' })
}

function readJson(read: () => unknown, what = 'the body'): unknown {
  try {
    return read()
  } catch (error) {
    if (error instanceof SchemaFault || error instanceof SyntaxError)
      throw badRequest(`${what} is not valid JSON: ${error.message}`)
    throw error
  }
}

function encode(value: unknown, format: BodyFormat, at: string): Uint8Array | null {
  if (value === undefined || value === null) return null
  if (format === 'json') return toBytes(stringifyJson(value))
  // Reject spaces, because `atob` ignores them and would decode a plain sentence to garbage.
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
