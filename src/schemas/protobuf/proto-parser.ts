/**
 * Parses `.proto` text into a descriptor, with `protobufjs`. The library's own conversion to descriptors loses imports and the
 * order of nested types, so this module converts its reflection objects instead. It never requests a codec, so no code is
 * generated.
 */
import protobuf, { type Enum, type Field, type NamespaceBase, type Service, type Type } from 'protobufjs'
import builtIn from 'protobufjs/ext/descriptor.js'
import { isList, isObject } from '../core/exact-json.ts'
import { quote, SchemaFault, shorten } from '../core/schema-fault.ts'
import {
  jsonName,
  SCALARS,
  type EnumDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  type MessageDescriptor,
  type Options,
  type Range,
} from './descriptor.ts'

/**
 * The facts about a `.proto` text that `protobufjs` does not report. The maps are keyed by the names of declarations, relative to
 * the package.
 */
interface Details {
  syntax: string
  readonly publicImports: Set<string>
  /** The order in which messages, groups and map fields are declared in the text, by name. */
  readonly positions: Map<string, number>
  /** Integer defaults, which may not fit a double. */
  readonly defaults: Map<string, string>
}

/**
 * Parses `.proto` text. @param isFormer - Uses the old rules, from before `millrace.version` 4, which rounded the integers in
 * options to doubles.
 */
export function parseProto(text: string, isFormer = false): FileDescriptor {
  let parsed: protobuf.IParserResult
  try {
    parsed = protobuf.parse(isFormer ? text : quoteLongIntegers(text), { keepCase: true })
  } catch (error) {
    const [, reason = '', line] = /^(.*?)(?: \((line \d+)\))?$/s.exec((error as Error).message) ?? []
    throw new SchemaFault(
      line ?? '',
      shorten(
        reason.replace(
          'max depth exceeded',
          `it is nested more than ${protobuf.util.nestingLimit} levels deep`,
        ),
      ),
    )
  }
  const details = scan(text)
  const namespace = parsed.package === undefined ? parsed.root : parsed.root.define(parsed.package)
  const dependency = [...(parsed.imports ?? []), ...(parsed.weakImports ?? [])]
  const isEdition = /^\d+$/.test(details.syntax)
  if (!isEdition && details.syntax !== 'proto2' && details.syntax !== 'proto3')
    throw new SchemaFault('syntax', `expected "proto2" or "proto3", found ${quote(details.syntax)}`)
  return {
    ...(parsed.package !== undefined && { package: parsed.package }),
    dependency,
    public_dependency: dependency.flatMap((name, index) => (details.publicImports.has(name) ? [index] : [])),
    ...declarations(namespace, details),
    ...optionsOf([...new Set([parsed.root, namespace])].flatMap((one) => one.parsedOptions ?? [])),
    ...(details.syntax !== 'proto2' && { syntax: isEdition ? 'editions' : details.syntax }),
    ...(isEdition && { edition: `EDITION_${details.syntax}` }),
  }
}

/**
 * Puts quotes around long integers in options, because `protobufjs` would read them as doubles and lose digits. Linking restores
 * their type.
 */
function quoteLongIntegers(text: string): string {
  if (!/\d{16}|0x[\da-f]{14}/i.test(text)) return text
  return text.replace(
    /"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'|\/\/.*|\/\*[^]*?(?:\*\/|$)|\bdefault\s*=\s*[-\w.]+|(-?)([\w.]+)/g,
    (token, sign: string | undefined, word: string | undefined) =>
      /^([1-9]\d{15,19}|0x[\da-f]{14,16})$/i.test(word ?? '') && !Number.isSafeInteger(Number(word))
        ? `"${sign!}${BigInt(word!)}"`
        : token,
  )
}

/** google/protobuf/descriptor.proto, as `protobufjs` ships it. */
export function descriptorFile(): FileDescriptor {
  const namespace = builtIn.FileDescriptorProto.parent!
  return {
    package: 'google.protobuf',
    dependency: [],
    public_dependency: [],
    ...declarations(namespace, scan('')),
  }
}

function declarations(
  namespace: NamespaceBase,
  details: Details,
): Pick<FileDescriptor, 'message_type' | 'enum_type' | 'service' | 'extension'> {
  const { nestedArray } = namespace
  return {
    message_type: nestedArray
      .filter((one) => one instanceof protobuf.Type)
      .map((type) => toMessage(type, type.name, details)),
    enum_type: nestedArray.filter((one) => one instanceof protobuf.Enum).map(toEnum),
    service: nestedArray.filter((one) => one instanceof protobuf.Service).map(toService),
    extension: nestedArray
      .filter((one) => one instanceof protobuf.Field)
      .map((field) => toField(field, '', details)),
  }
}

function toMessage(type: Type, path: string, details: Details): MessageDescriptor {
  const message = {
    ...emptyMessage(type.name),
    ...reservations(type.reserved, 1),
    ...optionsOf(type.parsedOptions),
  }
  const isSynthetic = ({ fieldsArray }: protobuf.OneOf): boolean =>
    fieldsArray[0]?.options?.['proto3_optional'] === true
  const oneofs = type.oneofsArray.toSorted((a, b) => Number(isSynthetic(a)) - Number(isSynthetic(b)))
  const oneofIndexes = new Map(oneofs.map((oneof, index) => [oneof, index]))
  const nested = type.nestedArray
    .filter((one) => one instanceof protobuf.Type)
    .map((one) => ({ key: one.name, message: toMessage(one, `${path}.${one.name}`, details) }))
  for (const field of type.fieldsArray) {
    // Skip the copy of an extension field that `protobufjs` adds to the extended message.
    if (field.declaringField !== null) continue
    const converted = toField(field, `${path}.`, details)
    if (field.partOf !== null) converted.oneof_index = oneofIndexes.get(field.partOf)!
    if (field instanceof protobuf.MapField) {
      const entry = emptyMessage(`${jsonName(`_${field.name}`)}Entry`)
      entry.options = { map_entry: true }
      entry.isImplicit = true
      entry.field = [field.keyType, field.type].map((name, index) => ({
        name: index === 0 ? 'key' : 'value',
        number: index + 1,
        label: 'LABEL_OPTIONAL',
        ...typeOf(name),
      }))
      nested.push({ key: field.name, message: entry })
      Object.assign(converted, { label: 'LABEL_REPEATED', type: 'TYPE_MESSAGE', type_name: entry.name })
    }
    message.field.push(converted)
  }
  const positionOf = ({ key }: { readonly key: string }): number =>
    details.positions.get(`${path}.${key}`) ?? 0
  message.nested_type = nested.sort((a, b) => positionOf(a) - positionOf(b)).map((one) => one.message)
  message.enum_type = type.nestedArray.filter((one) => one instanceof protobuf.Enum).map(toEnum)
  message.extension = type.nestedArray
    .filter((one) => one instanceof protobuf.Field)
    .map((field) => toField(field, `${path}.`, details))
  message.extension_range = reservations(type.extensions, 1).reserved_range
  message.oneof_decl = oneofs.map(({ name, parsedOptions }) => ({ name, ...optionsOf(parsedOptions) }))
  return message
}

function emptyMessage(name: string): MessageDescriptor {
  return {
    name,
    field: [],
    nested_type: [],
    enum_type: [],
    extension: [],
    extension_range: [],
    oneof_decl: [],
    reserved_range: [],
    reserved_name: [],
  }
}

function toField(
  field: Field & { readonly rule?: string },
  prefix: string,
  details: Details,
): FieldDescriptor {
  const {
    default: fallback,
    json_name: customName,
    ...options
  } = optionsOf(field.parsedOptions).options ?? {}
  // Fall back to `name`, because an unresolved field has `protoName` only if it was loaded from JSON.
  const name = field.protoName || field.name
  const sibling = field.parent?.get(field.type)
  const isGroup = sibling instanceof protobuf.Type && 'group' in sibling && sibling.group === true
  return {
    name: isGroup ? name.toLowerCase() : name,
    number: field.id,
    label: field.repeated
      ? 'LABEL_REPEATED'
      : field.rule === 'required'
        ? 'LABEL_REQUIRED'
        : 'LABEL_OPTIONAL',
    ...typeOf(field.type),
    ...(isGroup && { type: 'TYPE_GROUP' }),
    ...(field.extend !== undefined && { extendee: field.extend }),
    ...(fallback !== undefined && {
      default_value: details.defaults.get(prefix + name) ?? defaultText(fallback, field.type),
    }),
    ...(typeof customName === 'string' && { json_name: customName }),
    ...(field.options?.['proto3_optional'] === true && { proto3_optional: true }),
    ...(Object.keys(options).length > 0 && { options }),
  }
}

function typeOf(name: string): Pick<FieldDescriptor, 'type' | 'type_name'> {
  return SCALARS.some((scalar) => scalar === name)
    ? { type: `TYPE_${name.toUpperCase()}` }
    : { type_name: name }
}

/** Formats a default as a descriptor stores it: escaped for `bytes`, and unchanged for `string`. */
function defaultText(value: unknown, type: string): string {
  if (typeof value !== 'string') return String(value).replace('Infinity', 'inf').replace('NaN', 'nan')
  return type === 'bytes'
    ? value.replace(
        /[^ !#-[\]-~]/g,
        (byte) => `\\${(byte.charCodeAt(0) & 0xff).toString(8).padStart(3, '0')}`,
      )
    : value
}

function toEnum({ name, values, valuesOptions, reserved, parsedOptions }: Enum): EnumDescriptor {
  const value = Object.entries(values).map(([symbol, number]) => {
    const flat =
      valuesOptions !== undefined && Object.hasOwn(valuesOptions, symbol) ? valuesOptions[symbol]! : {}
    const nested = Object.entries(flat).map(([key, item]: [string, unknown]) => {
      const [head = '', ...rest] = key.match(/\([^)]*\)|[^.]+/g) ?? []
      return { [head]: rest.reduceRight((inner, part) => ({ [part]: inner }), item) }
    })
    return { name: symbol, number, ...optionsOf(nested) }
  })
  return { name, value, ...reservations(reserved, 0), ...optionsOf(parsedOptions) }
}

function toService({ name, methodsArray, parsedOptions }: Service): FileDescriptor['service'][number] {
  const method = methodsArray.map((one) => ({
    name: one.name,
    input_type: one.requestType,
    output_type: one.responseType,
    ...(one.requestStream === true && { client_streaming: true }),
    ...(one.responseStream === true && { server_streaming: true }),
    ...optionsOf(one.parsedOptions),
  }))
  return { name, method, ...optionsOf(parsedOptions) }
}

function reservations(
  entries: readonly (number[] | string)[] | undefined,
  endShift: number,
): { reserved_range: Range[]; reserved_name: string[] } {
  return {
    reserved_range: (entries ?? []).flatMap((one) =>
      typeof one === 'string' ? [] : { start: one[0]!, end: one[1]! + endShift },
    ),
    reserved_name: (entries ?? []).filter((one) => typeof one === 'string'),
  }
}

/** Merges parsed options. An option that is set several times becomes a message with several fields, or a list. */
function optionsOf(parsed: readonly Options[] | null | undefined): { options?: Options } {
  const merge = (a: Options, b: Options): Options => {
    for (const [key, value] of Object.entries(b)) {
      const before = Object.hasOwn(a, key) ? a[key] : undefined
      if (before === undefined) a[key] = value
      else if (isList(before)) (before as unknown[]).push(value)
      else
        a[key] =
          isObject(before) && isObject(value) && Object.keys(value).every((name) => !(name in before))
            ? merge(before, value)
            : [before, value]
    }
    return a
  }
  return (parsed ?? []).length === 0 ? {} : { options: parsed!.reduce(merge, {}) }
}

/** Extracts the `Details` from the tokens. @param text - Text that has already been parsed successfully. */
function scan(text: string): Details {
  const details: Details = {
    syntax: 'proto2',
    publicImports: new Set(),
    positions: new Map(),
    defaults: new Map(),
  }
  const tokenizer = protobuf.tokenize(text, false)
  /** For each open brace, the path of the enclosing message, with a trailing dot. */
  const scopes = ['']
  let statement: string[] = []
  let bracketDepth = 0
  for (let token = tokenizer.next(); token !== null; token = tokenizer.next()) {
    if (token === '"' || token === "'") {
      statement.push(`"${tokenizer.next() ?? ''}`)
      tokenizer.next()
      continue
    }
    // Reject `__proto__`, because `protobufjs` would silently drop the declaration.
    if (token === '__proto__')
      throw new SchemaFault(`line ${tokenizer.line}`, 'the name __proto__ is not supported')
    bracketDepth += token === '[' ? 1 : token === ']' ? -1 : 0
    if (bracketDepth > 0 || !['{', '}', ';'].includes(token)) {
      statement.push(token)
      continue
    }
    const scope = scopes.at(-1) ?? ''
    const [first, second, third] = statement
    const name = statement[statement.indexOf('=') - 1] ?? ''
    const fallback = statement[statement.indexOf('default', statement.indexOf('=')) + 2] ?? ''
    const message =
      token !== '{'
        ? undefined
        : statement.at(-2) === 'message'
          ? statement.at(-1)
          : second === 'group'
            ? third
            : undefined
    if (scopes.length === 1 && (first === 'syntax' || first === 'edition'))
      details.syntax = third?.slice(1) ?? ''
    if (first === 'import' && second === 'public') details.publicImports.add(third?.slice(1) ?? '')
    if (message !== undefined || first === 'map')
      details.positions.set(scope + (message ?? name), details.positions.size)
    if (statement.includes('default') && /^-?[1-9]\d*$/.test(fallback))
      details.defaults.set(scope + name, fallback)
    if (token === '{') scopes.push(message === undefined ? scope : `${scope}${message}.`)
    if (token === '}') scopes.pop()
    statement = []
  }
  return details
}
