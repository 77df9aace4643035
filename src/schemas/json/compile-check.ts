/**
 * Compiles a parsed JSON Schema with `ajv`, to accept valid values faster than `findViolation` does. Data plane once compiled.
 *
 * Invariant: for plain data, a compiled check gives the verdict of `findViolation` (test/schemas/compiled-json.test.ts). To keep it,
 * ajv never sees the schema as written. It gets a translation to draft 7, with resolved references and only the keywords that
 * both validators read alike. The schema as written would bring in ajv's own `nullable` and `$async`, and its own `$id` rules.
 */
import { format, type Schema } from '@cfworker/json-schema'
import { Ajv, type AnySchema, type SchemaObject } from 'ajv'
import { isList } from '../core/exact-json.ts'
import { findViolation, targetOf, toDoubles, type JsonNode, type JsonSchema } from './json-schema.ts'

/** Whether plain data is valid: what `JSON.parse` returns, without infinite numbers. */
export type Check = (value: unknown) => boolean

/** A larger schema is interpreted, because compiling blocks the event loop, and ajv nests a block for each property. */
const SUBSCHEMAS_MAX = 500

const COPIED = [
  ...['type', 'minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum', 'pattern', 'required'],
  ...['minLength', 'maxLength', 'minItems', 'maxItems', 'minProperties', 'maxProperties'],
]
const SINGLE = ['additionalProperties', 'propertyNames', 'not', 'if', 'then', 'else']
const LISTS = ['allOf', 'anyOf', 'oneOf']
const MAPS = ['properties', 'patternProperties']
const DEPENDENCIES = ['dependencies', 'dependentRequired', 'dependentSchemas']
/**
 * The compiled code leaves these keywords to the interpreter. ajv divides in binary, so that 19.99 is no multiple of 0.01. It
 * takes a property `constructor` for the class of an object, and lets an empty array inherit the verdict of `contains` from the last one.
 */
const INTERPRETED = ['multipleOf', 'uniqueItems', 'contains', 'minContains', 'maxContains']
/** The verdict of these keywords depends on the subschemas around them, so the whole schema is interpreted. */
const CONTEXTUAL = ['unevaluatedProperties', 'unevaluatedItems', '$recursiveRef']
/** ajv skips a property `__proto__`, and does not miss a required property with an empty name. */
const MISREAD_NAMES = ['__proto__', '']

/** Null if the schema must be interpreted. */
export function compileCheck(schema: JsonSchema): Check | null {
  const nodes = [...schema.places.keys()]
  if (nodes.length > SUBSCHEMAS_MAX || !nodes.every(isTranslatable)) return null
  // One instance for each schema, because an instance keeps all that it has compiled.
  const ajv = new Ajv({
    meta: false,
    validateSchema: false,
    strict: false,
    logger: false,
    messages: false,
    ownProperties: true,
    inlineRefs: false,
    formats: format,
    // V8 removes the same dead code, and ajv's pass would take longer than the rest of the compilation.
    code: { optimize: false },
  })
  const parts: Schema[] = []
  ajv.addKeyword({
    keyword: 'interpreted',
    errors: false,
    validate: (index: number, value: unknown) =>
      findViolation(schema, parts[index]!, toDoubles(value)) === null,
  })
  try {
    return ajv.compile(translate(schema, parts))
  } catch {
    return null // The host forbids compiling strings, or the schema is too deep for ajv's stack. The interpreter handles both.
  }
}

function isTranslatable(node: Schema): boolean {
  const lists = DEPENDENCIES.flatMap((keyword) => Object.values(mapAt(node, keyword)).filter(isList))
  const keys = [...MAPS, ...DEPENDENCIES].flatMap((keyword) => Object.keys(mapAt(node, keyword)))
  const names: unknown[] = [keys, node.required ?? [], lists.flat()].flat()
  return (
    CONTEXTUAL.every((keyword) => node[keyword] === undefined) &&
    names.every((name) => typeof name === 'string' && !MISREAD_NAMES.includes(name)) &&
    // The interpreter looks a format up in an ordinary object, and ajv reads an empty list of types as any type.
    !((node.format ?? '') in Object.prototype) &&
    node.type?.length !== 0
  )
}

/** @param parts - Receives the keywords that stay interpreted. The keyword `interpreted` has an index into it. */
function translate(schema: JsonSchema, parts: Schema[]): SchemaObject {
  const targets = new Map<JsonNode, number>()
  const referTo = (target: JsonNode): SchemaObject => {
    if (!targets.has(target)) targets.set(target, targets.size)
    return { $ref: `#/definitions/${targets.get(target)}` }
  }
  const convertMap = (node: Schema, keyword: string): SchemaObject =>
    Object.fromEntries(
      Object.entries(mapAt(node, keyword)).map(([key, item]) => [key, isList(item) ? item : convert(item)]),
    )
  function convert(node: JsonNode): AnySchema {
    if (typeof node === 'boolean') return node
    const present = (keywords: readonly string[]): string[] =>
      keywords.filter((keyword) => node[keyword] !== undefined)
    const own: SchemaObject = {}
    for (const keyword of present(COPIED)) own[keyword] = node[keyword] as unknown
    for (const keyword of present(SINGLE)) own[keyword] = convert(node[keyword] as JsonNode)
    for (const keyword of present(LISTS)) own[keyword] = (node[keyword] as JsonNode[]).map(convert)
    for (const keyword of present(MAPS)) own[keyword] = convertMap(node, keyword)
    if (node.format !== undefined && node.format in format) own['format'] = node.format

    // Each of these gets a subschema of its own. After a tuple that is longer than the array, ajv skips the other keywords.
    const others: SchemaObject[] = present(DEPENDENCIES).map((keyword) => ({
      dependencies: convertMap(node, keyword),
    }))
    const items = convert((node.items as JsonNode | undefined) ?? true)
    if (node.prefixItems !== undefined)
      others.push({ items: (node.prefixItems as JsonNode[]).map(convert), additionalItems: items })
    else if (items !== true) own['items'] = items
    if (node.$ref !== undefined) others.push(referTo(targetOf(schema, node)!))

    const interpreted = present(INTERPRETED)
    for (const keyword of present(['const', 'enum'])) {
      const values: unknown[] = keyword === 'const' ? [node.const] : node.enum!
      if (values.length > 0 && values.every(isScalar)) others.push({ enum: values })
      else interpreted.push(keyword)
    }
    if (interpreted.length > 0) {
      others.push({ interpreted: parts.length })
      parts.push(Object.fromEntries(interpreted.map((keyword) => [keyword, node[keyword] as unknown])))
    }
    return others.length === 0 ? own : { allOf: [own, ...others] }
  }

  const root = convert(schema.root)
  const definitions: SchemaObject = {}
  // The loop also visits the targets that it adds.
  for (const [target, index] of targets) definitions[index] = convert(target)
  return { allOf: [root], definitions }
}

function mapAt(node: Schema, keyword: string): Readonly<Record<string, JsonNode | readonly unknown[]>> {
  return (node[keyword] ?? {}) as Record<string, JsonNode | unknown[]>
}

function isScalar(value: unknown): boolean {
  return typeof value !== 'object' || value === null
}
