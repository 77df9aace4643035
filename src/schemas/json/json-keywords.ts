/** Compares the keywords of JSON Schema that constrain a value without subschemas. A writer is a list of schemas that all apply. */
import type { Schema } from '@cfworker/json-schema'
import { stringifyJson } from '../core/exact-json.ts'
import type { Finding } from '../core/format.ts'
import { shorten } from '../core/schema-fault.ts'
import { TYPES } from './json-schema.ts'

/** Here `number` stands for the numbers that are not integers, so that the types are disjoint. */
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
      const closed = (one: Schema): number => sign * at(one, bound)
      const open = (one: Schema): number => sign * at(one, exclusive)
      const least = (one: Schema): number => (type === 'integer' ? Math.floor(open(one)) + 1 : open(one))
      demand(bound, (one) => closed(one) >= closed(reader) || least(one) >= closed(reader))
      demand(exclusive, (one) => closed(one) > open(reader) || open(one) >= open(reader))
    }
    const divisor = at(reader, 'multipleOf')
    if (type !== 'integer' || divisor !== 1)
      demand(
        'multipleOf',
        (one) =>
          one.multipleOf === divisor || (Number.isInteger(divisor) && at(one, 'multipleOf') % divisor === 0),
      )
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
