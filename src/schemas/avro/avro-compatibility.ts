/** The rules of schema resolution (Avro specification 1.12), with the verdicts and rule names of Java's `SchemaCompatibility`. */
import { Comparison } from '../core/comparison.ts'
import type { Finding } from '../core/format.ts'
import {
  splitName,
  typeName,
  type AvroField,
  type AvroNamed,
  type AvroRecord,
  type AvroType,
} from './avro-schema.ts'

/** For each reader type, the other writer types that it can read. */
const PROMOTIONS: Partial<Record<AvroType['kind'], readonly AvroType['kind'][]>> = {
  long: ['int'],
  float: ['int', 'long'],
  double: ['int', 'long', 'float'],
  bytes: ['string'],
  string: ['bytes'],
}

export function isPromotable(reader: AvroType, writer: AvroType): boolean {
  return PROMOTIONS[reader.kind]?.includes(writer.kind) === true
}

/** Compares names without their namespaces. Aliases are compared with the writer's full name. */
export function namesMatch(reader: AvroNamed, writer: AvroNamed): boolean {
  return splitName(reader.name).name === splitName(writer.name).name || reader.aliases.includes(writer.name)
}

/** For each field of the reader, the fields of the writer that its name or aliases match. */
export function matchFields(reader: AvroRecord, writer: AvroRecord): Map<AvroField, AvroField[]> {
  const written = new Map(writer.fields.map((field) => [field.name, field]))
  return new Map(
    reader.fields.map((field) => [
      field,
      [...new Set([field.name, ...field.aliases])].flatMap((name) => written.get(name) ?? []),
    ]),
  )
}

export function compareAvro(readerRoot: AvroType, writerRoot: AvroType): Finding[] {
  const comparison = new Comparison()

  function compare(reader: AvroType, writer: AvroType, place: string): Finding[] {
    const finding = (rule: string, detail: string): Finding[] => [{ place, rule, detail }]
    if (writer.kind === 'union') return writer.branches.flatMap((branch) => compare(reader, branch, place))
    if (reader.kind === 'union') {
      const namesake = reader.branches.find((branch) => typeName(branch) === typeName(writer))
      const findings = namesake === undefined ? null : compare(namesake, writer, place)
      if (
        findings?.length === 0 ||
        reader.branches.some((branch) => branch !== namesake && compare(branch, writer, place).length === 0)
      )
        return []
      return (
        findings ??
        finding('MISSING_UNION_BRANCH', `the reader's union has no branch for ${typeName(writer)}`)
      )
    }
    if (reader.kind !== writer.kind)
      return isPromotable(reader, writer)
        ? []
        : finding(
            'TYPE_MISMATCH',
            `the reader's ${typeName(reader)} cannot read the writer's ${typeName(writer)}`,
          )
    if ('items' in reader && 'items' in writer) return compare(reader.items, writer.items, `${place}[]`)
    if (!('name' in reader && 'name' in writer)) return []
    if (!namesMatch(reader, writer))
      return finding(
        'NAME_MISMATCH',
        `the reader's ${reader.name} has no alias for the writer's ${writer.name}`,
      )
    if (reader.kind === 'fixed' && writer.kind === 'fixed' && reader.size !== writer.size)
      return finding(
        'FIXED_SIZE_MISMATCH',
        `the reader expects ${reader.size} bytes, and the writer has ${writer.size}`,
      )
    return comparison.once([reader, writer], place, () => {
      if (reader.kind === 'record' && writer.kind === 'record') return compareFields(reader, writer, place)
      if (reader.kind !== 'enum' || writer.kind !== 'enum' || reader.json['default'] !== undefined) return []
      const known = new Set(reader.symbols)
      const missing = writer.symbols.filter((symbol) => !known.has(symbol))
      if (missing.length === 0) return []
      return finding(
        'MISSING_ENUM_SYMBOLS',
        `the reader's ${reader.name} has no default and lacks ${missing.join(', ')}`,
      )
    })
  }

  function compareFields(reader: AvroRecord, writer: AvroRecord, outer: string): Finding[] {
    return [...matchFields(reader, writer)].flatMap(([field, matches]): Finding[] => {
      const place = `${outer}.${field.name}`
      comparison.step(place)
      if (matches.length > 1)
        return [
          {
            place,
            rule: 'AMBIGUOUS_ALIAS',
            detail: "its name and aliases match several of the writer's fields",
          },
        ]
      if (matches.length === 1) return compare(field.type, matches[0]!.type, place)
      if (field.json['default'] !== undefined) return []
      const detail = "the writer lacks this field, and the reader's has no default"
      return [{ place, rule: 'READER_FIELD_MISSING_DEFAULT_VALUE', detail }]
    })
  }

  return compare(readerRoot, writerRoot, splitName(typeName(readerRoot)).name)
}
