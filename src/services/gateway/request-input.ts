/** Parsing and validation of the request values that both produce requests and event streams use. */
import { badRequest } from './gateway-error.ts'

const ISO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d+)?)?(Z|[+-]\d\d:\d\d)$/

/**
 * Parses a query string, and rejects unknown or wrongly repeated parameters. If unknown parameters were
 * ignored, a misspelled `key` would subscribe a stream to every record.
 */
export function parseQuery(
  text: string,
  single: readonly string[],
  repeatable: readonly string[],
): URLSearchParams {
  try {
    decodeURIComponent(text)
  } catch {
    throw badRequest('the query is not percent-encoded UTF-8')
  }
  const query = new URLSearchParams(text)
  const known = [...single, ...repeatable]
  for (const name of query.keys())
    if (!known.includes(name)) throw badRequest(`the query has an unknown parameter. Use ${known.join(', ')}`)
  for (const name of single)
    if (query.getAll(name).length > 1) throw badRequest(`the query has ${name} twice`)
  return query
}

/** Parses a time that is given in milliseconds or in ISO 8601. Returns milliseconds since the Unix epoch. */
export function parseTime(name: string, value: unknown, alternatives = ''): number {
  const text = typeof value === 'string' || typeof value === 'number' ? String(value) : ''
  const ms = /^\d{1,15}$/.test(text) ? Number(text) : isIsoTime(text) ? Date.parse(text) : NaN
  if (ms >= 0) return ms
  throw badRequest(
    `${name} must be ${alternatives}milliseconds since 1970, or a time such as 2030-01-31T09:00:00Z`,
  )
}

/**
 * Whether the text is an ISO 8601 time on a day that exists. `Date.parse` alone would accept February 30 as a
 * day in March.
 */
function isIsoTime(text: string): boolean {
  return ISO_TIME.test(text) && new Date(text.slice(0, 10)).getUTCDate() === Number(text.slice(8, 10))
}

/** Converts an HTTP header value back to its bytes. The HTTP server delivers each byte as one character. */
export function headerBytes(value: string): Uint8Array {
  return Uint8Array.from(value, (character) => character.charCodeAt(0))
}
