/** How Avro's unions and decimals appear in JavaScript and JSON. */
import { isNumber, isSameNumber, parseDecimal, shortenDouble, type JsonNumber } from '../core/exact-number.ts'
import { INT32, INT64, isInteger, mismatch, shortestFloat, type ValueStyle } from '../core/values.ts'
import type { AvroType, AvroUnion } from './avro-schema.ts'

/** The maximum digits of a decimal, because converting between digits and bytes takes quadratic time. Longer decimals remain bytes. */
const DECIMAL_DIGITS_MAX = 1000

const UNITS_PER_MS = new Map<unknown, bigint>([
  ['timestamp-millis', 1n],
  ['timestamp-micros', 1000n],
  ['timestamp-nanos', 1_000_000n],
])

/** The units per millisecond of a timestamp type, whose values can be given as a `Date`. Null for other types. */
export function unitsPerMs({ kind, json }: AvroType): bigint | null {
  return kind === 'long' ? (UNITS_PER_MS.get(json['logicalType']) ?? null) : null
}

/** If two branches have the same JavaScript type, a value other than null is wrapped as `{ [branch name]: value }`, as in `avsc`. */
export function isWrapped({ branches }: AvroUnion, style: ValueStyle): boolean {
  return new Set(branches.map((branch) => shapeOf(branch, style))).size < branches.length
}

export function shapeOf({ kind }: AvroType, style: ValueStyle): string {
  if (kind === 'int' || kind === 'long' || kind === 'float' || kind === 'double') return 'number'
  if (kind === 'bytes' || kind === 'fixed') return style.isJson ? 'string' : 'bytes'
  if (kind === 'record' || kind === 'map') return 'object'
  return kind === 'enum' ? 'string' : kind
}

/** How exactly a branch of a union represents a value. Lower is better. */
export const FIT = { EXACT: 0, CONVERTED: 1, ROUNDED_TO_DOUBLE: 2, ROUNDED_TO_FLOAT: 3, LOSSY: 4 } as const

/**
 * Rates a branch for a value. `CONVERTED` means that the value reads back unchanged, but another branch may be a closer match.
 * A rated branch may still reject the value.
 */
export function fitOf(branch: AvroType, value: unknown, style: ValueStyle): number {
  const { kind } = branch
  if (kind === 'bytes' || kind === 'fixed') {
    const scale = decimalScale(branch, style)
    if (scale === null || typeof value !== 'string') return style.isJson ? FIT.CONVERTED : FIT.EXACT
    const match = /^-?(?:0|[1-9]\d*)(?:\.(\d+))?$/.exec(value)
    return match !== null && (match[1] ?? '').length === scale ? FIT.EXACT : FIT.CONVERTED
  }
  if (!isNumber(value)) return FIT.EXACT
  if (kind === 'int' || kind === 'long')
    return isInteger(value, kind === 'int' ? INT32 : INT64) ? FIT.EXACT : FIT.LOSSY
  const double = Number(value)
  if (typeof value !== 'number' && !isSameNumber(value, double)) return roundedFit(kind, value)
  if (kind === 'double' || !Number.isFinite(double)) return FIT.EXACT
  const float = Math.fround(double)
  const isShownAsGiven = shortestFloat(float) === double
  if (float === double && (isShownAsGiven || !style.isJson)) return FIT.EXACT
  // A large integer counts as rounded even if the float prints the same digits, because other readers would see a different integer.
  return isShownAsGiven && !Number.isInteger(double) ? FIT.CONVERTED : roundedFit(kind, value)
}

/**
 * Rates a value that the type must round. Fractions and magnitudes such as 1e30 may be rounded. An exact integer must not change,
 * because it may be an ID or a time.
 */
function roundedFit(kind: AvroType['kind'], value: JsonNumber): number {
  const stored = kind === 'float' ? Math.fround(Number(value)) : Number(value)
  if (!Number.isFinite(stored)) return FIT.LOSSY
  const isExactInteger =
    typeof value === 'bigint' || (typeof value === 'number' && Number.isSafeInteger(value))
  if (isExactInteger && BigInt(stored) !== BigInt(value)) return FIT.LOSSY
  return kind === 'float' ? FIT.ROUNDED_TO_FLOAT : FIT.ROUNDED_TO_DOUBLE
}

/** The scale of a decimal, which JSON shows as a string of digits. Null for other types. */
export function decimalScale({ json }: AvroType, style: ValueStyle): number | null {
  const { logicalType, precision, scale = 0 } = json
  if (
    !style.isJson ||
    logicalType !== 'decimal' ||
    typeof precision !== 'number' ||
    typeof scale !== 'number'
  )
    return null
  return Number.isInteger(scale) && scale >= 0 && scale <= precision && precision <= DECIMAL_DIGITS_MAX
    ? scale
    : null
}

/** @param bytes - The unscaled value in big-endian two's complement. */
export function fromDecimal(bytes: Uint8Array, scale: number): string {
  if (bytes.length > DECIMAL_DIGITS_MAX) throw mismatch('a decimal', bytes)
  const value = BigInt.asIntN(
    8 * bytes.length,
    bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n),
  )
  const digits = String(value < 0n ? -value : value).padStart(scale + 1, '0')
  return (
    (value < 0n ? '-' : '') + (scale === 0 ? digits : `${digits.slice(0, -scale)}.${digits.slice(-scale)}`)
  )
}

export function toDecimal(value: unknown, type: AvroType, scale: number): Uint8Array {
  const precision = Number(type.json['precision'])
  const decimal = typeof value === 'string' || isNumber(value) ? parseDecimal(String(value)) : null
  const zeroCount = decimal === null || decimal.sign === 0 ? 0 : decimal.exponent + scale
  if (zeroCount < 0 && isNumber(value) && shortenDouble(value) !== value)
    return toDecimal(shortenDouble(value), type, scale)
  if (decimal === null || zeroCount < 0 || decimal.digits.length + zeroCount > precision)
    throw mismatch(`a decimal of at most ${precision} digits, ${scale} of them after the point`, value)
  const unscaled = BigInt(decimal.sign) * BigInt(decimal.digits + '0'.repeat(zeroCount))
  let size = 1
  while (BigInt.asIntN(8 * size, unscaled) !== unscaled) size++
  if (type.kind === 'fixed') size = Math.max(size, Math.min(type.size, DECIMAL_DIGITS_MAX))
  return Uint8Array.from({ length: size }, (_, index) =>
    Number(BigInt.asUintN(8, unscaled >> BigInt(8 * (size - 1 - index)))),
  )
}
