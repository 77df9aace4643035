/** The error of parsers and codecs. */
import { isBytes } from '../../bytes/is-bytes.ts'
import { isThenable, tagOf } from '../../base/object-contents.ts'
import { ExactNumber } from './exact-number.ts'

/** The length limit for quoted text in error messages, because the client chooses the quoted names. */
const QUOTE_LENGTH_MAX = 120

/** An invalid schema or value. The message is the place and the cause; the caller adds what it attempted. */
export class SchemaFault extends Error {
  override readonly name = 'SchemaFault'
  readonly place: string
  readonly reason: string

  constructor(place: string, reason: string) {
    super(place === '' ? reason : `at ${shorten(place)}: ${reason}`)
    this.place = place
    this.reason = reason
  }
}

/** Prepends a path step to a fault's location. Paths are built while the stack unwinds, so valid values cost nothing extra. */
export function within(step: string, error: unknown): unknown {
  if (!(error instanceof SchemaFault)) return error
  const { place, reason } = error
  return new SchemaFault(place === '' || place.startsWith('[') ? step + place : `${step}.${place}`, reason)
}

/** Runs `parse`, and adds the name of the referenced schema to any fault that it throws. */
export function inImport<T>(name: string, parse: () => T): T {
  try {
    return parse()
  } catch (error) {
    if (!(error instanceof SchemaFault)) throw error
    throw new SchemaFault('', `in reference ${quote(name)}, ${error.message}`)
  }
}

/** A short description of any value. */
export function quote(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(shorten(value))
  if (value instanceof ExactNumber) return shorten(value.text)
  if (value === undefined) return 'nothing'
  if (isBytes(value)) return `${value.length} bytes`
  if (Array.isArray(value)) return 'an array'
  if (typeof value === 'number' || typeof value === 'bigint' || typeof value === 'boolean')
    return String(value)
  if (isThenable(value)) return 'a promise; await it first'
  if (typeof value !== 'object') return `a ${typeof value}`
  return value === null ? 'null' : tagOf(value) === 'Object' ? 'an object' : `an instance of ${tagOf(value)}`
}

/** Shortens a long text in the middle, because both ends of a path are the most informative. */
export function shorten(text: string): string {
  if (text.length <= 2 * QUOTE_LENGTH_MAX) return text
  return `${text.slice(0, QUOTE_LENGTH_MAX)}…${text.slice(-QUOTE_LENGTH_MAX)}`
}
