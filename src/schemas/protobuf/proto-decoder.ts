/** Reads Protobuf's binary encoding into a plain object. Unknown fields are skipped. Data plane. */
import { setProperty } from '../core/exact-json.ts'
import { SchemaFault, within } from '../core/schema-fault.ts'
import type { ValueReader } from '../core/value-reader.ts'
import { fromBytes, fromReal, narrow, type ValueStyle } from '../core/values.ts'
import { isPackable, type FieldType, type ProtoField, type ProtoMessage } from './proto-types.ts'
import { fromTimestamp, TIMESTAMP, WIRE, wireTypeOf } from './proto-values.ts'

/**
 * The raw fields that have been read. Nested messages stay in this form until the end, because a message that occurs twice must
 * be merged.
 */
type Fields = Map<ProtoField, unknown>

const UNKNOWN_GROUP: ProtoMessage = {
  name: '',
  isMapEntry: false,
  isImplicit: false,
  fields: new Map(),
  names: new Map(),
  nested: [],
}

export interface ReadStyle extends ValueStyle {
  /** Omits absent proto3 scalars, instead of filling in their zero values. */
  readonly omitsZeros?: boolean
}

/** Whether `type` declares every field up to the end of `input`, with its wire type. Nested messages are not examined. */
export function isMessageOf(input: ValueReader, type: ProtoMessage): boolean {
  try {
    while (input.position < input.end) {
      const tag = Number(input.varint())
      const [field, wireType] = [type.fields.get(Math.floor(tag / 8)), tag % 8]
      if (field === undefined) return false
      if (wireType !== wireTypeOf(field.type) && !(field.isRepeated && wireType === WIRE.SIZED)) return false
      if (wireType === WIRE.GROUP_START) return true
      skip(input, wireType)
    }
    return true
  } catch (error) {
    if (error instanceof SchemaFault) return false
    throw error
  }
}

/** Reads to the end of `input`. */
export function readMessage(input: ValueReader, type: ProtoMessage, style: ReadStyle): unknown {
  return toObject(input, type, readFields(input, type, style, new Map(), null), style)
}

/** @param group - The field number that ends the message. Null: it ends with the input. */
function readFields(
  input: ValueReader,
  type: ProtoMessage,
  style: ValueStyle,
  fields: Fields,
  group: number | null,
): Fields {
  input.enter()
  while (group !== null || input.position < input.end) {
    const tag = Number(input.varint())
    const [number, wireType] = [Math.floor(tag / 8), tag % 8]
    if (number === 0) throw new SchemaFault('', 'a field has the number 0')
    if (wireType === WIRE.GROUP_END && number === group) break
    const field = type.fields.get(number)
    const isPacked = field?.isRepeated === true && wireType === WIRE.SIZED && isPackable(field.type)
    try {
      if (field !== undefined && (isPacked || wireType === wireTypeOf(field.type)))
        readField(input, field, isPacked, style, fields)
      else if (wireType === WIRE.GROUP_START) readFields(input, UNKNOWN_GROUP, style, new Map(), number)
      else skip(input, wireType)
    } catch (error) {
      throw within(field?.name ?? String(number), error)
    }
  }
  input.leave()
  return fields
}

function readField(
  input: ValueReader,
  field: ProtoField,
  isPacked: boolean,
  style: ValueStyle,
  fields: Fields,
): void {
  const { type, isRepeated, oneof } = field
  if (oneof !== null)
    for (const other of fields.keys()) if (other !== field && other.oneof === oneof) fields.delete(other)
  if (isRepeated && !fields.has(field)) fields.set(field, [])
  const store = (value: unknown): unknown =>
    isRepeated ? (fields.get(field) as unknown[]).push(value) : fields.set(field, value)
  const { end } = input
  if (isPacked || type.kind === 'message') {
    const start = input.skip(input.varint())
    input.end = input.position
    input.position = start
  }
  if ('message' in type) {
    const earlier = isRepeated ? undefined : (fields.get(field) as Fields | undefined)
    store(
      readFields(
        input,
        type.message,
        style,
        earlier ?? new Map<ProtoField, unknown>(),
        type.kind === 'group' ? field.number : null,
      ),
    )
  } else if (!isPacked) store(readScalar(input, type, style))
  else while (input.position < input.end) store(readScalar(input, type, style))
  input.end = end
}

function readScalar(input: ValueReader, type: FieldType, style: ValueStyle): unknown {
  const wide = (value: number | bigint): number | bigint =>
    style.usesBigInt ? BigInt(value) : typeof value === 'bigint' ? narrow(value) : value
  const low = (value: number | bigint): number =>
    (typeof value === 'number' ? value : Number(BigInt.asUintN(32, value))) >>> 0
  switch (type.kind) {
    case 'enum': {
      const number = low(input.varint()) | 0
      return type.enumeration.symbols.get(number) ?? number
    }
    case 'bool':
      return input.varint() !== 0
    case 'string':
      return input.text(input.varint())
    case 'bytes':
      return fromBytes(input.raw(input.varint()), style)
    case 'float':
      return fromReal(input.fixed(4).getFloat32(0, true), style, true)
    case 'double':
      return fromReal(input.fixed(8).getFloat64(0, true), style, false)
    case 'int32':
      return low(input.varint()) | 0
    case 'uint32':
      return low(input.varint())
    case 'sint32': {
      const value = low(input.varint())
      return (value >>> 1) ^ -(value & 1)
    }
    case 'fixed32':
      return input.fixed(4).getUint32(0, true)
    case 'sfixed32':
      return input.fixed(4).getInt32(0, true)
    case 'int64': {
      const value = input.varint()
      return wide(typeof value === 'number' ? value : BigInt.asIntN(64, value))
    }
    case 'sint64':
      return wide(input.zigzag())
    case 'fixed64':
      return wide(input.fixed(8).getBigUint64(0, true))
    case 'sfixed64':
      return wide(input.fixed(8).getBigInt64(0, true))
    default:
      return wide(input.varint())
  }
}

function skip(input: ValueReader, wireType: number): void {
  if (wireType === WIRE.VARINT) input.varint()
  else if (wireType === WIRE.SIZED) input.skip(input.varint())
  else if (wireType === WIRE.FIXED32 || wireType === WIRE.FIXED64)
    input.skip(wireType === WIRE.FIXED32 ? 4 : 8)
  else throw new SchemaFault('', `wire type ${wireType} is not allowed here`)
}

function toObject(input: ValueReader, type: ProtoMessage, fields: Fields, style: ReadStyle): unknown {
  const object: Record<string, unknown> = {}
  // Count the fields against the item limit, because a two-byte empty message can expand to any number of zero values.
  input.count(type.fields.size / 16)
  for (const field of type.fields.values()) {
    const convert = (value: unknown): unknown =>
      'message' in field.type ? toObject(input, field.type.message, value as Fields, style) : value
    const value = fields.get(field)
    if (value === undefined && field.isRequired)
      throw new SchemaFault(field.name, 'the required field is missing')
    if (field.isRepeated) {
      if (value === undefined && field.name.startsWith('(')) continue
      const items = ((value ?? []) as unknown[]).map(convert)
      const isMap = 'message' in field.type && field.type.message.isMapEntry
      object[field.name] = isMap ? toMap(items as { key: unknown; value: unknown }[]) : items
    } else if (value !== undefined) object[field.name] = convert(value)
    else if ((!field.hasPresence && style.omitsZeros !== true) || type.isMapEntry)
      object[field.name] = 'message' in field.type ? convert(new Map()) : zeroOf(field.type, style)
  }
  return style.isJson && type.name === TIMESTAMP ? fromTimestamp(object) : object
}

function toMap(entries: readonly { key: unknown; value: unknown }[]): unknown {
  const map: Record<string, unknown> = {}
  for (const { key, value } of entries) setProperty(map, String(key), value)
  return map
}

function zeroOf(type: FieldType, style: ValueStyle): unknown {
  if (type.kind === 'enum') return type.enumeration.symbols.get(0) ?? 0
  if (type.kind === 'bytes') return fromBytes(new Uint8Array(0), style)
  if (type.kind === 'string' || type.kind === 'bool') return type.kind === 'string' ? '' : false
  return style.usesBigInt && type.kind.endsWith('64') ? 0n : 0
}
