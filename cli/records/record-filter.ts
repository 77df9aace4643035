/** `--filter` of `consume` and `tail`: a field, an operator and a text, such as `value.user.id=7`. */
import { InvalidArgumentError } from 'commander'
import type { ShownRecord } from './record-format.ts'

export interface RecordFilter {
  /** The parts whose decoded form a condition compares. */
  readonly parts: readonly ('key' | 'value')[]
  /** Whether a condition names a field of the value. */
  readonly hasField: boolean
  readonly matches: (record: ShownRecord) => boolean
}

const CONDITION = /^(key|value|header\.[^=~]+?|value\.[^=~]+?)(=|!=|~)(.*)$/s

/** Parses one `--filter`. If the flag is repeated, a record must match all conditions. */
export function parseFilter(text: string, previous?: RecordFilter): RecordFilter {
  const [, field, operator, operand] = CONDITION.exec(text) ?? []
  if (field === undefined)
    throw new InvalidArgumentError(
      'Expected key, value, header.NAME or value.FIELD, then =, != or ~, and a text, such as key=user-1.',
    )
  const wanted = Buffer.from(operand!)
  const valuesOf = reader(field)
  const isMatch = (bytes: Uint8Array | null): boolean =>
    bytes !== null && (operator === '~' ? viewOf(bytes).includes(wanted) : wanted.equals(bytes))
  return {
    parts: [
      ...(previous?.parts ?? []),
      ...(['key', 'value'] as const).filter((part) => field.startsWith(part)),
    ],
    hasField: previous?.hasField === true || field.startsWith('value.'),
    matches: (record) =>
      previous?.matches(record) !== false && valuesOf(record).some(isMatch) === (operator !== '!='),
  }
}

/** Returns a function that extracts a field's candidate values. A key or value with a schema can match as its bytes or as its JSON. */
function reader(field: string): (record: ShownRecord) => (Uint8Array | null)[] {
  if (field === 'key' || field === 'value')
    return (record) => {
      const decoded = record[`${field}Json`]
      if (!decoded) return [record[field]]
      const json = Buffer.from(decoded.json)
      return [record[field], json, findJsonField(json, [])]
    }
  const name = field.slice(field.indexOf('.') + 1)
  if (field.startsWith('header.'))
    return ({ headers }) => headers.filter(({ key }) => key === name).map(({ value }) => value)
  const path = name.split('.')
  return ({ value, valueJson }) => [
    value === null ? null : findJsonField(valueJson ? Buffer.from(valueJson.json) : value, path),
  ]
}

/**
 * Extracts a field from a JSON value: a string without quotes, and any other type as JSON. Null if the value is not JSON or lacks
 * the field.
 */
function findJsonField(bytes: Uint8Array, path: readonly string[]): Uint8Array | null {
  let found: unknown
  try {
    // Integers beyond 2^53 are quoted first, so that an ID is not rounded.
    found = JSON.parse(
      viewOf(bytes)
        .toString()
        .replace(/"(?:[^"\\]|\\.)*"|-?[\d.eE+-]+/g, (token) =>
          /^-?\d{16,}$/.test(token) ? `"${token}"` : token,
        ),
    )
  } catch {
    return null // A topic may mix JSON with other values.
  }
  for (const name of path) {
    if (typeof found !== 'object' || found === null || !Object.hasOwn(found, name)) return null
    found = (found as Record<string, unknown>)[name]
  }
  return Buffer.from(typeof found === 'string' ? found : JSON.stringify(found))
}

function viewOf({ buffer, byteOffset, byteLength }: Uint8Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}
