/** The JavaScript and JSON forms of the scalars that Avro and Protobuf share. */
import { toBase64 } from '../../base/base64.ts'
import { isBytes } from '../../bytes/is-bytes.ts'
import { hidesContents, isPlain, isThenable } from '../../base/object-contents.ts'
import { isObject, stringifyJson, type JsonObject } from './exact-json.ts'
import { ExactNumber, isNumber } from './exact-number.ts'
import { VALUE_DEPTH_MAX } from './limits.ts'
import { quote, SchemaFault } from './schema-fault.ts'

export interface ValueStyle {
  /** The values are those of a JSON text: bytes are base64, and `NaN` and `Infinity` are strings. */
  readonly isJson: boolean
  /** 64-bit integers are always bigints, not only beyond 2^53. */
  readonly usesBigInt: boolean
}

export interface IntegerRange {
  readonly min: number
  /** The exclusive upper bound. It is a power of two, so a double represents it exactly. */
  readonly end: number
}

type FieldNames = ReadonlySet<string> | ReadonlyMap<string, unknown>

export const INT32: IntegerRange = { min: -(2 ** 31), end: 2 ** 31 }
export const UINT32: IntegerRange = { min: 0, end: 2 ** 32 }
export const INT64: IntegerRange = { min: -(2 ** 63), end: 2 ** 63 }
export const UINT64: IntegerRange = { min: 0, end: 2 ** 64 }

const NON_FINITE: readonly unknown[] = ['NaN', 'Infinity', '-Infinity']

export function mismatch(expected: string, value: unknown): SchemaFault {
  return new SchemaFault('', `expected ${expected}, found ${quote(value)}`)
}

/**
 * Whether the value is an object that keeps its data in properties. A promise or a `Map` is not, and would be encoded as if every
 * field were absent.
 *
 * @param names - The fields, which may be getters. Null for a map, of which only the own properties are written.
 */
export function isRecord(value: unknown, names: FieldNames | null): value is JsonObject {
  if (!isObject(value)) return false
  if (isPlain(value)) return true
  if (value instanceof Map || value instanceof Set || value instanceof Date) return false
  for (const name of names?.keys() ?? [])
    if (name in value && !(name in Object.prototype) && typeof value[name] !== 'function') return true
  if (isThenable(value)) return false
  return names?.size === 0 || !(hidesContents(value) || hasOnlyJsonForm(value))
}

/** Whether the object exposes its data only through `toJSON`, like a class with private fields. */
function hasOnlyJsonForm(value: JsonObject): boolean {
  return (
    typeof value['toJSON'] === 'function' && Object.keys(value).length === 0 && stringifyJson(value) !== '{}'
  )
}

/** Whether `key` is the backing field of a getter, such as `_total` for the getter `total`. */
export function isBackingField(value: JsonObject, key: string, names: FieldNames): boolean {
  const name = key.slice(1)
  return key.startsWith('_') && names.has(name) && name in value && !Object.hasOwn(value, name)
}

export function narrow(value: bigint): number | bigint {
  const number = Number(value)
  return Number.isSafeInteger(number) ? number : value
}

/** Whether the value is an exact integer in the range. A `number` beyond 2^53 is rejected, because it has already lost digits. */
export function isInteger(value: unknown, { min, end }: IntegerRange): value is number | bigint {
  const isExact = typeof value === 'bigint' || (typeof value === 'number' && Number.isSafeInteger(value))
  return isExact && value >= min && value < end
}

export function toInteger(value: unknown, range: IntegerRange, type: string): number | bigint {
  if (isInteger(value, range)) return value
  const needsBigInt = range.end > 2 ** 53 && Number.isInteger(value) && !Number.isSafeInteger(value)
  throw mismatch(needsBigInt ? `${type} (beyond 2^53, as a bigint)` : type, value)
}

export function toEpochMs(date: Date): number {
  if (Number.isNaN(date.getTime())) throw new SchemaFault('', 'the Date is invalid')
  return date.getTime()
}

export function isReal(value: unknown, style: ValueStyle): boolean {
  return typeof value === 'number' || (style.isJson && (isNumber(value) || NON_FINITE.includes(value)))
}

export function toReal(value: unknown, style: ValueStyle): number {
  if (isReal(value, style)) return Number(value)
  throw mismatch('a number', value)
}

/** Accepts a number that a 32-bit float can hold after rounding, and rejects one that would overflow to infinity. */
export function toFloat(value: unknown, style: ValueStyle): number {
  const number = toReal(value, style)
  if (Number.isFinite(Math.fround(number)) || !Number.isFinite(number)) return number
  throw mismatch('a number in the range of a float', value)
}

/** The shortest decimal that converts back to this 32-bit float: 0.1, not 0.10000000149011612. */
export function shortestFloat(value: number): number {
  for (let digits = 1; digits <= 9 && value !== 0; digits++) {
    const short = Number(value.toPrecision(digits))
    if (Math.fround(short) === value) return short
  }
  return value
}

export function fromReal(value: number, style: ValueStyle, isFloat: boolean): number | string | ExactNumber {
  if (!style.isJson) return value
  if (!Number.isFinite(value)) return String(value)
  if (Object.is(value, -0)) return new ExactNumber('-0.0')
  return isFloat ? shortestFloat(value) : value
}

export function toBytes(value: unknown, style: ValueStyle): Uint8Array {
  if (isBytes(value)) return value
  const bytes = style.isJson && typeof value === 'string' ? fromExactBase64(value) : null
  if (bytes === null) throw mismatch(style.isJson ? 'bytes in base64' : 'a Uint8Array', value)
  return bytes
}

export function fromBytes(bytes: Uint8Array, style: ValueStyle): Uint8Array | string {
  return style.isJson ? toBase64(bytes) : bytes
}

/** Returns the next nesting depth, or throws at the limit. The limit stops a cyclic object from overflowing the stack. */
export function deeper(depth: number): number {
  if (depth < VALUE_DEPTH_MAX) return depth + 1
  throw new SchemaFault('', `the value is nested more than ${VALUE_DEPTH_MAX} levels deep`)
}

/** Null if the text is not base64. */
export function fromBase64(text: string): Uint8Array | null {
  try {
    return fromLatin1(atob(text))
  } catch {
    return null
  }
}

/**
 * Decodes base64 strictly. `atob` skips white space and spare bits, so it would accept many ordinary sentences. Without padding, spare
 * bits must be zero, and spaces within a line must lie between groups of four characters. The URL-safe alphabet is also accepted.
 */
export function fromExactBase64(text: string): Uint8Array | null {
  const standard = text.replaceAll('-', '+').replaceAll('_', '/')
  const bytes = fromBase64(standard)
  if (bytes === null || standard.includes('=')) return bytes
  const lines = standard.split(/[\r\n]/).map((line) => line.trim())
  const words = lines.join('').split(/\s+/)
  const isGrouped = words.slice(0, -1).every(({ length }) => length % 4 === 0)
  return isGrouped && toBase64(bytes).startsWith(words.join('')) ? bytes : null
}

export function fromLatin1(text: string): Uint8Array {
  const bytes = new Uint8Array(text.length)
  for (let index = 0; index < text.length; index++) bytes[index] = text.charCodeAt(index)
  return bytes
}
