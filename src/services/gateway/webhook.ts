/**
 * Parses a webhook's query parameters: which HTTP headers to store in the record, and where the deduplication
 * ID is. These options are in the URL because most webhook senders can be configured only with a URL.
 *
 * Invariant: `keep` and `idHeader` never store an HTTP header whose name suggests a credential.
 */
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { HttpRequest } from '../../env/index.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { isList, isObject } from '../../schemas/core/exact-json.ts'
import { isNumber } from '../../schemas/core/exact-number.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { badRequest } from './gateway-error.ts'
import { parseHandshake, type Handshake } from './handshake.ts'
import { headerBytes } from './request-input.ts'

const HEADER_NAME = /^[\w.-]+$/
/**
 * The record header for the time at which the gateway received the request. The gateway adds the header if the URL's
 * `keep` parameter names it. A sender can never set its value.
 *
 * The record's timestamp is no substitute, because it can change: a queue job gets a new timestamp when it is moved
 * back from a dead-letter topic.
 */
export const RECEIVED_HEADER = 'millrace-received-at'
/**
 * Matches the names of HTTP headers that may hold a credential. Signature headers are deliberately not matched. Nor are
 * `I-Twilio-Idempotency-Token` and `PayPal-Auth-Algo`, which only sound like credentials.
 */
const CREDENTIAL =
  /authorization|cookie|passw|secret|credential|session|(?<!idempotency.)token|(api|access|sas|functions|subscription|private).?key|\bauth(entication)?\b(?!.(algo|version))|jwt|assertion|x-amzn-oidc/
/**
 * The size limit of a deduplication ID. If a request with one ID has several records, the gateway appends
 * each later record's index to that ID. The limit leaves space for the index.
 */
const ID_BYTES_MAX = 250
/**
 * The separator between the parts of a deduplication ID. A part is the value of one HTTP header or body field. No part
 * may contain the separator, so two different lists of parts never give the same ID.
 */
const LINE_FEED = 0x0a

export interface WebhookOptions {
  /** The names of the HTTP headers to store in each record, in lower case. */
  readonly keptHeaders: readonly string[]
  readonly idHeaders: readonly string[]
  readonly idFields: readonly string[]
  readonly handshake: Handshake | null
}

/**
 * Reads the parameters `keep`, `idHeader`, `idField` and `handshake`.
 *
 * @throws {GatewayError} If one of them is invalid.
 */
export function parseWebhook(query: URLSearchParams): WebhookOptions {
  const idFields = query.getAll('idField')
  if (idFields.includes('')) throw badRequest('idField must be a field name, such as id or data.id')
  return {
    keptHeaders: headerNames(query, 'keep'),
    idHeaders: headerNames(query, 'idHeader'),
    idFields,
    handshake: parseHandshake(query),
  }
}

export function keptHeadersOf(
  { keptHeaders }: WebhookOptions,
  { headers }: HttpRequest,
  nowMs: number,
): RecordHeader[] {
  return keptHeaders.flatMap((key) => {
    const text = key === RECEIVED_HEADER ? String(Math.floor(nowMs)) : headers.get(key)
    return text === undefined ? [] : { key, value: headerBytes(text) }
  })
}

/**
 * Builds a deduplication ID from the HTTP headers that `idHeader` names and the body fields that `idField`
 * names.
 *
 * @param fields - The parsed JSON body, or the fields of a form.
 * @throws {GatewayError} If a part of the ID is missing or invalid.
 */
export function deduplicationIdOf(
  { idHeaders, idFields }: WebhookOptions,
  { headers }: HttpRequest,
  fields: unknown,
): Uint8Array {
  const texts = idFields.map((path) => findField(fields, path))
  // Reject invalid UTF-8. Different invalid bytes decode to the same text, so two different IDs would count
  // as duplicates.
  if (texts.some((text) => /[\uFFFD\p{Surrogate}]/u.test(text))) throw badRequest('its ID is not valid UTF-8')
  const parts = [...idHeaders.map((name) => headerBytes(headers.get(name) ?? '')), ...texts.map(toBytes)]
  const missing = parts.findIndex(({ length }) => length === 0)
  if (missing >= 0)
    throw badRequest(
      `it has no ID: ${missing < idHeaders.length ? 'a header that idHeader names is missing' : 'a field that idField names is not a string or a number'}`,
    )
  if (parts.some((part) => part.includes(LINE_FEED))) throw badRequest('its ID has a line feed')
  const id = joinBytes(parts.flatMap((part) => [Uint8Array.of(LINE_FEED), part])).subarray(1)
  if (id.length > ID_BYTES_MAX) throw badRequest(`its ID has more than ${ID_BYTES_MAX} bytes`)
  return id
}

function headerNames(query: URLSearchParams, parameter: string): string[] {
  const names = query.getAll(parameter).flatMap((list) => list.toLowerCase().split(','))
  if (!names.every((name) => HEADER_NAME.test(name)))
    throw badRequest(`${parameter} must be header names, separated by commas`)
  if (names.some((name) => CREDENTIAL.test(name)))
    throw badRequest(`${parameter} names a header with a credential or a cookie, which is never stored`)
  if (
    names.some((name) => name.startsWith('millrace-') && (name !== RECEIVED_HEADER || parameter !== 'keep'))
  )
    throw badRequest(`${parameter} names one of Millrace's own headers. Set it with header=NAME:VALUE`)
  return [...new Set(names)]
}

/**
 * Returns the field at a dotted path as text, or an empty string if the field is not a string or a number.
 * For the path `a.b`, a top-level field named `a.b` takes precedence over the field `b` inside `a`.
 */
function findField(fields: unknown, path: string): string {
  const value = memberOf(fields, path) ?? path.split('.').reduce(memberOf, fields)
  return typeof value === 'string' || isNumber(value) ? String(value) : ''
}

function memberOf(parent: unknown, name: string): unknown {
  if (isList(parent)) return /^\d+$/.test(name) ? parent[Number(name)] : undefined
  return isObject(parent) && Object.hasOwn(parent, name) ? parent[name] : undefined
}
