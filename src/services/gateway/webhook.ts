/**
 * What the URL of a POST asks to take from the request, for a sender that can be given nothing else: headers, and the ID.
 *
 * Invariant: no HTTP header whose name suggests a credential reaches a record by `keep` or `idHeader`.
 */
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { HttpRequest } from '../../env/index.ts'
import type { RecordHeader } from '../../records/batch-builder.ts'
import { isList, isObject } from '../../schemas/core/exact-json.ts'
import { isNumber } from '../../schemas/core/exact-number.ts'
import { toBytes } from '../../security/sasl/mechanism.ts'
import { badRequest } from './gateway-error.ts'
import { parseHandshake } from './handshake.ts'
import type { Handshake } from './handshake.ts'
import { headerBytes } from './request-input.ts'

const HEADER_NAME = /^[\w.-]+$/
/** No sender sets it: `keep` stores the time of the request under this name, because a redrive gives a job a new timestamp. */
export const RECEIVED_HEADER = 'millrace-received-at'
/** Signatures are not among them, nor are `I-Twilio-Idempotency-Token` and `PayPal-Auth-Algo`. */
const CREDENTIAL =
  /authorization|cookie|passw|secret|credential|session|(?<!idempotency.)token|(api|access|sas|functions|subscription|private).?key|\bauth(entication)?\b(?!.(algo|version))|jwt|assertion|x-amzn-oidc/
/** As for `Idempotency-Key`, this leaves space for a record's index. */
const ID_BYTES_MAX = 250
/** Between the parts of an ID. No part has one, so different parts make different IDs. */
const LINE_FEED = 0x0a

export interface WebhookOptions {
  /** In lower case. */
  readonly keptHeaders: readonly string[]
  readonly idHeaders: readonly string[]
  readonly idFields: readonly string[]
  readonly handshake: Handshake | null
}

/** @throws {GatewayError} */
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

/** @param fields - Parsed JSON, or a form's fields. @throws {GatewayError} */
export function deduplicationIdOf(
  { idHeaders, idFields }: WebhookOptions,
  { headers }: HttpRequest,
  fields: unknown,
): Uint8Array {
  const texts = idFields.map((path) => findField(fields, path))
  // Different invalid bytes would give the same text, and so a false duplicate.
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

/** Empty unless it is a string or a number. A field whose own name has dots comes before a nested one. */
function findField(fields: unknown, path: string): string {
  const value = memberOf(fields, path) ?? path.split('.').reduce(memberOf, fields)
  return typeof value === 'string' || isNumber(value) ? String(value) : ''
}

function memberOf(parent: unknown, name: string): unknown {
  if (isList(parent)) return /^\d+$/.test(name) ? parent[Number(name)] : undefined
  return isObject(parent) && Object.hasOwn(parent, name) ? parent[name] : undefined
}
