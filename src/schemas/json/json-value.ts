/** Turns a program's value into plain data as `JSON.stringify` does, but reads declared getters and refuses what would be lost. Data plane. */
import type { Schema } from '@cfworker/json-schema'
import {
  classNameOf,
  hasGetters,
  hidesContents,
  inheritedEntries,
  isOpaque,
  isPlain,
  isPromise,
  lossOf,
  readField,
  showsNothing,
  tagOf,
} from '../../base/object-contents.ts'
import { isList } from '../core/exact-json.ts'
import { ExactNumber } from '../core/exact-number.ts'
import { quote, SchemaFault, within } from '../core/schema-fault.ts'
import { deeper, mismatch } from '../core/values.ts'
import { targetOf, type JsonNode, type JsonSchema } from './json-schema.ts'

type Path = (string | number)[]

const BOXES = ['Number', 'String', 'Boolean', 'BigInt']

export function toJsonValue(schema: JsonSchema, given: unknown, path: Path = []): unknown {
  const hasOwnForm =
    typeof given === 'object' && given !== null && 'toJSON' in given && typeof given.toJSON === 'function'
  const value = hasOwnForm ? (given.toJSON as () => unknown).call(given) : given
  if (hasOwnForm && value === null && tagOf(given) === 'Date') refuseLoss(given)
  if (path.length === 0 && value === undefined && hasOwnForm)
    throw new SchemaFault('', 'its toJSON method returns nothing. Give data, or null for a tombstone')
  if (typeof value === 'number' && !Number.isFinite(value))
    throw new SchemaFault('', `JSON has no number ${quote(value)}`)
  if (typeof value !== 'object' || value === null || value instanceof ExactNumber) return value
  deeper(path.length)
  if (isList(value)) {
    const items = [...value]
    for (let index = 0; index < items.length; index++)
      if (!isKept(items[index])) items[index] = convertPart(schema, items[index], path, index)
    return items
  }
  const isInstance = !isPlain(value)
  if (isInstance && BOXES.includes(tagOf(value))) return toJsonValue(schema, value.valueOf(), path)
  // V8 clones an object much faster than it adds its properties one by one. An assignment to an own `__proto__` is an ordinary one.
  const copy: Record<string, unknown> = isInstance
    ? Object.fromEntries(entriesOfInstance(value, subschemasAt(schema, path)))
    : { ...value }
  for (const key in copy) {
    const item = copy[key]
    if (isKept(item) || !Object.hasOwn(copy, key)) continue
    const converted = convertPart(schema, item, path, key)
    if (converted === undefined) Reflect.deleteProperty(copy, key)
    else copy[key] = converted
  }
  return copy
}

function isKept(item: unknown): boolean {
  return typeof item === 'string' || typeof item === 'boolean' || item === null || Number.isFinite(item)
}

function convertPart(schema: JsonSchema, item: unknown, path: Path, step: string | number): unknown {
  path.push(step)
  try {
    return toJsonValue(schema, item, path)
  } catch (error) {
    throw within(typeof step === 'number' ? `[${step}]` : step, error)
  } finally {
    path.pop()
  }
}

/**
 * Lists the properties of a class instance. A getter is included if the schema declares it. Other getters are skipped, because
 * they usually return derived values. An object that has nothing else is refused.
 */
function entriesOfInstance(value: object, nodes: readonly Schema[]): [string, unknown][] {
  if (isPromise(value)) throw mismatch('a plain object or an array', value)
  const entries = new Map<string, unknown>(Object.entries(value))
  if (value instanceof Map || value instanceof Set) {
    if (value.size === 0) return [...entries]
    throw mismatch('a plain object or an array', value)
  }
  refuseLoss(value)
  const ownCount = entries.size
  for (const { properties = {}, required = [] } of nodes)
    for (const name of [...Object.keys(properties), ...required]) {
      const item = entries.has(name) || properties[name] === false ? undefined : readField(value, name)
      if (item !== undefined) entries.set(name, item)
    }
  if (entries.size > ownCount || !showsNothing(value)) return [...entries]
  if (!isOpaque(value)) {
    if (hasGetters(value))
      throw new SchemaFault(
        '',
        `an instance of ${classNameOf(value)} has only getters, which may expose private fields. Declare them in the schema, or give the class a toJSON method`,
      )
    const inherited = inheritedEntries(value)
    return inherited.length > 0 ? inherited : [...entries]
  }
  if (hidesContents(value)) throw mismatch('a plain object or an array', value)
  return [...entries]
}

function refuseLoss(value: unknown): void {
  const loss = lossOf(value)
  if (loss !== null) throw new SchemaFault('', `it is ${loss}`)
}

/** Returns the subschemas that may apply to the value at `path`. */
function subschemasAt(schema: JsonSchema, path: Path): Schema[] {
  const expand = (start: readonly (JsonNode | undefined)[]): Schema[] => {
    const nodes = new Set(start)
    for (const node of nodes) {
      if (typeof node !== 'object') continue
      const { allOf = [], anyOf = [], oneOf = [] } = node
      for (const next of [targetOf(schema, node), node.then, node.else, ...allOf, ...anyOf, ...oneOf])
        nodes.add(next)
    }
    return [...nodes].filter((node) => typeof node === 'object')
  }
  return path.reduce((nodes, step) => expand(nodes.map((node) => childAt(node, step))), expand([schema.root]))
}

function childAt(node: Schema, step: string | number): JsonNode | undefined {
  if (typeof step === 'number') return node.prefixItems?.[step] ?? node.items
  return (
    node.properties?.[step] ??
    Object.entries(node.patternProperties ?? {}).find(([pattern]) =>
      new RegExp(pattern, 'u').test(step),
    )?.[1] ??
    node.additionalProperties
  )
}
