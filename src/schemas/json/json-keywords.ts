/** Compares the keywords of JSON Schema that constrain a value without subschemas. A writer is a list of schemas that all apply. */
import type { Schema } from '@cfworker/json-schema'
import { stringifyJson } from '../core/exact-json.ts'
import {
  compareDecimals,
  floorOf,
  isMultiple,
  isSameNumber,
  parseDecimal,
  type Decimal,
} from '../core/exact-number.ts'
import type { Finding } from '../core/format.ts'
import { shorten } from '../core/schema-fault.ts'
import { TYPES } from './json-schema.ts'

/** The types that all schemas allow. Here `number` means only non-integers, so that the types are disjoint. */
export function typesOf(schemas: readonly Schema[]): string[] {
  return TYPES.filter((name) =>
    schemas.every(({ type = TYPES }) => {
      const names: readonly string[] = typeof type === 'string' ? [type] : type
      return names.includes(name) || (name === 'integer' && names.includes('number'))
    }),
  )
}

/** All values that the schemas can accept, if they list them. */
export function valuesOf(schemas: readonly Schema[]): readonly unknown[] | undefined {
  const listing =
    schemas.find((schema) => schema.const !== undefined) ??
    schemas.find((schema) => schema.enum !== undefined)
  return listing?.const === undefined ? listing?.enum : [listing.const]
}

export function valueText(value: unknown): string {
  return shorten(stringifyJson(value, { sortsKeys: true }))
}

const SIZES = { string: 'Length', array: 'Items', object: 'Properties' } as const

/** Compares limits such as `minimum` and `maxLength`. The numbers in `reader` and `writer` may be any `JsonNumber`. */
export function compareBounds(
  reader: Schema,
  writer: readonly Schema[],
  type: string,
  place: string,
): Finding[] {
  const findings: Finding[] = []
  const narrowed = (keyword: string): void => {
    const rule = `${keyword.replace(/[A-Z]/g, '_$&').toUpperCase()}_NARROWED`
    findings.push({
      place,
      rule,
      detail: `the reader requires ${keyword} ${valueText(reader[keyword])}, and the writer does not`,
    })
  }
  const demand = (keyword: string, implies: (schema: Schema) => boolean): void => {
    if (reader[keyword] !== undefined && !writer.some(implies)) narrowed(keyword)
  }
  const at = (schema: Schema, keyword: string): number => Number(schema[keyword] ?? NaN)

  if (type === 'integer' || type === 'number') {
    for (const [sign, bound, exclusive] of [
      [1, 'minimum', 'exclusiveMinimum'],
      [-1, 'maximum', 'exclusiveMaximum'],
    ] as const) {
      const closed = (one: Schema): Decimal | null => decimalOf(one[bound], sign)
      const open = (one: Schema): Decimal | null => decimalOf(one[exclusive], sign)
      const least = (one: Schema): Decimal | null => {
        const excluded = open(one)
        return type === 'integer' && excluded !== null ? decimalOf(floorOf(excluded) + 1n) : excluded
      }
      demand(
        bound,
        (one) => order(closed(one), closed(reader)) >= 0 || order(least(one), closed(reader)) >= 0,
      )
      demand(exclusive, (one) => order(closed(one), open(reader)) > 0 || order(open(one), open(reader)) >= 0)
    }
    const divisor = decimalOf(reader.multipleOf)
    if (divisor !== null && (type !== 'integer' || !isSameNumber(reader.multipleOf!, 1)))
      demand('multipleOf', (one) => {
        const own = decimalOf(one.multipleOf)
        return (
          order(own, divisor) === 0 ||
          (own !== null && divisor.exponent >= 0 && isMultiple(own, divisor) === true)
        )
      })
  }
  if (type === 'string')
    for (const keyword of ['pattern', 'format']) demand(keyword, (one) => one[keyword] === reader[keyword])
  if (type === 'array' && reader.uniqueItems === true)
    demand('uniqueItems', (one) => one.uniqueItems === true)
  if (type === 'string' || type === 'array' || type === 'object') {
    const [min, max] = [`min${SIZES[type]}`, `max${SIZES[type]}`]
    if (at(reader, min) > 0) demand(min, (one) => at(one, min) >= at(reader, min))
    demand(max, (one) => at(one, max) <= at(reader, max))
  }
  return findings
}

/** Null if the keyword is absent. */
function decimalOf(value: unknown, sign = 1): Decimal | null {
  const decimal = parseDecimal(String(value))
  return decimal && { ...decimal, sign: sign * decimal.sign }
}

/** Compares two decimals. If either is null, returns NaN, which fails every comparison. */
function order(a: Decimal | null, b: Decimal | null): number {
  return a === null || b === null ? NaN : compareDecimals(a, b)
}
