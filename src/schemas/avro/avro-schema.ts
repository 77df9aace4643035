/**
 * Resolves the names of an Avro schema into a graph of types (Avro specification 1.12, "Schema Declaration"). Unlike `avsc`,
 * it runs in a browser and compiles nothing. The registry leaves the remaining rules of validity to `avsc` (avro-check.ts).
 */
import { isList, isObject, parseJson, stringifyJson, type JsonObject } from '../core/exact-json.ts'
import { SCHEMA_DEPTH_MAX } from '../core/limits.ts'
import { inImport, quote, SchemaFault } from '../core/schema-fault.ts'
import type { SchemaSource } from '../core/schema-types.ts'

const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const
const NAMED_KINDS: readonly unknown[] = ['record', 'error', 'enum', 'fixed']
const NAME = /^[A-Za-z_]\w*$/

interface Declared {
  /** The JSON object that declares the type or field. Empty for a bare name or a union. */
  readonly json: JsonObject
}

interface Named extends Declared {
  /** The full name, including the namespace. The aliases are full names too. */
  readonly name: string
  readonly aliases: readonly string[]
}

export interface AvroField extends Declared {
  readonly name: string
  readonly aliases: readonly string[]
  readonly type: AvroType
}

export type AvroRecord = Named & { readonly kind: 'record'; readonly fields: readonly AvroField[] }
export type AvroEnum = Named & { readonly kind: 'enum'; readonly symbols: readonly string[] }
export type AvroNamed = AvroRecord | AvroEnum | (Named & { readonly kind: 'fixed'; readonly size: number })
export type AvroUnion = Declared & { readonly kind: 'union'; readonly branches: readonly AvroType[] }
export type AvroType =
  | AvroNamed
  | AvroUnion
  | (Declared & { readonly kind: (typeof PRIMITIVES)[number] })
  | (Declared & { readonly kind: 'array' | 'map'; readonly items: AvroType })

export interface AvroSchema {
  readonly root: AvroType
  /** The named types that are declared in referenced schemas. */
  readonly imported: ReadonlySet<AvroNamed>
  /** The named types that this schema declares itself. */
  readonly declared: readonly AvroNamed[]
  /** Whether the schema uses a type before declaring it. */
  readonly hasForwardReference: boolean
}

interface Names {
  readonly types: Map<string, AvroNamed>
  /** The first declaration of each type in the text that is being parsed, with the namespace around it. */
  readonly ahead: Map<string, { readonly json: JsonObject; readonly outer: string }>
  /** Further declarations of a type, which must equal the first. */
  readonly repeats: AvroNamed[]
  hasForwardReference: boolean
}

export function parseAvro({ text, imports }: SchemaSource): AvroSchema {
  const types = new Map<string, AvroNamed>()
  const parse = (source: string): Names & { readonly root: AvroType } => {
    const json = parseJson(source, SCHEMA_DEPTH_MAX, { numbers: 'exact', allowsComments: true })
    const names: Names = { types, ahead: new Map(), repeats: [], hasForwardReference: false }
    findDeclarations(json, '', names.ahead)
    const root = parseType(json, '', '', names)
    const other = names.repeats.find((one) => signatureOf(one) !== signatureOf(types.get(one.name)!))
    if (other !== undefined)
      throw new SchemaFault('', `the type ${quote(other.name)} is defined twice, in different ways`)
    return { ...names, root }
  }
  // Parse each distinct text once, because one schema may be referenced under the names of several of its types.
  for (const [source, name] of new Map(imports.map((one) => [one.text, one.name])))
    inImport(name, () => parse(source))
  const imported = new Set(types.values())
  const { root, hasForwardReference } = parse(text)
  return {
    root,
    imported,
    declared: [...types.values()].slice(imported.size),
    hasForwardReference,
  }
}

/** The name by which a union tells its branches apart. */
export function typeName(type: AvroType): string {
  return 'name' in type ? type.name : type.kind
}

export function splitName(fullName: string): { readonly namespace: string; readonly name: string } {
  const dot = fullName.lastIndexOf('.')
  return { namespace: fullName.slice(0, Math.max(0, dot)), name: fullName.slice(dot + 1) }
}

function parseType(json: unknown, namespace: string, place: string, names: Names): AvroType {
  const child = (inner: unknown): AvroType => parseType(inner, namespace, place, names)
  if (isList(json)) return { kind: 'union', branches: json.map(child), json: {} }
  const declaration = isObject(json) ? json : {}
  const type = isObject(json) ? json['type'] : json
  if (typeof type !== 'string')
    throw new SchemaFault(place, `expected the name of a type, found ${quote(type)}`)
  const primitive = PRIMITIVES.find((kind) => kind === type)
  if (primitive !== undefined) return { kind: primitive, json: declaration }
  if (isObject(json)) {
    if (type === 'array' || type === 'map') {
      const key = type === 'array' ? 'items' : 'values'
      if (json[key] === undefined) throw new SchemaFault(place, `the ${type} has no "${key}"`)
      return { kind: type, items: child(json[key]), json }
    }
    if (NAMED_KINDS.includes(type)) return parseNamed(json, namespace, place, names)
  }
  const named = names.types.get(qualify(type, namespace)) ?? names.types.get(type)
  if (named !== undefined) return named
  const later = names.ahead.get(qualify(type, namespace)) ?? names.ahead.get(type)
  names.hasForwardReference = true
  if (later !== undefined) return parseNamed(later.json, later.outer, place, names)
  throw new SchemaFault(place, `the type ${quote(type)} is not defined; declare it, or add a reference to it`)
}

function parseNamed(json: JsonObject, outer: string, place: string, names: Names): AvroNamed {
  const { type, name: given, namespace: own = outer, fields, symbols, size } = json
  if (typeof given !== 'string') throw new SchemaFault(place, `the ${String(type)} has no "name"`)
  if (own !== null && typeof own !== 'string') throw new SchemaFault(given, '"namespace" must be a string')
  const name = qualify(given, own ?? '')
  const { namespace } = splitName(name)
  const first = names.types.get(name)
  if (first?.json === json) return first
  if (PRIMITIVES.some((kind) => kind === name))
    throw new SchemaFault(place, `${quote(name)} is a primitive type`)
  const aliases = strings(json['aliases'] ?? [], name, 'aliases').map((alias) => qualify(alias, namespace))
  const declare = (declared: AvroNamed): AvroNamed => {
    if (first === undefined) names.types.set(name, declared)
    else names.repeats.push(declared)
    return first ?? declared
  }
  if (type === 'enum')
    return declare({ kind: 'enum', name, aliases, json, symbols: strings(symbols, name, 'symbols') })
  if (type === 'fixed') {
    if (typeof size !== 'number') throw new SchemaFault(name, `"size" must be a number, found ${quote(size)}`)
    return declare({ kind: 'fixed', name, aliases, json, size })
  }
  if (!isList(fields)) throw new SchemaFault(name, '"fields" must be an array')
  const parsed: AvroField[] = []
  const record = declare({ kind: 'record', name, aliases, json, fields: parsed })
  for (const [index, field] of fields.entries()) {
    if (!isObject(field) || typeof field['name'] !== 'string')
      throw new SchemaFault(name, `field ${index} has no "name"`)
    const fieldPlace = `${name}.${field['name']}`
    parsed.push({
      name: field['name'],
      aliases: strings(field['aliases'] ?? [], fieldPlace, 'aliases'),
      type: parseType(field['type'], namespace, fieldPlace, names),
      json: field,
    })
  }
  return record
}

function findDeclarations(json: unknown, outer: string, found: Names['ahead']): void {
  if (isList(json)) for (const branch of json) findDeclarations(branch, outer, found)
  if (!isObject(json)) return
  const { type, name: given, namespace = outer, fields } = json
  if (type === 'array' || type === 'map')
    findDeclarations(json[type === 'map' ? 'values' : 'items'], outer, found)
  if (!NAMED_KINDS.includes(type) || typeof given !== 'string') return
  const name = qualify(given, typeof namespace === 'string' ? namespace : '')
  if (!found.has(name)) found.set(name, { json, outer })
  for (const field of isList(fields) ? fields : [])
    if (isObject(field)) findDeclarations(field['type'], splitName(name).namespace, found)
}

/**
 * Returns a signature that is equal for declarations that differ only in documentation and aliases. Nested named types are
 * represented by their names.
 */
function signatureOf(declaration: AvroNamed): string {
  const attributes = (json: JsonObject): unknown =>
    Object.fromEntries(
      Object.entries(json).filter(
        ([key]) => !/^(type|name|namespace|doc|aliases|fields|items|values)$/.test(key),
      ),
    )
  const use = (type: AvroType): unknown => {
    if (type.kind === 'union') return type.branches.map(use)
    return 'name' in type ? type.name : [type.kind, attributes(type.json), 'items' in type && use(type.items)]
  }
  const fields = declaration.kind === 'record' ? declaration.fields : []
  return stringifyJson(
    [
      declaration.kind,
      attributes(declaration.json),
      fields.map(({ name, type, json }) => [name, use(type), attributes(json)]),
    ],
    { sortsKeys: true },
  )
}

export function checkName(name: string, place: string): void {
  if (!NAME.test(name))
    throw new SchemaFault(
      place,
      `the name ${quote(name)} must consist of letters, digits and _, and not start with a digit`,
    )
}

function qualify(name: string, namespace: string): string {
  if (name.startsWith('.')) return name.slice(1)
  return name.includes('.') || namespace === '' ? name : `${namespace}.${name}`
}

function strings(value: unknown, place: string, key: string): readonly string[] {
  if (isList(value) && value.every((item) => typeof item === 'string')) return value
  throw new SchemaFault(place, `"${key}" must be an array of strings`)
}
