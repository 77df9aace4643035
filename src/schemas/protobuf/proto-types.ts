/** Links descriptors into a graph of types, and checks the rules of the language that `protobufjs` does not. */
import { isObject } from '../core/exact-json.ts'
import { quote, SchemaFault } from '../core/schema-fault.ts'
import {
  candidates,
  FIELD_NUMBER_MAX,
  jsonName,
  SCALARS,
  type EnumDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  type MessageDescriptor,
  type Options,
  type Scalar,
} from './descriptor.ts'

export interface ProtoEnum {
  readonly name: string
  readonly numbers: ReadonlyMap<unknown, number>
  /** The symbol for each number. If several symbols share a number, the first is used. */
  readonly symbols: ReadonlyMap<number, string>
}

export interface ProtoMessage {
  /** The full name, including the package. */
  readonly name: string
  readonly isMapEntry: boolean
  /** See `MessageDescriptor`. */
  readonly isImplicit: boolean
  /** The fields by number. They include extensions, whose names are in parentheses. */
  readonly fields: Map<number, ProtoField>
  /** By name and by JSON name. */
  readonly names: Map<string, ProtoField>
  readonly nested: readonly ProtoMessage[]
}

export type FieldType =
  | { readonly kind: Scalar }
  | { readonly kind: 'enum'; readonly enumeration: ProtoEnum }
  | { readonly kind: 'message' | 'group'; readonly message: ProtoMessage }

export interface ProtoField {
  readonly name: string
  readonly number: number
  readonly type: FieldType
  readonly isRepeated: boolean
  readonly isRequired: boolean
  readonly isPacked: boolean
  /** If false, an absent value reads as zero, and zero is not written. */
  readonly hasPresence: boolean
  /** The name of the field's oneof, or null. It is also null for the synthetic oneof of a proto3 `optional` field. */
  readonly oneof: string | null
}

const RESERVED_NUMBERS = { first: 19_000, last: 19_999 }

export class ProtoTypes {
  readonly messages = new Map<string, ProtoMessage>()
  readonly #enums = new Map<string, ProtoEnum>()

  /**
   * Adds a file after its imports, and makes its type names absolute.
   *
   * @returns Its top-level messages.
   */
  add(file: FileDescriptor): ProtoMessage[] {
    const scope = file.package ?? ''
    const messages = file.message_type.map((message) => this.#declare(message, scope, file))
    for (const enumeration of file.enum_type) this.#declareEnum(enumeration, scope, file)
    for (const message of file.message_type) this.#define(message, scope, file)
    for (const field of file.extension) this.#extend(field, scope, file)
    for (const { name, method } of file.service)
      for (const one of method) {
        one.input_type = `.${this.#message(one.input_type, scope, `${name}.${one.name}`).name}`
        one.output_type = `.${this.#message(one.output_type, scope, `${name}.${one.name}`).name}`
      }
    return messages
  }

  #declare(descriptor: MessageDescriptor, scope: string, file: FileDescriptor): ProtoMessage {
    const name = this.#newName(descriptor.name, scope)
    const nested: ProtoMessage[] = []
    const message = {
      name,
      isMapEntry: descriptor.options?.['map_entry'] === true,
      isImplicit: descriptor.isImplicit === true,
      fields: new Map(),
      names: new Map(),
      nested,
    }
    this.messages.set(name, message)
    for (const inner of descriptor.nested_type) nested.push(this.#declare(inner, name, file))
    for (const enumeration of descriptor.enum_type) this.#declareEnum(enumeration, name, file)
    if (message.isMapEntry && descriptor.field.map(({ number }) => number).join() !== '1,2')
      throw new SchemaFault(name, 'a map entry must have the fields 1 and 2')
    return message
  }

  #declareEnum({ name: own, value }: EnumDescriptor, scope: string, file: FileDescriptor): void {
    const name = this.#newName(own, scope)
    if (value.length === 0) throw new SchemaFault(name, 'an enum needs a value')
    if (file.syntax === 'proto3' && value[0]!.number !== 0)
      throw new SchemaFault(name, 'the first value of an enum must be 0 in proto3')
    const tooLarge = value.find(({ number }) => (number | 0) !== number)
    if (tooLarge !== undefined)
      throw new SchemaFault(`${name}.${tooLarge.name}`, 'the value must fit 32 bits')
    this.#enums.set(name, {
      name,
      numbers: new Map(value.map((one) => [one.name, one.number])),
      symbols: new Map(value.toReversed().map((one) => [one.number, one.name])),
    })
  }

  #newName(own: string, scope: string): string {
    const name = scope === '' ? own : `${scope}.${own}`
    if (this.messages.has(name) || this.#enums.has(name))
      throw new SchemaFault(name, 'the type is defined twice')
    return name
  }

  #define(descriptor: MessageDescriptor, scope: string, file: FileDescriptor): void {
    const message = this.messages.get(scope === '' ? descriptor.name : `${scope}.${descriptor.name}`)!
    for (const field of descriptor.field.toSorted((a, b) => a.number - b.number)) {
      const oneof =
        field.proto3_optional === true ? undefined : descriptor.oneof_decl[field.oneof_index ?? -1]
      const linked = { ...this.#field(field, message.name, file), oneof: oneof?.name ?? null }
      this.#attach(message, linked)
      const alias = field.json_name ?? jsonName(field.name)
      if (!message.names.has(alias)) message.names.set(alias, linked)
    }
    for (const inner of descriptor.nested_type) this.#define(inner, message.name, file)
    for (const field of descriptor.extension) this.#extend(field, message.name, file)
  }

  #extend(field: FieldDescriptor, scope: string, file: FileDescriptor): void {
    const extended = this.#message(field.extendee ?? '', scope, field.name)
    field.extendee = `.${extended.name}`
    const name = `(${scope === '' ? '' : `${scope}.`}${field.name})`
    this.#attach(extended, { ...this.#field(field, scope, file), name, hasPresence: true })
  }

  #attach(message: ProtoMessage, field: ProtoField): void {
    const { name, number } = field
    const place = `${message.name}.${name}`
    if (
      number < 1 ||
      number > FIELD_NUMBER_MAX ||
      (number >= RESERVED_NUMBERS.first && number <= RESERVED_NUMBERS.last)
    )
      throw new SchemaFault(
        place,
        `the field number must be 1 to ${FIELD_NUMBER_MAX} and outside 19000 to 19999, found ${number}`,
      )
    if (message.fields.has(number)) throw new SchemaFault(place, `the field number ${number} is used twice`)
    message.fields.set(number, field)
    message.names.set(name, field)
  }

  #field(field: FieldDescriptor, scope: string, file: FileDescriptor): ProtoField {
    const feature = (name: string): unknown => featureOf(field.options, name) ?? featureOf(file.options, name)
    const found = this.#typeOf(field, scope)
    const isDelimited =
      'message' in found &&
      !found.message.isMapEntry &&
      !this.messages.get(scope)?.isMapEntry &&
      feature('message_encoding') === 'DELIMITED'
    const type: FieldType = isDelimited ? { ...found, kind: 'group' } : found
    const isRepeated = field.label === 'LABEL_REPEATED'
    const packsByDefault = file.syntax !== undefined && feature('repeated_field_encoding') !== 'EXPANDED'
    const isImplicit = file.syntax === 'proto3' || feature('field_presence') === 'IMPLICIT'
    return {
      name: field.name,
      number: field.number,
      type,
      isRepeated,
      isRequired: field.label === 'LABEL_REQUIRED' || feature('field_presence') === 'LEGACY_REQUIRED',
      isPacked: isRepeated && isPackable(type) && (field.options?.['packed'] ?? packsByDefault) === true,
      hasPresence: !isImplicit || 'message' in type || field.oneof_index !== undefined,
      oneof: null,
    }
  }

  #typeOf(field: FieldDescriptor, scope: string): FieldType {
    const scalar = SCALARS.find((name) => field.type === `TYPE_${name.toUpperCase()}`)
    if (scalar !== undefined) return { kind: scalar }
    for (const name of candidates(field.type_name ?? '', scope)) {
      const [message, enumeration] = [this.messages.get(name), this.#enums.get(name)]
      if (message === undefined && enumeration === undefined) continue
      field.type_name = `.${name}`
      if (field.type !== 'TYPE_GROUP') field.type = message === undefined ? 'TYPE_ENUM' : 'TYPE_MESSAGE'
      if (message === undefined) return { kind: 'enum', enumeration: enumeration! }
      return { kind: field.type === 'TYPE_GROUP' ? 'group' : 'message', message }
    }
    throw undefinedType(field.type_name ?? '', `${scope}.${field.name}`)
  }

  #message(name: string, scope: string, place: string): ProtoMessage {
    const [found] = candidates(name, scope).flatMap((candidate) => this.messages.get(candidate) ?? [])
    if (found === undefined) throw undefinedType(name, place)
    return found
  }
}

export function isPackable(type: FieldType): boolean {
  return !('message' in type) && type.kind !== 'string' && type.kind !== 'bytes'
}

function featureOf(options: Options | undefined, name: string): unknown {
  const features = options?.['features']
  return isObject(features) ? features[name] : undefined
}

function undefinedType(name: string, place: string): SchemaFault {
  return new SchemaFault(place, `the type ${quote(name)} is not defined; declare it, or import its file`)
}
