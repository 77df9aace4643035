/**
 * Validates numbers by all their digits with a validator that knows only doubles. Each number of the value and of the schema is
 * replaced by its rank among them, plus a half unless it is an integer, which keeps every comparison's result.
 */
import type { Schema } from '@cfworker/json-schema'
import { isList, isObject } from '../core/exact-json.ts'
import {
  compareDecimals,
  isMultiple,
  isNumber,
  isSameNumber,
  parseDecimal,
  type Decimal,
  type JsonNumber,
} from '../core/exact-number.ts'
import { quote, SchemaFault } from '../core/schema-fault.ts'
import { findViolation, mapNumbers, toDoubles, type JsonNode, type JsonSchema } from './json-schema.ts'

const COMPARED = ['minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum', 'const', 'enum']

/** A subschema that contains numbers, with the exact values of its numeric keywords. */
interface Constraint {
  readonly node: Schema
  readonly compared: Record<string, unknown>
  readonly divisor: JsonNumber | undefined
}

/**
 * Returns the first violation in a parsed JSON value, or null.
 *
 * @param node - The subschema to apply. Default: the root.
 * @param quick - Used instead of `node` if validating with doubles is exact.
 */
export type Validate = (value: unknown, node?: JsonNode, quick?: JsonNode) => SchemaFault | null

export function exactValidator(schema: JsonSchema): Validate {
  const constraints = constraintsOf(schema)
  const own = numbersOf(constraints)
  const isSharp = sharpnessTest(schema)
  return (value, node = schema.root, quick = node) => {
    const rounded = (): SchemaFault | null => findViolation(schema, quick, toDoubles(value))
    const numbers = numbersIn(value)
    if (numbers.every(isSharp)) return rounded()
    const violation = findByRank(schema, node, constraints, value, numbers, rankOf([...own, ...numbers]))
    if (violation === null) return null
    // Prefer the error from validating the original value with doubles. The exact validation replaces each number with its
    // position in sorted order, so its message would quote the wrong numbers.
    const similar = rounded()
    return similar?.place === violation.place
      ? similar
      : new SchemaFault(violation.place, 'the schema does not allow it, if all digits of its numbers count')
  }
}

/** Returns a test of whether the schema judges a number as it judges the nearest double. */
export function sharpnessTest(schema: JsonSchema): (number: JsonNumber) => boolean {
  const constraints = constraintsOf(schema)
  if (!constraints.every(({ divisor = 1 }) => fitsDouble(divisor))) return () => false
  // The doubles to which the schema's inexact numbers round. Rounding can make two different numbers equal but never reverses
  // their order, so only a value that rounds to one of these doubles needs an exact comparison.
  const inexact = numbersOf(constraints).filter((number) => !fitsDouble(number))
  const blurred = new Set(inexact.map(Number))
  return blurred.size === 0 ? fitsDouble : (number) => fitsDouble(number) && !blurred.has(Number(number))
}

/** Returns a copy of each subschema that contains numbers, with the exact numbers restored. */
export function exactSubschemas(schema: JsonSchema): [node: Schema, exact: Schema][] {
  return constraintsOf(schema).map(({ node, compared, divisor }) => [
    node,
    { ...node, ...compared, multipleOf: divisor } as Schema,
  ])
}

function findByRank(
  schema: JsonSchema,
  start: JsonNode,
  constraints: readonly Constraint[],
  value: unknown,
  numbers: readonly JsonNumber[],
  rank: (number: JsonNumber) => number,
): SchemaFault | null {
  const saved = constraints.map(({ node }) => ({ ...node }))
  try {
    for (const { node, compared, divisor } of constraints) {
      Object.assign(node, mapNumbers(compared, rank))
      if (divisor === undefined) continue
      const others = numbers.filter((number) => {
        const divides = isMultiple(decimalOf(number), decimalOf(divisor))
        if (divides === null)
          throw new SchemaFault('', `${quote(number)} has too many digits for "multipleOf"`)
        return !divides
      })
      const allOf = [...(node.allOf ?? []), { not: { enum: others.map(rank) } }]
      Object.assign(node, { multipleOf: undefined, allOf })
    }
    return findViolation(schema, start, mapNumbers(value, rank))
  } finally {
    for (const [index, { node }] of constraints.entries())
      Object.assign(node, { allOf: undefined }, saved[index])
  }
}

function constraintsOf({ places, written }: JsonSchema): Constraint[] {
  return [...places.keys()].flatMap((node) => {
    const original = written.get(node) ?? {}
    const entries = COMPARED.filter((keyword) => node[keyword] !== undefined).map((keyword) => {
      // In draft 4, `exclusiveMinimum` and `exclusiveMaximum` are boolean flags on `minimum` and `maximum`.
      const isFlag = keyword.startsWith('exclusive') && original[keyword] === true
      return [keyword, original[isFlag ? keyword.slice('exclusive'.length).toLowerCase() : keyword]] as const
    })
    const compared = Object.fromEntries(entries.filter(([, item]) => numbersIn(item).length > 0))
    const divisor = node.multipleOf === undefined ? undefined : (original['multipleOf'] as JsonNumber)
    return divisor === undefined && Object.keys(compared).length === 0 ? [] : [{ node, compared, divisor }]
  })
}

function numbersOf(constraints: readonly Constraint[]): JsonNumber[] {
  return constraints.flatMap(({ compared, divisor }) => numbersIn([compared, divisor]))
}

function rankOf(numbers: readonly JsonNumber[]): (number: JsonNumber) => number {
  const sorted = [...new Set(numbers.map(String))]
    .map((text) => ({ text, decimal: parseDecimal(text)! }))
    .sort((a, b) => compareDecimals(a.decimal, b.decimal))
  const ranks = new Map<string, number>()
  let rank = 0
  for (const [index, { text, decimal }] of sorted.entries()) {
    if (index > 0 && compareDecimals(sorted[index - 1]!.decimal, decimal) !== 0) rank++
    ranks.set(text, decimal.exponent < 0 ? rank + 0.5 : rank)
  }
  return (number) => ranks.get(String(number))!
}

function numbersIn(value: unknown, found: JsonNumber[] = []): JsonNumber[] {
  if (isNumber(value)) found.push(value)
  else if (isList(value) || isObject(value)) for (const item of Object.values(value)) numbersIn(item, found)
  return found
}

function fitsDouble(number: JsonNumber): boolean {
  return typeof number === 'number' || isSameNumber(number, Number(number))
}

function decimalOf(number: JsonNumber): Decimal {
  return parseDecimal(String(number))!
}
