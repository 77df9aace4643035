/**
 * Prints a linked descriptor as `.proto` text, with absolute type names.
 *
 * Invariant: messages keep their indexes, because records identify their message by index. The entry types of maps count as
 * nested messages.
 */
import { latin1Of } from '../../base/arrays.ts'
import { isBytes } from '../../bytes/is-bytes.ts'
import { isList, isObject } from '../core/exact-json.ts'
import { fromLatin1, shortestFloat } from '../core/values.ts'
import {
  candidates,
  FIELD_NUMBER_MAX,
  jsonName,
  type EnumDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  type MessageDescriptor,
  type Options,
  type Range,
} from './descriptor.ts'
import type { ProtoField, ProtoMessage, ProtoTypes } from './proto-types.ts'

/**
 * @param normalizes - Sorts imports by path and fields by number.
 * @param isFormer - Uses the old rules, from before `millrace.version` 4, which printed the values of options as they were
 * written, not converted to their types.
 */
export function printProto(
  { file, descriptorTypes }: { readonly file: FileDescriptor; readonly descriptorTypes: ProtoTypes },
  normalizes: boolean,
  isFormer = false,
): string {
  const scope = file.package ?? ''

  /** Prints `name = value`, or `name: value` within a message, once for each value. */
  function assignments(values: Options, type: ProtoMessage | undefined, separator: string): string[] {
    const lines = Object.entries(values).map(([key, value]) => {
      const field = type && findOption(type, key, scope)
      const inner = field !== undefined && 'message' in field.type ? field.type.message : undefined
      const isDecodedMap =
        inner?.isMapEntry === true && isObject(value) && Object.keys(value).join() !== 'key,value'
      const items = isDecodedMap
        ? Object.entries(value).map(([name, item]) => ({ key: name, value: item }))
        : isList(value)
          ? value
          : [value]
      // Omit proto3 zero values, because a descriptor does not contain them.
      const isZero = (item: unknown): boolean =>
        item === '' ||
        item === 0 ||
        item === false ||
        (!isFormer &&
          (isBytes(item)
            ? item.length === 0
            : field?.type.kind === 'enum' && field.type.enumeration.numbers.get(item) === 0))
      const given = items
        .map((item) => (isFormer || field === undefined ? item : optionValue(item, field)))
        .filter((item) => field?.hasPresence !== false || field.isRepeated || !isZero(item))
      const name = field?.name ?? key
      const printed = given.flatMap((item) => {
        const isFeatures = name === 'features' || (!isFormer && type?.name === 'google.protobuf.FeatureSet')
        if (isFeatures && isObject(item))
          return assignments(item, inner, separator).map((line) => `${name}.${line}`)
        const text = isObject(item) ? `{ ${assignments(item, inner, ': ').join(' ')} }` : literal(item, field)
        return (separator === ': ' ? name.replace(/^\((.*)\)$/, '[$1]') : name) + separator + text
      })
      return { name, printed }
    })
    return lines.sort((a, b) => (a.name < b.name ? -1 : 1)).flatMap(({ printed }) => printed)
  }
  function options(values: Options | undefined, kind: string): string[] {
    return assignments(values ?? {}, descriptorTypes.messages.get(`google.protobuf.${kind}Options`), ' = ')
  }
  function statements(values: Options | undefined, kind: string): string[] {
    return options(values, kind).map((option) => `option ${option};`)
  }

  function field(one: FieldDescriptor, parent: MessageDescriptor | null): string[] {
    const inline = parent && inlineType(one, parent)
    const { label, number, name, json_name: alias, default_value: given } = one
    const isFloat = !isFormer && one.type === 'TYPE_FLOAT' && Number.isFinite(Number(given))
    const fallback = isFloat ? literal(shortestFloat(Math.fround(Number(given)))) : given
    const isBare = one.oneof_index !== undefined || (label === 'LABEL_OPTIONAL' && file.syntax !== undefined)
    const prefix =
      one.proto3_optional === true
        ? 'optional '
        : isBare
          ? ''
          : `${label.slice('LABEL_'.length).toLowerCase()} `
    const suffix = bracketed([
      ...(fallback === undefined
        ? []
        : [
            `default = ${one.type === 'TYPE_STRING' ? literal(fallback) : one.type === 'TYPE_BYTES' ? `"${fallback}"` : fallback}`,
          ]),
      ...(alias === undefined || alias === jsonName(name) ? [] : [`json_name = ${literal(alias)}`]),
      ...options(one.options, 'Field'),
    ])
    if (inline === null) return [`${prefix}${typeName(one)} ${name} = ${number}${suffix};`]
    if (one.type === 'TYPE_GROUP') return block(`${prefix}group ${inline.name} = ${number}`, body(inline))
    return [`map<${inline.field.map(typeName).join(', ')}> ${name} = ${number}${suffix};`]
  }

  function body(message: MessageDescriptor): string[] {
    const fields = normalizes ? message.field.toSorted((a, b) => a.number - b.number) : message.field
    const inlined = new Set(fields.map((one) => inlineType(one, message)))
    const nested = message.nested_type.toReversed()
    /** Prints the nested messages that precede the next map entry or group, which its field declares inline. */
    const nextMessages = (): string[] => {
      const lines: string[][] = []
      for (let next = nested.pop(); next !== undefined && !inlined.has(next); next = nested.pop())
        lines.push(block(`message ${next.name}`, body(next)))
      return lines.flat()
    }
    const members = new Map<number, FieldDescriptor[]>()
    const oneofOf = (one: FieldDescriptor): number =>
      one.proto3_optional === true ? -1 : (one.oneof_index ?? -1)
    for (const one of fields) {
      if (!members.has(oneofOf(one))) members.set(oneofOf(one), [])
      members.get(oneofOf(one))!.push(one)
    }
    const lines = fields.flatMap((one) => {
      const oneof = message.oneof_decl[oneofOf(one)]
      if (oneof === undefined)
        return [...(inlineType(one, message) === null ? [] : nextMessages()), ...field(one, message)]
      const all = members.get(oneofOf(one))!
      return all[0] === one
        ? block(`oneof ${oneof.name}`, [
            ...statements(oneof.options, 'Oneof'),
            ...all.flatMap((member) => field(member, message)),
          ])
        : []
    })
    while (nested.length > 0) for (const line of nextMessages()) lines.push(line)
    return [
      ...statements(message.options, 'Message'),
      ...reserved(message, 1),
      ...message.extension_range.map((range) => `extensions ${span(range, 1)};`),
      ...lines,
      ...message.enum_type.flatMap(enumeration),
      ...extensions(message.extension),
    ]
  }

  function enumeration(one: EnumDescriptor): string[] {
    return block(`enum ${one.name}`, [
      ...statements(one.options, 'Enum'),
      ...reserved(one, 0),
      ...one.value.map(
        ({ name, number, options: own }) => `${name} = ${number}${bracketed(options(own, 'EnumValue'))};`,
      ),
    ])
  }
  function extensions(fields: readonly FieldDescriptor[]): string[] {
    return fields.flatMap((one) => block(`extend ${one.extendee ?? ''}`, field(one, null)))
  }
  function reserved(one: MessageDescriptor | EnumDescriptor, endShift: number): string[] {
    const ranges = normalizes ? one.reserved_range.toSorted((a, b) => a.start - b.start) : one.reserved_range
    const names = normalizes ? one.reserved_name.toSorted() : one.reserved_name
    return [
      ...ranges.map((range) => span(range, endShift)),
      ...names.map((name) => (file.edition === undefined ? literal(name) : name)),
    ].map((text) => `reserved ${text};`)
  }
  function service({ name, method, options: own }: FileDescriptor['service'][number]): string[] {
    const side = (isStream: boolean | undefined, type: string): string =>
      `(${isStream === true ? 'stream ' : ''}${type})`
    const methods = method.flatMap((one) =>
      block(
        `rpc ${one.name}${side(one.client_streaming, one.input_type)} returns ${side(one.server_streaming, one.output_type)}`,
        statements(one.options, 'Method'),
      ),
    )
    return block(`service ${name}`, [...statements(own, 'Service'), ...methods])
  }

  const imports = file.dependency.map(
    (path, index) => `import ${file.public_dependency.includes(index) ? 'public ' : ''}${literal(path)};`,
  )
  const sections = [
    [
      file.edition === undefined
        ? `syntax = ${literal(file.syntax ?? 'proto2')};`
        : `edition = "${file.edition.replace('EDITION_', '')}";`,
      ...(file.package === undefined ? [] : [`package ${file.package};`]),
    ],
    normalizes ? imports.sort() : imports,
    statements(file.options, 'File'),
    ...file.message_type.map((message) => block(`message ${message.name}`, body(message))),
    ...file.enum_type.map(enumeration),
    extensions(file.extension),
    ...file.service.map(service),
  ]
  return sections.flatMap((lines) => (lines.length === 0 ? [] : `${lines.join('\n')}\n`)).join('\n')
}

/** Converts an option's value from its form in the text to the form that a descriptor holds. */
export function optionValue(value: unknown, { type }: ProtoField): unknown {
  if (type.kind === 'enum') {
    const number = type.enumeration.numbers.get(value) ?? value
    return (typeof number === 'number' ? type.enumeration.symbols.get(number) : undefined) ?? value
  }
  if (type.kind === 'bytes' && typeof value === 'string')
    return /[\u0100-\uffff]/.test(value) ? new TextEncoder().encode(value) : fromLatin1(value)
  const isLong = typeof value === 'string' && /^-?\d{16,20}$/.test(value) && type.kind !== 'string'
  if (type.kind !== 'float' && type.kind !== 'double') return isLong ? BigInt(value) : value
  const number = isLong ? Number(value) : value
  return type.kind === 'float' && typeof number === 'number' ? shortestFloat(Math.fround(number)) : number
}

/** Finds an option's field. The name of a custom option may be relative to the file's package. */
export function findOption(type: ProtoMessage, key: string, scope: string): ProtoField | undefined {
  const custom = /^[([](.*)[)\]]$/.exec(key)?.[1]
  if (custom === undefined) return type.names.get(key)
  return candidates(custom, scope).flatMap((name) => type.names.get(`(${name})`) ?? [])[0]
}

/** A cache of each message's nested types by name. A linear search for each map field would take quadratic time. */
const nestedByName = new WeakMap<MessageDescriptor, ReadonlyMap<string, MessageDescriptor>>()

/** The map entry or group that the field's own declaration defines. */
function inlineType(field: FieldDescriptor, parent: MessageDescriptor): MessageDescriptor | null {
  if (
    field.type !== 'TYPE_GROUP' &&
    (field.label !== 'LABEL_REPEATED' || field.type_name?.endsWith('Entry') !== true)
  )
    return null
  const byName = nestedByName.get(parent) ?? new Map(parent.nested_type.map((one) => [one.name, one]))
  nestedByName.set(parent, byName)
  const own = field.type_name?.split('.').at(-1) ?? ''
  const type = field.type_name?.endsWith(`.${parent.name}.${own}`) === true ? byName.get(own) : undefined
  return type !== undefined && (field.type === 'TYPE_GROUP' || type.options?.['map_entry'] === true)
    ? type
    : null
}

function typeName({ type = '', type_name: name }: FieldDescriptor): string {
  return /^TYPE_(MESSAGE|ENUM|GROUP)$/.test(type) ? name! : type.slice('TYPE_'.length).toLowerCase()
}

function literal(value: unknown, field?: ProtoField): string {
  const escape = (character: string): string => `\\${character.charCodeAt(0).toString(8).padStart(3, '0')}`
  if (isBytes(value)) return `"${latin1Of(value).replace(/[^ !#-[\]-~]/g, escape)}"`
  if (typeof value !== 'string') return String(value).replace('Infinity', 'inf').replace('NaN', 'nan')
  return field?.type.kind === 'enum' && /^\w+$/.test(value)
    ? value
    : `"${value.replace(/[^ !#-[\]-~\xa0-\uffff]/g, escape)}"`
}

function span({ start, end }: Range, endShift: number): string {
  const last = end - endShift
  return last === start
    ? String(start)
    : `${start} to ${endShift === 1 && last >= FIELD_NUMBER_MAX ? 'max' : last}`
}

function bracketed(options: readonly string[]): string {
  return options.length === 0 ? '' : ` [${options.join(', ')}]`
}

function block(head: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [`${head} {}`] : [`${head} {`, ...lines.map((line) => `  ${line}`), '}']
}
