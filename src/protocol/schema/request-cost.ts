/** Measures a decoded request by its schema, so that no API can be left out (docs/limits.md). */
import type { Field, Shape } from './fields.ts'

/** Up to this length a name costs nothing extra. Topic and host names are shorter. */
export const PLAIN_NAME_LENGTH_MAX = 255
/** V8 hashes a string of 16,384 characters or more by its length alone, and a map key may join several names. */
const HASHED_NAME_LENGTH_MAX = 4096
/** A name may be repeated for this many items at no cost. */
const FREE_USES = 4
/** The limit of `longNameCost`: 32 uses of the longest string, or 1,300 of a group ID of 1,024 characters. */
export const LONG_NAME_COST_MAX = 1_048_576

/** Fields that never identify anything. Every other string counts as a name. */
const FREE_TEXT: ReadonlySet<string> = new Set(['committedMetadata', 'reason', 'value'])

type Struct = Readonly<Record<string, unknown>>

const nestedFields = new WeakMap<Shape, readonly (readonly [string, Field])[]>()

/** The items of all arrays in a struct. Data plane: items that contain no array are not visited. */
export function countItems(shape: Shape, struct: object): number {
  let count = 0
  for (const [key, field] of nestedFieldsOf(shape)) {
    const value = (struct as Struct)[key]
    if (value === null) continue
    if (field.shape !== null) {
      count += countItems(field.shape, value as Struct)
      continue
    }
    const items = value as readonly Struct[]
    const itemShape = field.items!.shape
    count += items.length
    if (itemShape !== null && nestedFieldsOf(itemShape).length > 0)
      for (const item of items) count += countItems(itemShape, item)
  }
  return count
}

/**
 * The characters of long names that a handler may copy or compare. A name is sent once, but can become part of a map key,
 * a record or a message for each item beside it, such as each partition of a topic.
 */
export function longNameCost(shape: Shape, struct: object): number {
  const itemCount = countItems(shape, struct)
  let cost = 0
  for (const [key, field] of Object.entries(shape))
    if (!FREE_TEXT.has(key)) cost += costOf(field, (struct as Struct)[key], itemCount)
  return cost
}

function costOf(field: Field, value: unknown, itemCount: number): number {
  if (value === null) return 0
  if (field.shape !== null) return longNameCost(field.shape, value as Struct)
  if (field.items !== null)
    return (value as unknown[]).reduce<number>((sum, item) => sum + costOf(field.items!, item, 0), 0)
  if (typeof value !== 'string' || value.length <= PLAIN_NAME_LENGTH_MAX) return 0
  if (value.length > HASHED_NAME_LENGTH_MAX) return value.length * (1 + itemCount)
  return (value.length - PLAIN_NAME_LENGTH_MAX) * Math.max(0, itemCount - FREE_USES)
}

function nestedFieldsOf(shape: Shape): readonly (readonly [string, Field])[] {
  let fields = nestedFields.get(shape)
  if (fields === undefined) {
    fields = Object.entries(shape).filter(([, { kind }]) => kind === 'array' || kind === 'struct')
    nestedFields.set(shape, fields)
  }
  return fields
}
