/**
 * Decides whether a reader's JSON Schema accepts every document that a writer's schema accepts.
 *
 * Invariant: with the `STRICT` policy, an empty result proves compatibility. A finding does not prove incompatibility, because
 * keywords without a rule here, such as `if`, are reported whenever they change.
 */
import type { Schema } from '@cfworker/json-schema'
import { maxOf, minOf, pushAll } from '../../base/arrays.ts'
import { Comparison } from '../core/comparison.ts'
import { isList, isObject, stringifyJson } from '../core/exact-json.ts'
import type { Finding } from '../core/format.ts'
import { quote } from '../core/schema-fault.ts'
import type { CompatibilityPolicy } from '../core/schema-types.ts'
import { exactSubschemas, exactValidator, type Validate } from './exact-validation.ts'
import { compareBounds, typesOf, valuesOf, valueText } from './json-keywords.ts'
import {
  checkMatchCost,
  checkOwnPatterns,
  childrenOf,
  findViolation,
  IN_PLACE,
  LISTS,
  MAPS,
  SINGLE,
  targetOf,
  toDoubles,
  TYPES,
  type JsonNode,
  type JsonSchema,
} from './json-schema.ts'

/** Groups of keywords that must be identical in the reader and the writer, with the type that each group applies to. */
const UNCHANGED: readonly (readonly [type: string | null, keywords: readonly string[]])[] = [
  [null, ['if', 'then', 'else']],
  ['array', ['contains', 'minContains', 'maxContains']],
  ['object', ['dependencies']],
  ['object', ['dependentRequired']],
  ['object', ['dependentSchemas']],
]
const ANNOTATIONS =
  /^(title|description|default|examples|deprecated|definitions|id|\$(id|schema|comment|defs|anchor|ref))$/
/**
 * For each JSON type, a placeholder schema that restricts the writer's schema to that type, so that the types can be checked one
 * at a time.
 */
const ONLY = new Map(TYPES.map((type): [string, Schema] => [type, { only: type }]))

export function compareJsonSchemas(
  reader: JsonSchema,
  writer: JsonSchema,
  policy: CompatibilityPolicy,
): Finding[] {
  return new Inclusion(reader, writer, policy).of(reader.root, [writer.root], '#')
}

class Inclusion {
  readonly #documents: readonly JsonSchema[]
  readonly #validators: ReadonlyMap<JsonSchema, Validate>
  readonly #exactCopies: ReadonlyMap<Schema, Schema>
  readonly #isLenient: boolean
  readonly #comparison = new Comparison()
  /** For each `anyOf` or `oneOf` of the writer, one marker schema per branch, which selects that branch. */
  readonly #choices = new Map<readonly JsonNode[], readonly Schema[]>()
  /**
   * For each placeholder schema that selects one branch of an `anyOf` or `oneOf` (see `#choices`): all the branches, and those
   * that the selection excludes.
   */
  readonly #chosen = new Map<
    Schema,
    { readonly among: readonly JsonNode[]; readonly excluded: readonly JsonNode[] }
  >()

  constructor(reader: JsonSchema, writer: JsonSchema, policy: CompatibilityPolicy) {
    this.#documents = [reader, writer]
    this.#validators = new Map(this.#documents.map((one) => [one, exactValidator(one)]))
    this.#exactCopies = new Map(this.#documents.flatMap(exactSubschemas))
    this.#isLenient = policy === 'LENIENT'
  }

  /** Returns the reasons why `reader` may reject a value that every schema in `given` accepts. */
  of(reader: JsonNode, given: readonly JsonNode[], place: string): Finding[] {
    const writer = this.#expand(given)
    if (reader === true || writer === null || writer.some((one) => this.#isSame(reader, one))) return []
    return this.#comparison.once([reader, ...writer], place, () => {
      const types = this.#typesOf(writer)
      if (types.length === 0) return []
      const values = valuesOf(writer.map(this.#exact))
      if (values !== undefined) return this.#values(reader, writer, values, place)
      const choices = this.#openChoices(writer)
      if (choices !== null) return choices.flatMap((choice) => this.of(reader, [...writer, choice], place))
      if (reader === false)
        return [{ place, rule: 'NOT_ALLOWED', detail: 'the writer allows it, and the reader does not' }]
      if (types.length > 1) {
        const findings = types.flatMap((type) => this.of(reader, [...writer, ONLY.get(type)!], place))
        // Remove duplicates, so that all missing types share one finding.
        return findings.filter(
          (one, index) =>
            index === findings.findIndex((other) => other.place === one.place && other.rule === one.rule),
        )
      }
      return this.#ofType(reader, writer, types[0]!, place)
    })
  }

  #ofType(reader: Schema, writer: readonly Schema[], type: string, place: string): Finding[] {
    const finding = (rule: string, detail: string): Finding[] => [{ place, rule, detail }]
    if (!typesOf([reader]).includes(type))
      return finding('TYPE_NARROWED', `the writer allows the type ${type}, and the reader does not`)
    if (valuesOf([reader]) !== undefined) {
      if (type === 'null' || type === 'boolean')
        return this.#values(reader, writer, type === 'null' ? [null] : [true, false], place)
      return finding('ENUM_NARROWED', 'the reader lists the allowed values, and the writer does not')
    }
    const findings = [
      ...compareBounds(this.#exact(reader), writer.map(this.#exact), type, place),
      ...this.#parts(reader).flatMap((part) => this.of(part, writer, place)),
      ...this.#alternatives(reader, writer, place),
      ...(type === 'object' ? this.#properties(reader, writer, place) : []),
      ...(type === 'array' ? this.#items(reader, writer, place) : []),
    ]
    if (reader.not !== undefined && !this.#isDisjoint(reader.not, writer))
      pushAll(
        findings,
        finding('NOT_TYPE_EXTENDED', 'the reader excludes values with "not" that the writer may allow'),
      )
    const unevaluated =
      type === 'object' ? 'unevaluatedProperties' : type === 'array' ? 'unevaluatedItems' : null
    const isContextual = reader.$recursiveRef !== undefined || reader['$dynamicRef'] !== undefined
    if (isContextual || (unevaluated !== null && reader[unevaluated] !== undefined && !isPlain(reader)))
      pushAll(
        findings,
        finding(
          'SCHEMA_CHANGED',
          'a schema with dynamic references, or with "unevaluated" keywords and subschemas, must stay the same',
        ),
      )
    for (const [appliesTo, keywords] of UNCHANGED) {
      if ((appliesTo ?? type) !== type || reader[keywords[0]!] === undefined) continue
      if (!writer.some((one) => keywords.every((keyword) => this.#hasSame(reader, one, keyword))))
        pushAll(
          findings,
          finding(
            'KEYWORD_CHANGED',
            `the reader's ${keywords.map(quote).join(', ')} must be the same as the writer's`,
          ),
        )
    }
    return findings
  }

  #values(reader: JsonNode, writer: readonly Schema[], values: readonly unknown[], place: string): Finding[] {
    const listed = new Set(typeof reader === 'object' ? this.#exact(reader).enum : [])
    // For values that are known to be in the reader's `enum`, validate against a copy of the reader without `enum`. Validating
    // each value against a long list would take quadratic time.
    const unlisted =
      typeof reader === 'object' && reader.enum !== undefined
        ? { ...reader, enum: undefined, __absolute_ref__: reader.__absolute_ref__ }
        : reader
    const owner = this.#ownerOf(reader)
    const isOnlyList = Object.keys(reader).every(
      (key) => key === 'enum' || key === 'type' || (key !== '$ref' && ANNOTATIONS.test(key)),
    )
    for (const value of values) {
      this.#comparison.step(place)
      checkMatchCost(owner, reader, value)
      const quick = listed.has(value) ? (unlisted as JsonNode) : reader
      const violation =
        isOnlyList && listed.has(value)
          ? findViolation(owner, quick, toDoubles(value))
          : this.#validators.get(owner)!(value, reader, quick)
      if (violation !== null && writer.every((one) => this.#accepts(one, value)))
        return [
          {
            place,
            rule: 'ENUM_NARROWED',
            detail: `the writer allows ${valueText(value)}, and the reader does not`,
          },
        ]
    }
    return []
  }

  #alternatives(reader: Schema, writer: readonly Schema[], place: string): Finding[] {
    return (['anyOf', 'oneOf'] as const).flatMap((keyword): Finding[] => {
      const branches = reader[keyword]
      if (branches === undefined || writer.some((one) => this.#hasSame(reader, one, keyword))) return []
      const index = branches.findIndex((branch) => this.of(branch, writer, place).length === 0)
      if (index < 0) {
        const [closest, ...others] = branches.filter((branch) => !this.#isDisjoint(branch, writer))
        if (closest !== undefined && others.length === 0) return this.of(closest, writer, place)
        return [
          {
            place,
            rule: 'SUM_TYPE_NARROWED',
            detail: `no branch of the reader's ${keyword} accepts all values of the writer`,
          },
        ]
      }
      if (keyword === 'anyOf' || this.#isLenient) return []
      const overlap = branches.findIndex(
        (branch, other) => other !== index && !this.#isDisjoint(branch, writer),
      )
      if (overlap < 0) return []
      const detail = `a value of the writer may match branches ${index} and ${overlap} of the reader's oneOf; use anyOf, or a required property with a const`
      return [{ place, rule: 'ONE_OF_AMBIGUOUS', detail }]
    })
  }

  #properties(reader: Schema, writer: readonly Schema[], outer: string): Finding[] {
    const findings: Finding[] = []
    const required = new Set(writer.flatMap((one) => one.required ?? []))
    for (const name of reader.required ?? [])
      if (!required.has(name))
        findings.push({
          place: `${outer}/${name}`,
          rule: 'REQUIRED_PROPERTY_ADDED',
          detail: 'the reader requires this property, and the writer does not',
        })

    const declared = new Set(writer.flatMap(({ properties = {} }) => Object.keys(properties)))
    for (const name of new Set([...Object.keys(reader.properties ?? {}), ...declared])) {
      const place = `${outer}/${name}`
      const written = writer.flatMap((one) => this.#ofProperty(one, name))
      const isOpen = !declared.has(name) && written.every((node) => node === true)
      if (isOpen && this.#isLenient && !required.has(name)) continue
      const found = this.#ofProperty(reader, name).flatMap((node) => this.of(node, written, place))
      if (found.length > 0 && isOpen) {
        const detail =
          'the writer allows any value for this undeclared property; set "additionalProperties": false from the first version on, or use the compatibility policy LENIENT'
        findings.push({ place, rule: 'PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL', detail })
      } else if (found.length > 0 && reader.properties?.[name] === undefined && restOf(reader) === false)
        findings.push({
          place,
          rule: 'PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL',
          detail: 'the writer has this property, and the reader allows no undeclared ones',
        })
      else pushAll(findings, found)
    }

    // Compare the properties that neither side declares by name.
    const patterns = reader.patternProperties ?? {}
    const others: [string | null, JsonNode][] = [...Object.entries(patterns), [null, restOf(reader)]]
    for (const [pattern, node] of others) {
      const place = `${outer}/${pattern ?? '*'}`
      const covers = (one: Schema): boolean => {
        const own = one.patternProperties ?? {}
        const same = pattern !== null && Object.hasOwn(own, pattern) ? own[pattern] : undefined
        const rest = this.#isLenient && restOf(one) === true && one.type !== undefined ? false : restOf(one)
        const candidates = Object.entries(own).flatMap(([key, child]) =>
          pattern === null && Object.hasOwn(patterns, key) ? [] : [child],
        )
        return (same === undefined ? [rest, ...candidates] : [same]).every(
          (child) => this.of(node, [child], place).length === 0,
        )
      }
      if (!writer.some(covers))
        findings.push({
          place,
          rule: 'ADDITIONAL_PROPERTIES_NARROWED',
          detail: 'the writer allows undeclared properties that the reader does not',
        })
    }
    if (reader.propertyNames !== undefined)
      pushAll(
        findings,
        this.of(
          reader.propertyNames,
          [ONLY.get('string')!, ...writer.map((one) => one.propertyNames ?? true)],
          `${outer}/propertyNames`,
        ),
      )
    return findings
  }

  #items(reader: Schema, writer: readonly Schema[], place: string): Finding[] {
    const prefixCount = maxOf([reader, ...writer].map(({ prefixItems = [] }) => prefixItems.length))
    const count = Math.min(prefixCount + 1, minOf(writer.map(({ maxItems = Infinity }) => maxItems)))
    return Array.from({ length: count }, (_, index) =>
      this.of(
        schemaOfItem(reader, index),
        writer.map((one) => schemaOfItem(one, index)),
        `${place}/${index < prefixCount ? index : '*'}`,
      ),
    ).flat()
  }

  /** True only if no value matches both. */
  #isDisjoint(node: JsonNode, given: readonly JsonNode[]): boolean {
    const [own, writer] = [this.#expand([node]), this.#expand(given)]
    if (own === null || writer === null || this.#isEmpty([...own, ...writer], 0)) return true
    const excluded = writer.flatMap((one) => [
      ...(one.not === undefined ? [] : [one.not]),
      ...(this.#chosen.get(one)?.excluded ?? []),
    ])
    return excluded.some((other) => this.of(other, [node], '').length === 0)
  }

  /** Whether no value can match all of `given`. It looks for conflicting types or constants, including those of required properties. */
  #isEmpty(given: readonly JsonNode[], depth: number): boolean {
    this.#comparison.step('')
    const schemas = this.#expand(given)
    if (schemas === null) return true
    const types = this.#typesOf(schemas)
    if (types.length === 0) return true
    const values = valuesOf(schemas.map(this.#exact))
    if (values !== undefined)
      return !values.some((value) => schemas.every((one) => this.#accepts(one, value)))
    if (depth > 1 || types.join() !== 'object') return false
    const required = new Set(schemas.flatMap((one) => one.required ?? []))
    return [...required].some((name) =>
      this.#isEmpty(
        schemas.flatMap((one) => this.#ofProperty(one, name)),
        depth + 1,
      ),
    )
  }

  /** Whether two schemas are identical apart from annotations. */
  #isSame(a: JsonNode | undefined, b: JsonNode | undefined): boolean {
    if (typeof a !== 'object' || typeof b !== 'object') return a === b
    const differences = this.#comparison.once(['same', a, b], '', () => {
      const keywords = Object.keys({ ...a, ...b }).filter((keyword) => !ANNOTATIONS.test(keyword))
      const isSame =
        keywords.every((keyword) => this.#hasSame(a, b, keyword)) &&
        this.#isSame(this.#targetOf(a), this.#targetOf(b))
      return isSame ? [] : [{ place: '', rule: '', detail: '' }]
    })
    return differences.length === 0
  }

  #hasSame(a: Schema, b: Schema, keyword: string): boolean {
    const text = (value: unknown): string =>
      value === undefined ? '' : stringifyJson(value, { sortsKeys: true })
    if (![...SINGLE, ...LISTS, ...MAPS].includes(keyword))
      return text(this.#exact(a)[keyword]) === text(this.#exact(b)[keyword])
    const names = (value: unknown): string =>
      keyword === 'dependencies' && isObject(value)
        ? text(Object.entries(value).filter(([, item]) => isList(item)))
        : ''
    const [left, right] = [childrenOf(a, [keyword]), new Map(childrenOf(b, [keyword]))]
    return (
      left.length === right.size &&
      left.every(([path, node]) => this.#isSame(node, right.get(path))) &&
      names(a[keyword]) === names(b[keyword])
    )
  }

  /** Returns the schemas plus every schema that their `$ref` and `allOf` add. Null if no value can match. */
  #expand(given: readonly JsonNode[]): Schema[] | null {
    const nodes = new Set(given)
    for (const node of nodes)
      if (typeof node === 'object') for (const part of this.#parts(node)) nodes.add(part)
    return nodes.has(false) ? null : [...nodes].filter((node) => typeof node === 'object')
  }

  /** The branches of the first `anyOf` or `oneOf` for which no branch has been chosen. */
  #openChoices(writer: readonly Schema[]): readonly Schema[] | null {
    for (const schema of writer)
      for (const among of [schema.anyOf, schema.oneOf]) {
        if (among === undefined || writer.some((one) => this.#chosen.get(one)?.among === among)) continue
        const choices =
          this.#choices.get(among) ??
          among.map((branch, index) => {
            const choice: Schema = { allOf: [branch] }
            this.#chosen.set(choice, {
              among,
              excluded: among === schema.oneOf ? among.toSpliced(index, 1) : [],
            })
            return choice
          })
        this.#choices.set(among, choices)
        return choices
      }
    return null
  }

  #typesOf(schemas: readonly Schema[]): string[] {
    return typesOf(schemas).filter((type) =>
      schemas.every((one) => one === ONLY.get(type) || ONLY.get(String(one['only'])) !== one),
    )
  }

  #parts(schema: Schema): JsonNode[] {
    const target = this.#targetOf(schema)
    return [...(target === undefined ? [] : [target]), ...(schema.allOf ?? [])]
  }

  /**
   * Whether a schema accepts a value. A marker schema from `#choices`, which only selects a branch of `anyOf` or `oneOf`, always
   * does: the selected branch is tested separately.
   */
  #accepts(schema: Schema, value: unknown): boolean {
    if (this.#chosen.has(schema)) return true
    checkMatchCost(this.#ownerOf(schema), schema, value)
    return this.#validators.get(this.#ownerOf(schema))!(value, schema) === null
  }

  /** Returns a copy of the schema with exact numbers. Use it only to read numbers, because the copy belongs to no document. */
  readonly #exact = (schema: Schema): Schema => this.#exactCopies.get(schema) ?? schema

  #ofProperty(schema: Schema, name: string): JsonNode[] {
    if (schema.patternProperties !== undefined) checkOwnPatterns(this.#ownerOf(schema), schema, name.length)
    return schemasOfProperty(schema, name)
  }

  #targetOf(schema: Schema): JsonNode | undefined {
    return targetOf(this.#ownerOf(schema), schema)
  }

  #ownerOf(node: JsonNode): JsonSchema {
    return (
      this.#documents.find(({ places }) => typeof node === 'object' && places.has(node)) ??
      this.#documents[0]!
    )
  }
}

/**
 * Whether the schema has no subschemas that apply to the value itself. `unevaluatedProperties` then equals
 * `additionalProperties`, and likewise for items.
 */
function isPlain(schema: Schema): boolean {
  return [...IN_PLACE, '$ref', 'contains'].every((keyword) => schema[keyword] === undefined)
}

function restOf(schema: Schema): JsonNode {
  return schema.additionalProperties ?? (isPlain(schema) ? schema.unevaluatedProperties : undefined) ?? true
}

function schemasOfProperty(schema: Schema, name: string): JsonNode[] {
  const declared = schema.properties?.[name]
  const nodes = Object.entries(schema.patternProperties ?? {}).flatMap(([pattern, node]) =>
    new RegExp(pattern, 'u').test(name) ? [node] : [],
  )
  if (declared !== undefined) nodes.push(declared)
  return nodes.length > 0 ? nodes : [restOf(schema)]
}

function schemaOfItem(schema: Schema, index: number): JsonNode {
  const rest = schema.items as JsonNode | undefined
  return (
    schema.prefixItems?.[index] ?? rest ?? (isPlain(schema) ? schema.unevaluatedItems : undefined) ?? true
  )
}
