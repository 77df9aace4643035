/** The parts of `google.protobuf.FileDescriptorProto` that the registry keeps, under the names of descriptor.proto. */

/** Option values by name. A custom option's name is in parentheses. */
export type Options = Record<string, unknown>

interface Element {
  name: string
  options?: Options
}

export interface Range {
  start: number
  /** Exclusive in a message, and inclusive in an enum. */
  end: number
}

interface Reserving {
  reserved_range: Range[]
  reserved_name: string[]
}

export interface FieldDescriptor extends Element {
  number: number
  label: 'LABEL_OPTIONAL' | 'LABEL_REQUIRED' | 'LABEL_REPEATED'
  /** Such as `TYPE_INT32`. Linking sets it for named types. */
  type?: string
  /** Linking makes this name and `extendee` fully qualified. */
  type_name?: string
  extendee?: string
  default_value?: string
  oneof_index?: number
  json_name?: string
  proto3_optional?: boolean
}

export interface EnumDescriptor extends Element, Reserving {
  value: (Element & { number: number })[]
}

export interface MessageDescriptor extends Element, Reserving {
  field: FieldDescriptor[]
  /** True for the entry type of a `map` field, which does not appear in the text. Not part of descriptor.proto. */
  isImplicit?: boolean
  /** The nested messages in declaration order, including the entry types of maps. */
  nested_type: MessageDescriptor[]
  enum_type: EnumDescriptor[]
  extension: FieldDescriptor[]
  extension_range: Range[]
  oneof_decl: Element[]
}

export interface MethodDescriptor extends Element {
  input_type: string
  output_type: string
  client_streaming?: boolean
  server_streaming?: boolean
}

export interface FileDescriptor {
  name?: string
  package?: string
  dependency: string[]
  public_dependency: number[]
  message_type: MessageDescriptor[]
  enum_type: EnumDescriptor[]
  service: (Element & { method: MethodDescriptor[] })[]
  extension: FieldDescriptor[]
  options?: Options
  /** `proto3` or `editions`; absent for proto2. */
  syntax?: string
  /** Such as `EDITION_2023`. */
  edition?: string
}

export const FIELD_NUMBER_MAX = 2 ** 29 - 1

export const SCALARS = [
  ...(['double', 'float', 'int32', 'int64', 'uint32', 'uint64', 'sint32', 'sint64'] as const),
  ...(['fixed32', 'fixed64', 'sfixed32', 'sfixed64', 'bool', 'string', 'bytes'] as const),
]
export type Scalar = (typeof SCALARS)[number]

export function jsonName(name: string): string {
  return name.replace(/_+(.?)/g, (_, letter: string) => letter.toUpperCase())
}

/** The full names that `name` may refer to when it is used in `scope`, from the innermost scope outward. */
export function candidates(name: string, scope: string): string[] {
  if (name.startsWith('.')) return [name.slice(1)]
  const parts = scope === '' ? [] : scope.split('.')
  return Array.from({ length: parts.length + 1 }, (_, up) =>
    [...parts.slice(0, parts.length - up), name].join('.'),
  )
}
