/**
 * Decides whether a new Avro schema is valid, with `avsc`.
 *
 * Invariant: `avsc` compiles the names that it is given into functions, so it only gets names that are generated here. Defaults
 * are checked by our codec, because `avsc` refuses large longs and union defaults of a later branch, which are valid.
 */
import avsc, { type Schema } from 'avsc'
import { stringifyJson } from '../core/exact-json.ts'
import { SchemaFault, within } from '../core/schema-fault.ts'
import {
  checkName,
  splitName,
  typeName,
  type AvroField,
  type AvroNamed,
  type AvroRecord,
  type AvroSchema,
  type AvroType,
} from './avro-schema.ts'
import { encodeDefault } from './avro-encoder.ts'

export function checkAvro({ root, declared }: AvroSchema, previous: AvroSchema | null): void {
  const originals: string[] = []
  const standIns = new Map<string, string>()
  const standIn = (name: string): string => {
    if (!standIns.has(name)) standIns.set(name, `N${originals.push(name) - 1}_`)
    return standIns.get(name)!
  }
  /** Parse one declaration at a time, so that an error has a location. Named types that the declaration uses are replaced by empty types. */
  const parse = (place: string, skeleton: unknown): void => {
    try {
      avsc.Type.forSchema(skeleton as Schema, { wrapUnions: true })
    } catch (error) {
      const message = (error as Error).message.replace(
        /N(\d+)_/g,
        (_, index: string) => originals[Number(index)] ?? '',
      )
      throw new SchemaFault(place, message.slice(0, 200))
    }
  }
  const checkType = (type: AvroType, place: string): void => {
    if ('items' in type) checkType(type.items, place)
    if (type.kind !== 'union') return
    const seen = new Set<AvroType>()
    const branches = type.branches.map((branch) => {
      if (branch.kind === 'union') return ['null']
      if (!('name' in branch)) return { type: branch.kind, items: 'null', values: 'null' }
      if (seen.has(branch)) return standIn(branch.name)
      seen.add(branch)
      return { type: 'fixed', name: standIn(branch.name), size: 1 }
    })
    parse(place, branches)
    for (const branch of type.branches) checkType(branch, place)
  }

  checkType(root, '')
  for (const type of declared) {
    checkName(splitName(type.name).name, type.name)
    parse(type.name, skeletonOf(type, standIn))
    if (type.kind === 'enum') for (const symbol of type.symbols) checkName(symbol, type.name)
    if (type.kind !== 'record') continue
    for (const field of type.fields) {
      const place = `${type.name}.${field.name}`
      checkName(field.name, type.name)
      checkType(field.type, place)
    }
  }
  const finite = new Set<AvroRecord>()
  for (const type of declared) if (type.kind === 'record') checkFinite(type, new Set(), finite)
  // Accept invalid defaults that the previous version already had. Old versions of Java's Avro accepted any default, such as null
  // for a string.
  const inherited = new Set(invalidDefaults(previous?.declared ?? []).map(({ key }) => key))
  const invalid = invalidDefaults(declared, inherited, 1)[0]
  if (invalid !== undefined) throw invalid.fault
}

/** Finds the fields with invalid defaults. Each result's `key` identifies the field and its default across schema versions. */
function invalidDefaults(
  declared: readonly AvroNamed[],
  exempt: ReadonlySet<string> = new Set(),
  countMax = Infinity,
): { readonly key: string; readonly fault: SchemaFault }[] {
  const keyOf = (record: AvroNamed, { name, type, json }: AvroField): string =>
    stringifyJson([record.name, name, typeName(type), json['default']], { sortsKeys: true })
  const found: { key: string; fault: SchemaFault }[] = []
  for (const type of declared)
    for (const field of type.kind === 'record' ? type.fields : []) {
      try {
        if (field.json['default'] !== undefined) encodeDefault(field)
      } catch (error) {
        const fault = within(`${type.name}.${field.name}.default`, error)
        if (!(fault instanceof SchemaFault)) throw error
        const key = keyOf(type, field)
        if (!exempt.has(key) && found.push({ key, fault }) === countMax) return found
      }
    }
  return found
}

function skeletonOf(type: AvroNamed, standIn: (name: string) => string): unknown {
  const name = standIn(type.name)
  const hidden = (value: unknown): unknown =>
    value === undefined ? undefined : standIn(typeof value === 'string' ? value : '?')
  if (type.kind === 'fixed') return { type: 'fixed', name, size: type.size }
  if (type.kind === 'enum')
    return { type: 'enum', name, symbols: type.symbols.map(standIn), default: hidden(type.json['default']) }
  const seen = new Set<string>()
  const fields = type.fields.map((field) => {
    // Detect duplicates here, because the error message of `avsc` would list all fields.
    if (seen.has(field.name))
      throw new SchemaFault(`${type.name}.${field.name}`, 'the field is defined twice')
    seen.add(field.name)
    const { order } = field.json
    const isKnown = order === 'ascending' || order === 'descending' || order === 'ignore'
    return { name: standIn(field.name), type: 'null', order: isKnown ? order : hidden(order) }
  })
  return { type: 'record', name, fields }
}

/** Rejects a record that contains itself without a union, array or map in between, because no finite value matches such a type. */
function checkFinite(record: AvroRecord, open: Set<AvroRecord>, finite: Set<AvroRecord>): void {
  if (finite.has(record)) return
  open.add(record)
  for (const { name, type } of record.fields) {
    if (type.kind !== 'record') continue
    if (open.has(type))
      throw new SchemaFault(
        `${record.name}.${name}`,
        `${type.name} contains itself; make the field a union with "null"`,
      )
    checkFinite(type, open, finite)
  }
  open.delete(record)
  finite.add(record)
}
