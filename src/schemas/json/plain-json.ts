/**
 * Finds the texts and values for which the platform's `JSON` gives the same result as `exact-json.ts`, in a fraction of its time.
 * Data plane.
 *
 * Invariant: in doubt, these functions decline, and the caller takes the exact path, which also words every error. They decline a
 * property name with a lone surrogate too, because the interpreting validator fails on some of those.
 */
import { ExactNumber } from '../core/exact-number.ts'
import { VALUE_DEPTH_MAX } from '../core/limits.ts'

/** An integer with this many digits is a safe one. */
const WHOLE_DIGITS_MAX = 15
/** With this many digits in the exponent, and `WHOLE_DIGITS_MAX` before the point, a number is finite. */
const EXPONENT_DIGITS_MAX = 2

const QUOTE = 0x22
const POINT = 0x2e
const ZERO = 0x30
const NINE = 0x39
const COLON = 0x3a
const BACKSLASH = 0x5c
/** This bit turns `E` into `e`, `D` into `d`, and a square bracket into a brace. */
const LOWER_CASE = 0x20
const LETTER_D = 0x64
const LETTER_E = 0x65
const LETTER_U = 0x75
const OPENING_BRACE = 0x7b
const CLOSING_BRACE = 0x7d

/** Returns what `parseJson` does without options, or undefined. The text has no lone surrogate. */
export function parsePlainJson(text: string): unknown {
  if (!isPlainText(text)) return undefined
  try {
    return JSON.parse(text)
  } catch {
    return undefined // `parseJson` reports the line and column.
  }
}

/**
 * Returns what `stringifyJson` does, or null. A text parses to data that equals `value`, so a verdict on one holds for the other.
 *
 * @param value - A result of `toJsonValue`, which has no getters and a bounded depth.
 * @param allows - Tests each number.
 */
export function stringifyPlainJson(value: unknown, allows: (number: number) => boolean): string | null {
  // A `toJSON` that all arrays or objects inherit would change the text after the check.
  if ('toJSON' in Array.prototype || !isPlainValue(value, allows)) return null
  const text = JSON.stringify(value)
  return text.includes('\\ud') ? null : text
}

/** Scans the text and not the parsed value, in which a repeated property name hides the earlier value. */
function isPlainText(text: string): boolean {
  let depth = 0
  let digitsLeft = WHOLE_DIGITS_MAX
  let isExponent = false
  let hasSurrogate = false
  for (let index = 0; index < text.length; index++) {
    const code = text.charCodeAt(index)
    if (code === QUOTE) {
      hasSurrogate = false
      while (++index < text.length) {
        const inner = text.charCodeAt(index)
        if (inner === QUOTE) break
        if (inner === BACKSLASH && text.charCodeAt(++index) === LETTER_U)
          hasSurrogate ||= (text.charCodeAt(index + 1) | LOWER_CASE) === LETTER_D
      }
    } else if (code >= ZERO && code <= NINE) {
      if (--digitsLeft < 0) return false
      isExponent = false
    } else if (code === POINT) digitsLeft = text.length
    else if ((code | LOWER_CASE) === LETTER_E) {
      digitsLeft = EXPONENT_DIGITS_MAX
      // The last letter of `true` and `false` also comes here. A digit never follows it at once.
      isExponent = text.charCodeAt(index - 1) <= NINE
    } else if (!isExponent) {
      digitsLeft = WHOLE_DIGITS_MAX
      if (code === COLON && hasSurrogate) return false
      if ((code | LOWER_CASE) === CLOSING_BRACE) depth--
      else if ((code | LOWER_CASE) === OPENING_BRACE && ++depth > VALUE_DEPTH_MAX) return false
    }
  }
  return true
}

function isPlainValue(value: unknown, allows: (number: number) => boolean): boolean {
  if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true
  if (typeof value === 'number') return allows(value)
  if (typeof value !== 'object' || value instanceof ExactNumber) return false
  if (Array.isArray(value)) {
    for (const item of value) if (!isPlainValue(item, allows)) return false
  } else {
    for (const key in value) if (!isPlainValue((value as Record<string, unknown>)[key], allows)) return false
  }
  return true
}
