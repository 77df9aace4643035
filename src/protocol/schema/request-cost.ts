/** Measures the cost of a decoded request from its schema, so that the limits cover every API (docs/reference/limits.md). */
import type { Field, Shape } from './fields.ts'

/** Names up to this length do not count towards a request's limit on long names (`longNameCost`). Topic and host names are shorter. */
export const PLAIN_NAME_LENGTH_MAX = 255
/**
 * A name above this length counts towards the request's limit on long names with every use, without the `FREE_USES`. V8 hashes a
 * string of 16,384 characters or more only by its length, and a map key may join several names.
 */
const HASHED_NAME_LENGTH_MAX = 4096
/** The number of items, such as partitions, that may share a long name before it counts towards the request's limit on long names. */
const FREE_USES = 4
/** The limit of `longNameCost`: 32 uses of the longest string, or 1,300 of a group ID of 1,024 characters. */
export const LONG_NAME_COST_MAX = 1_048_576

/** The string fields that hold free text and never identify anything. Every other string counts as a name for the limit on long names. */
const FREE_TEXT: ReadonlySet<string> = new Set(['committedMetadata', 'reason', 'value'])

type Struct = Readonly<Record<string, unknown>>

/** An array, or a struct that contains one. */
interface Container {
  readonly key: string
  readonly isArray: boolean
  /** The containers nested in the struct, or in each item of the array. */
  readonly parts: readonly Container[]
}

const containersByShape = new WeakMap<Shape, readonly Container[]>()

/** Counts the items of all arrays in a struct. Data plane: items that contain no array are not visited. */
export function countItems(shape: Shape, struct: object): number {
  let containers = containersByShape.get(shape)
  if (containers === undefined) containersByShape.set(shape, (containers = containersOf(shape)))
  return countIn(containers, struct as Struct)
}

/**
 * Estimates how many characters of long names a handler may copy or compare. A name is sent once, but it can be repeated in a map key,
 * a record or a message for each item of the same struct, such as each partition of a topic.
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

function countIn(containers: readonly Container[], struct: Struct | null | undefined): number {
  let count = 0
  for (const { key, isArray, parts } of containers) {
    const value = struct?.[key]
    // A request that is still to be encoded may leave a field out.
    if (value === null || value === undefined || (isArray && !Array.isArray(value))) continue
    const items = (isArray ? value : [value]) as readonly Struct[]
    if (isArray) count += items.length
    if (parts.length > 0) for (const item of items) count += countIn(parts, item)
  }
  return count
}

function containersOf(shape: Shape): Container[] {
  return Object.entries(shape).flatMap(([key, field]) => {
    const parts = containersOf((field.items ?? field).shape ?? {})
    return field.items !== null || parts.length > 0 ? [{ key, isArray: field.items !== null, parts }] : []
  })
}
