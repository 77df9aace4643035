/**
 * Parses JSON Schema, drafts 4 to 2020-12, with `@cfworker/json-schema`, which generates no code. Older drafts are rewritten to
 * the keywords of 2020-12, so that validation and comparison know one dialect.
 *
 * Invariant: a `$ref` resolves within the schema, its registered references and the drafts' meta-schemas. Nothing is ever fetched.
 */
import { dereference, validate, type Schema } from '@cfworker/json-schema'
import { isList, isObject, parseJson, type JsonObject } from '../core/exact-json.ts'
import { isNumber, type JsonNumber } from '../core/exact-number.ts'
import { SCHEMA_DEPTH_MAX } from '../core/limits.ts'
import { inImport, quote, SchemaFault, shorten } from '../core/schema-fault.ts'
import type { SchemaSource } from '../core/schema-types.ts'
import { addDynamicAnchors, applyDynamicReferences } from './dynamic-references.ts'
import { findMetaSchema } from './meta-schemas.ts'
import { estimateSteps, findSlowness } from './slow-pattern.ts'

export type JsonNode = Schema | boolean

export interface JsonSchema {
  /** The document as written, with exact numbers. */
  readonly document: unknown
  readonly root: JsonNode
  /** Subschemas by absolute URI. It has the target of every `$ref`. */
  readonly lookup: Record<string, JsonNode>
  /** The subschemas of the document and its references, each with its JSON pointer. */
  readonly places: ReadonlyMap<Schema, string>
  /** Each subschema as written, with exact numbers. */
  readonly written: ReadonlyMap<object, JsonObject>
  /** The reason why a `$dynamicRef` cannot be applied, or null. Validation ignores such a reference. */
  readonly dynamicFault: SchemaFault | null
}

const BASE = 'https://schemas.invalid/'
const PATTERN_LENGTH_MAX = 2000
/** The maximum estimated steps of one pattern match during a compatibility check. */
const PATTERN_STEPS_MAX = 1e8

export const SINGLE = [
  'items',
  'additionalItems',
  'unevaluatedItems',
  'contains',
  'additionalProperties',
  'unevaluatedProperties',
  'propertyNames',
  'not',
  'if',
  'then',
  'else',
]
export const LISTS = ['prefixItems', 'allOf', 'anyOf', 'oneOf']
export const MAPS = ['properties', 'patternProperties', 'dependentSchemas', 'dependencies']
const DEFINITIONS = ['definitions', '$defs']
/** The keywords whose subschemas apply to the value itself, not to a property or item of it. */
export const IN_PLACE = [
  'allOf',
  'anyOf',
  'oneOf',
  'not',
  'if',
  'then',
  'else',
  'dependentSchemas',
  'dependencies',
]
export const TYPES = ['null', 'boolean', 'integer', 'number', 'string', 'array', 'object']

const each = (keywords: readonly string[], schema: Schema): Record<string, Schema> =>
  Object.fromEntries(keywords.map((keyword) => [keyword, schema]))
const NAMES: Schema = { type: 'array', items: { type: 'string' } }
/** A meta-schema that validates the keywords of a single subschema. */
const META: Schema = {
  type: ['object', 'boolean'],
  properties: {
    ...each(SINGLE, { type: ['object', 'boolean'] }),
    ...each(LISTS, { type: 'array', minItems: 1 }),
    ...each([...MAPS, ...DEFINITIONS], { type: 'object' }),
    ...each(['$ref', '$id', '$schema', '$anchor', 'pattern', 'format'], { type: 'string' }),
    ...each(['minimum', 'maximum'], { type: 'number' }),
    ...each(['exclusiveMinimum', 'exclusiveMaximum'], { type: ['number', 'boolean'] }),
    ...each(
      ['Length', 'Items', 'Properties', 'Contains'].flatMap((name) => [`min${name}`, `max${name}`]),
      { type: 'integer', minimum: 0 },
    ),
    items: { type: ['object', 'boolean', 'array'] },
    type: { if: { type: 'array' }, then: { items: { enum: TYPES } }, else: { enum: TYPES } },
    multipleOf: { type: 'number', exclusiveMinimum: 0 },
    uniqueItems: { type: 'boolean' },
    enum: { type: 'array' },
    required: NAMES,
    dependentRequired: { type: 'object', additionalProperties: NAMES },
  },
}
const META_LOOKUP = dereference(META)

export function parseJsonSchema(
  { text, imports }: SchemaSource,
  { ignoresDynamicReferences = false } = {},
): JsonSchema {
  const lookup = Object.create(null) as Record<string, JsonNode>
  const places = new Map<Schema, string>()
  const documents = new Map<string, JsonNode>()
  const written = new Map<object, JsonObject>()
  const parse = (source: string): unknown => parseJson(source, SCHEMA_DEPTH_MAX, { numbers: 'exact' })
  const load = (name: string, json: unknown): JsonNode => {
    const node = mapNumbers(json, Number, written) as JsonNode
    const nodes = new Map<Schema, string>()
    collect(node, `${name}#`, nodes)
    const own = Object.create(null) as Record<string, JsonNode>
    try {
      dereference(node, own, new URL(name, BASE))
    } catch (error) {
      throw new SchemaFault('', `an $id or $ref is invalid: ${shorten((error as Error).message)}`)
    }
    Object.assign(lookup, own)
    addDynamicAnchors(nodes.keys(), lookup)
    const isOld = typeof node === 'object' && /draft-0[3-7]/.test(node.$schema ?? '')
    for (const [schema, place] of nodes) {
      modernize(schema, place, isOld)
      places.set(schema, place)
    }
    return node
  }
  for (const { name, text: source } of imports)
    documents.set(
      name,
      inImport(name, () => load(name, parse(source))),
    )
  const document = parse(text)
  const root = load('', document)
  const find = (schema: Schema): JsonNode | undefined => {
    const found = resolve(schema, lookup, documents)
    const [address = ''] = (schema.__absolute_ref__ ?? '').split('#')
    const meta = found === undefined && !(address in lookup) ? findMetaSchema(address) : null
    if (meta === null) return found
    load(address, parse(meta))
    return resolve(schema, lookup, documents)
  }
  for (const [schema, place] of places) {
    if (schema.$ref === undefined) continue
    const target = find(schema)
    if (target === undefined)
      throw new SchemaFault(
        `${place}/$ref`,
        `${quote(schema.$ref)} is neither in this schema nor among its references. Schemas are never fetched: register it and add a reference`,
      )
    lookup[schema.__absolute_ref__ ?? schema.$ref] = target
    // Collect a target that lies under an unknown keyword, and so was not visited. The enclosing loop also visits the added nodes.
    if (typeof target === 'object' && !places.has(target)) {
      const nodes = new Map<Schema, string>()
      collect(target, schema.$ref, nodes)
      for (const [node, at] of nodes) if (!places.has(node)) places.set(modernize(node, at, false), at)
    }
  }
  const dynamicFault = ignoresDynamicReferences
    ? null
    : applyDynamicReferences(root, places, lookup, (one) => resolve(one, lookup, documents))
  const parsed = { document, root, lookup, places, written, dynamicFault }
  const finite = new Set<Schema>()
  for (const schema of places.keys()) checkFinite(parsed, schema, new Set(), finite)
  return parsed
}

export function checkPatterns({ places }: JsonSchema, previous: JsonSchema | null): void {
  const patternsOf = ({ pattern, patternProperties = {} }: Schema): string[] => [
    ...Object.keys(patternProperties),
    ...(pattern === undefined ? [] : [pattern]),
  ]
  const inherited = new Set([...(previous?.places.keys() ?? [])].flatMap(patternsOf))
  for (const [schema, place] of places) {
    // Skip referenced schemas, whose patterns were checked when they were registered.
    if (!place.startsWith('#')) continue
    for (const source of patternsOf(schema)) {
      if (inherited.has(source)) continue
      const slowness =
        source.length > PATTERN_LENGTH_MAX
          ? `has more than ${PATTERN_LENGTH_MAX} characters`
          : findSlowness(source)
      if (slowness !== null)
        throw new SchemaFault(
          `${place}/${source === schema.pattern ? 'pattern' : 'patternProperties'}`,
          `the pattern ${quote(source)} ${slowness}`,
        )
    }
  }
}

/** @throws {SchemaFault} If a pattern in or below `node` can be slow on a text in `value`. */
export function checkMatchCost(document: JsonSchema, node: JsonNode, value: unknown): void {
  const length = longestText(value)
  const nodes = new Set([node])
  for (const schema of nodes) {
    if (typeof schema === 'boolean') continue
    checkOwnPatterns(document, schema, length)
    for (const [, child] of childrenOf(schema, [...SINGLE, ...LISTS, ...MAPS])) nodes.add(child)
    nodes.add(targetOf(document, schema) ?? true)
  }
}

/** @throws {SchemaFault} */
export function checkOwnPatterns({ places }: JsonSchema, schema: Schema, length: number): void {
  const { pattern, patternProperties = {} } = schema
  const sources = [...Object.keys(patternProperties), ...(typeof pattern === 'string' ? [pattern] : [])]
  const slow = sources.find((source) => estimateSteps(source, length) > PATTERN_STEPS_MAX)
  if (slow === undefined) return
  throw new SchemaFault(
    `${places.get(schema) ?? '#'}/${slow === pattern ? 'pattern' : 'patternProperties'}`,
    `the pattern ${quote(slow)} can be too slow to compare with a listed value or name of ${length} characters. Simplify it, or use the compatibility level NONE for this version`,
  )
}

function longestText(value: unknown): number {
  if (typeof value === 'string') return value.length
  const parts = isList(value) ? value : isObject(value) ? Object.entries(value).flat() : []
  return parts.reduce((max: number, part) => Math.max(max, longestText(part)), 0)
}

/** The first reason why a value is invalid, or null. */
export function findViolation(
  { lookup }: Pick<JsonSchema, 'lookup'>,
  node: JsonNode,
  value: unknown,
): SchemaFault | null {
  const { errors } = validate(value, node, '2020-12', lookup, true)
  // Pick the first error that is not about a mere container keyword. The errors are ordered from the outermost keyword to the cause.
  const cause =
    errors.find(
      ({ keyword }) => !/^(properties|patternProperties|items|prefixItems|\$ref|allOf|if)$/.test(keyword),
    ) ?? errors[0]
  return cause === undefined ? null : new SchemaFault(decodeURI(cause.instanceLocation), shorten(cause.error))
}

export function targetOf({ lookup }: JsonSchema, schema: Schema): JsonNode | undefined {
  return schema.$ref === undefined ? undefined : lookup[schema.__absolute_ref__ ?? schema.$ref]
}

/** Converts all numbers in a value to doubles, which are the only numbers that the validator supports. */
export function toDoubles(value: unknown): unknown {
  return mapNumbers(value, Number)
}

/**
 * Copies a value and converts its numbers. The copied objects have no prototype, because the validator tests for properties with `in`.
 *
 * @param originals - Receives a mapping from each copied object to its original.
 */
export function mapNumbers(
  value: unknown,
  convert: (number: JsonNumber) => JsonNumber,
  originals?: Map<object, JsonObject>,
): unknown {
  if (isList(value)) return value.map((item) => mapNumbers(item, convert, originals))
  if (!isObject(value)) return isNumber(value) ? convert(value) : value
  const copy = Object.create(null) as Record<string, unknown>
  for (const [key, item] of Object.entries(value)) copy[key] = mapNumbers(item, convert, originals)
  originals?.set(copy, value)
  return copy
}

/** The subschemas under these keywords, each with its path. */
export function childrenOf(schema: Schema, keywords: readonly string[]): [path: string, node: JsonNode][] {
  return keywords.flatMap((keyword): [string, JsonNode][] => {
    const value: unknown = schema[keyword]
    if (value === undefined) return []
    if (SINGLE.includes(keyword) && !isList(value)) return [[keyword, value as JsonNode]]
    return Object.entries(value as Record<string, JsonNode>)
      .filter(([, node]) => keyword !== 'dependencies' || !isList(node))
      .map(([key, node]) => [`${keyword}/${key}`, node])
  })
}

function collect(node: JsonNode, place: string, places: Map<Schema, string>): void {
  const violation = findViolation({ lookup: META_LOOKUP }, META, node)
  if (violation !== null) throw new SchemaFault(place + violation.place.slice(1), violation.reason)
  if (typeof node === 'boolean') return
  places.set(node, place)
  for (const [path, child] of childrenOf(node, [...SINGLE, ...LISTS, ...MAPS, ...DEFINITIONS]))
    collect(child, `${place}/${path}`, places)
}

/**
 * Rewrites a subschema to the keywords of draft 2020-12.
 *
 * @param isOld - True for drafts up to 7, where the siblings of `$ref` have no effect.
 */
function modernize(schema: Schema, place: string, isOld: boolean): Schema {
  if (isOld && schema.$ref !== undefined)
    for (const keyword of Object.keys(schema)) if (keyword !== '$ref') Reflect.deleteProperty(schema, keyword)
  if (isList(schema.items))
    Object.assign(schema, { prefixItems: schema.items, items: schema.additionalItems })
  delete schema.additionalItems
  for (const [bound, exclusive] of [
    ['minimum', 'exclusiveMinimum'],
    ['maximum', 'exclusiveMaximum'],
  ] as const)
    if (typeof schema[exclusive] === 'boolean')
      Object.assign(schema, { [exclusive]: schema[exclusive] ? schema[bound] : undefined })
  if (schema.pattern !== undefined) schema.pattern = unicodePattern(schema.pattern, `${place}/pattern`)
  if (schema.patternProperties !== undefined)
    schema.patternProperties = Object.fromEntries(
      Object.entries(schema.patternProperties).map(([source, node]) => [
        unicodePattern(source, `${place}/patternProperties`),
        node,
      ]),
    )
  return schema
}

/**
 * Rewrites a pattern for the `u` flag, which the validator uses. That flag rejects needless escapes, and a dash after `\w` in a class,
 * both of which other engines allow.
 */
function unicodePattern(source: string, place: string): string {
  const rewritten = source.replace(
    /\\(?:([dws])-|(.))/gis,
    (escape, set: string | undefined, character: string) => {
      if (set !== undefined) return `\\${set}\\x2d`
      return /[ !"#%&',:;<=>@_`~-]/.test(character) ? `\\x${character.charCodeAt(0).toString(16)}` : escape
    },
  )
  try {
    new RegExp(rewritten, 'u')
    return rewritten
  } catch (error) {
    throw new SchemaFault(
      place,
      `${quote(source)} is not an ECMAScript pattern:${(error as Error).message.split(':').at(-1)!}`,
    )
  }
}

/** Resolves a `$ref`. A registered reference is matched by the `$ref` as written, regardless of either document's `$id`. */
function resolve(
  schema: Schema,
  lookup: Record<string, JsonNode>,
  documents: ReadonlyMap<string, JsonNode>,
): JsonNode | undefined {
  const [name = '', fragment = ''] = schema.$ref!.split('#')
  const document = documents.get(name) ?? documents.get(name.replace(/^\.\//, ''))
  if (document === undefined) return lookup[schema.__absolute_ref__ ?? '']
  if (fragment === '' || typeof document === 'boolean') return document
  return lookup[new URL(`#${fragment}`, document.__absolute_uri__).href]
}

/** Rejects a schema that applies itself to the same value, because validation would never end. */
function checkFinite(
  parsed: JsonSchema,
  node: JsonNode | undefined,
  open: Set<Schema>,
  finite: Set<Schema>,
): void {
  if (typeof node !== 'object' || finite.has(node)) return
  if (open.has(node))
    throw new SchemaFault(
      parsed.places.get(node) ?? '',
      'the schema refers to itself without a property or item in between',
    )
  open.add(node)
  checkFinite(parsed, targetOf(parsed, node), open, finite)
  for (const [, child] of childrenOf(node, IN_PLACE)) checkFinite(parsed, child, open, finite)
  open.delete(node)
  finite.add(node)
}
