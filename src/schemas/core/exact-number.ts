/** Decimal numbers of arbitrary precision. */

/** A JSON number that a double cannot represent exactly, kept as text. */
export class ExactNumber {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  toString(): string {
    return this.text
  }
}

export type JsonNumber = number | bigint | ExactNumber

/** `sign` × `digits` × 10^`exponent`. `digits` has no zero at either end, and is empty for 0. */
export interface Decimal {
  readonly sign: number
  readonly digits: string
  readonly exponent: number
}

/** The maximum digits in a division, because converting between digits and bigints takes quadratic time. */
const DIVISION_DIGITS_MAX = 2000
const DOUBLE_DIGITS = 17

export function isNumber(value: unknown): value is JsonNumber {
  return typeof value === 'number' || typeof value === 'bigint' || value instanceof ExactNumber
}

/** Null unless the text is digits, with an optional sign, fraction and exponent. */
export function parseDecimal(text: string): Decimal | null {
  const [, minus, whole, fraction = '', power = '0'] =
    /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/.exec(text) ?? []
  if (whole === undefined) return null
  const all = whole + fraction
  let end = all.length
  while (all[end - 1] === '0') end--
  if (end === 0) return { sign: 0, digits: '', exponent: 0 }
  return {
    sign: minus === '' ? 1 : -1,
    digits: all.slice(all.search(/[1-9]/), end),
    exponent: Number(power) + whole.length - end,
  }
}

export function compareDecimals(a: Decimal, b: Decimal): number {
  if (a.sign !== b.sign) return a.sign - b.sign
  const magnitude = a.digits.length + a.exponent - (b.digits.length + b.exponent)
  return a.sign * (magnitude || (a.digits === b.digits ? 0 : a.digits < b.digits ? -1 : 1))
}

/** Whether both print as the same finite number. */
export function isSameNumber(a: JsonNumber | string, b: JsonNumber | string): boolean {
  const [left, right] = [parseDecimal(String(a)), parseDecimal(String(b))]
  return left !== null && right !== null && compareDecimals(left, right) === 0
}

/** Shortens a number that C's `%.17g` printed from a double: 19.989999999999998 becomes 19.99. Other numbers are unchanged. */
export function shortenDouble(number: JsonNumber): JsonNumber {
  const double = Number(number)
  const isPrinted = !Number.isInteger(double) && isSameNumber(number, double.toPrecision(DOUBLE_DIGITS))
  return isPrinted && !isSameNumber(number, double) ? double : number
}

/** Rounds down to an integer. The number must be in the range of a double. */
export function floorOf({ sign, digits, exponent }: Decimal): bigint {
  const length = Math.max(0, digits.length + exponent)
  const whole = BigInt(sign) * BigInt(digits.slice(0, length).padEnd(length, '0'))
  return sign < 0 && exponent < 0 ? whole - 1n : whole
}

/** Null if the numbers are too long to divide. */
export function isMultiple(value: Decimal, divisor: Decimal): boolean | null {
  if (value.sign === 0) return true
  const shift = value.exponent - divisor.exponent
  if (shift < 0 || divisor.sign === 0) return false
  if (Math.max(value.digits.length + shift, divisor.digits.length) > DIVISION_DIGITS_MAX) return null
  return BigInt(value.digits + '0'.repeat(shift)) % BigInt(divisor.digits) === 0n
}
