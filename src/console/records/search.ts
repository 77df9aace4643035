/** What a search looks for, and whether a record matches. */
import { mapConcurrently } from '../../base/map-concurrently.ts'
import type { Client, ConsumerRecord } from '../../browser.ts'
import { isList, isObject, parseJson } from '../../schemas/core/exact-json.ts'
import { isNumber, isSameNumber, parseDecimal } from '../../schemas/core/exact-number.ts'
import { VALUE_DEPTH_MAX } from '../../schemas/core/limits.ts'
import { codeOf, isDenied } from '../errors.ts'
import { READ } from '../session/session.ts'
import { encodingsOf, type KeyFormat } from './keys.ts'
import { toText } from './payload.ts'

export type Search =
  /** A substring of the key, the value or a header, ignoring case. */
  | { readonly kind: 'text'; readonly text: string }
  /** An exact key. `json` is the text to compare with keys that have a schema. */
  | { readonly kind: 'key'; readonly keys: readonly Uint8Array[]; readonly json?: string | undefined }
  /** `name` is that of a header, or the path of a JSON field. An empty `text` accepts any value. */
  | { readonly kind: 'header' | 'field'; readonly name: string; readonly text: string }

export const SEARCH_KINDS = [
  { value: 'text', label: 'Any text' },
  { value: 'key', label: 'Exact key' },
  { value: 'header', label: 'Header' },
  { value: 'field', label: 'JSON field' },
] as const

/** Bytes that only look like a schema ID can differ in each record. */
const LOOKUPS_AT_ONCE = 64
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g

/** Null if nothing has been entered. */
export function searchOf(kind: string, name: string, text: string, keyFormat: KeyFormat): Search | null {
  if (kind === 'header' || kind === 'field') return name === '' ? null : { kind, name, text }
  if (text === '') return null
  return kind === 'key'
    ? { kind, keys: encodingsOf(text, keyFormat), json: keyFormat === 'auto' ? text : undefined }
    : { kind: 'text', text }
}

/** Creates the matcher for one batch. For a text, key or field search, payloads with a schema are decoded to JSON first. */
export async function batchMatcherOf(
  client: Client,
  search: Search | null,
  records: readonly ConsumerRecord[],
  signal: AbortSignal,
): Promise<(record: ConsumerRecord) => boolean> {
  const matches = matcherOf(search)
  if (search?.kind === 'key' && search.json !== undefined) {
    const wanted = [search.json, JSON.stringify(search.json)].map(parseExactly)
    const found = new Set<ConsumerRecord>()
    for (const record of records) {
      const json = await decodePayload(client, record.key, signal)
      if (json !== null && wanted.some((one) => isSameJson(parseExactly(json), one))) found.add(record)
    }
    return (record) => found.has(record) || matches(record)
  }
  if (search?.kind === 'text') {
    const found = new Set<ConsumerRecord>()
    const framed = records.filter(({ key, value }) => key?.[0] === 0 || value?.[0] === 0)
    await mapConcurrently(framed, LOOKUPS_AT_ONCE, async (record) => {
      for (const bytes of [record.key, record.value]) {
        const json = await decodePayload(client, bytes, signal)
        if (json?.toLowerCase().includes(search.text.toLowerCase()) === true) found.add(record)
      }
    })
    return (record) => found.has(record) || matches(record)
  }
  if (search?.kind !== 'field') return matches
  const decoded = new Map<ConsumerRecord, ConsumerRecord>()
  for (const record of records) {
    if (record.value?.[0] !== 0) continue
    try {
      const found = await client.schemas().toJson(record.value, { ...READ, signal })
      if (found !== null) decoded.set(record, { ...record, value: new TextEncoder().encode(found.json) })
    } catch (error) {
      // Ignore bytes that do not fit their schema, since they have no fields. Rethrow other failures, which could hide a match.
      if (codeOf(error) !== 'CLIENT_BAD_FORMAT') throw error
    }
  }
  return (record) => matches(decoded.get(record) ?? record)
}

/** Decodes a key or value to the JSON that the page shows. Null unless it has a schema that the user can read. */
export async function decodePayload(
  client: Client,
  key: Uint8Array | null,
  signal: AbortSignal,
): Promise<string | null> {
  if (key?.[0] !== 0) return null
  try {
    return (await client.schemas().toJson(key, { ...READ, signal }))?.json ?? null
  } catch (error) {
    // Treat these errors as "no schema", because an integer key can look like a schema ID. Rethrow others, such as an unreachable
    // registry, which could hide a match.
    if (
      isDenied(error) ||
      ['CLIENT_BAD_FORMAT', 'INVALID_REQUEST', 'CLIENT_UNSUPPORTED_BY_BROKER'].includes(codeOf(error) ?? '')
    )
      return null
    throw error
  }
}

export function matcherOf(search: Search | null): (record: ConsumerRecord) => boolean {
  switch (search?.kind) {
    case undefined:
      return () => true
    case 'text':
      return containing(search.text.toLowerCase())
    case 'key':
      return ({ key }) => search.keys.some((wanted) => isEqual(key, wanted))
    case 'header': {
      const wanted = new TextEncoder().encode(search.text)
      return ({ headers }) =>
        headers.some(
          ({ key, value }) => key === search.name && (search.text === '' || isEqual(value, wanted)),
        )
    }
    case 'field': {
      const path = search.name
        .replace(/^\$\./, '')
        .replace(/\[(\d+)\]/g, '.$1')
        .replace(/^\./, '')
      return ({ value }) => value !== null && hasField(toText(value), path, search.text)
    }
  }
}

function containing(needle: string): (record: ConsumerRecord) => boolean {
  const contains = (bytes: Uint8Array | null): boolean =>
    bytes !== null && toText(bytes).toLowerCase().includes(needle)
  return ({ key, value, headers }) =>
    contains(value) ||
    contains(key) ||
    headers.some((header) => header.key.toLowerCase().includes(needle) || contains(header.value))
}

function isEqual(bytes: Uint8Array | null, wanted: Uint8Array): boolean {
  return bytes?.length === wanted.length && wanted.every((byte, index) => bytes[index] === byte)
}

/** Undefined if it is not JSON. */
function parseExactly(json: string): unknown {
  try {
    return parseJson(json, VALUE_DEPTH_MAX, { numbers: 'written' })
  } catch {
    return undefined // The text is not JSON, for example a string without its quotes.
  }
}

function isSameJson(a: unknown, b: unknown): boolean {
  if (isNumber(a) && isNumber(b)) return isSameNumber(a, b)
  if (!(isObject(a) && isObject(b)) && !(isList(a) && isList(b))) return a === b
  const others = new Map(Object.entries(b))
  const entries = Object.entries(a)
  return entries.length === others.size && entries.every(([key, item]) => isSameJson(item, others.get(key)))
}

function hasField(json: string, path: string, text: string): boolean {
  const found = valuesAt(parse(json), path)
  if (text === '') return found.length > 0
  return found.flat().some((value) => {
    if (typeof value !== 'number')
      return (typeof value !== 'object' || value === null) && String(value) === text
    if (text.trim() === '' || value !== Number(text)) return false
    // Compare numbers by their exact digits, because different 64-bit IDs or long decimals can round to the same double.
    const quoted = json.replace(STRING_OR_NUMBER, (token) => (token.startsWith('"') ? token : `"${token}"`))
    const digits = parseDecimal(text) === null ? value : text
    return valuesAt(parse(quoted), path)
      .flat()
      .some((token) => typeof token === 'string' && isSameNumber(token, digits))
  })
}

/**
 * Finds the values at a dotted path. A field name may itself contain dots. At an array, the path continues with an index, or else is
 * applied to each element.
 */
function valuesAt(value: unknown, path: string): unknown[] {
  if (typeof value !== 'object' || value === null) return []
  if (Array.isArray(value) && !/^\d+(\.|$)/.test(path))
    return value.flatMap((item: unknown) => (Array.isArray(item) ? [] : valuesAt(item, path)))
  const fields = value as Readonly<Record<string, unknown>>
  if (Object.hasOwn(fields, path)) return [fields[path]]
  for (let end = path.indexOf('.'); end >= 0; end = path.indexOf('.', end + 1)) {
    const name = path.slice(0, end)
    if (Object.hasOwn(fields, name)) return valuesAt(fields[name], path.slice(end + 1))
  }
  return []
}

function parse(json: string): unknown {
  // Check the first character before parsing, because an exception for each record would make a non-JSON topic slow to search.
  if (!/^\s*[[{]/.test(json)) return undefined
  try {
    return JSON.parse(json)
  } catch {
    return undefined // A value that is not JSON has no fields.
  }
}
