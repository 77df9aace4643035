/** Writes an object in Protobuf's binary encoding. Data plane. */
import { isDate, readField } from '../../base/object-contents.ts'
import { isList } from '../core/exact-json.ts'
import { parseDecimal } from '../core/exact-number.ts'
import { quote, SchemaFault, within } from '../core/schema-fault.ts'
import { ValueWriter } from '../core/value-writer.ts'
import {
  deeper,
  INT32,
  INT64,
  isBackingField,
  isRecord,
  mismatch,
  toBytes,
  toFloat,
  toInteger,
  toReal,
  UINT32,
  UINT64,
  type ValueStyle,
} from '../core/values.ts'
import type { FieldType, ProtoField, ProtoMessage } from './proto-types.ts'
import { dateToTimestamp, TIMESTAMP, toTimestamp, WIRE, wireTypeOf } from './proto-values.ts'
import { fromWellKnown, holdsNull } from './well-known-json.ts'

export interface WriteStyle extends ValueStyle {
  /** The messages that an `Any` may name in JSON. */
  readonly messages?: ReadonlyMap<string, ProtoMessage>
}

const RANGES = {
  int32: INT32,
  sint32: INT32,
  sfixed32: INT32,
  uint32: UINT32,
  fixed32: UINT32,
  int64: INT64,
  sint64: INT64,
  sfixed64: INT64,
  uint64: UINT64,
  fixed64: UINT64,
}

export function writeMessage(
  writer: ValueWriter,
  type: ProtoMessage,
  given: unknown,
  style: WriteStyle,
  depth = 0,
): void {
  let value = type.name === TIMESTAMP && typeof given === 'string' ? toTimestamp(given) : given
  if (type.name === TIMESTAMP && isDate(given)) value = dateToTimestamp(given)
  if (style.isJson) value = fromWellKnown(type, value, (name, inner) => pack(name, inner, style, depth))
  if (!isRecord(value, type.names)) throw mismatch(`an object for ${type.name}`, value)
  const present = new Map<ProtoField, unknown>()
  for (const [key, item] of Object.entries(value)) {
    if (item === undefined) continue
    const field = type.names.get(key)
    if (field === undefined && isBackingField(value, key, type.names)) continue
    if (field === undefined) throw new SchemaFault('', `${type.name} has no field ${quote(key)}`)
    if (present.has(field)) throw new SchemaFault(field.name, 'the field is given under both of its names')
    if (item !== null || (style.isJson && !field.isRepeated && holdsNull(field.type)))
      present.set(field, item)
    else if (type.isMapEntry) throw mismatch('a value for the key', item)
  }
  // Also read getters and other properties that `Object.entries` does not list.
  if (present.size < type.fields.size)
    for (const [name, field] of type.names) {
      const item = present.has(field) ? null : (readField(value, name) ?? null)
      if (item !== null) present.set(field, item)
    }
  const oneofs: string[] = []
  for (const field of type.fields.values()) {
    const item = present.get(field)
    try {
      if (item === undefined && field.isRequired) throw new SchemaFault('', 'the required field is missing')
      if (item === undefined) continue
      if (field.oneof !== null && oneofs.includes(field.oneof))
        throw new SchemaFault('', `another field of oneof ${field.oneof} is set`)
      if (field.oneof !== null) oneofs.push(field.oneof)
      if (field.isRepeated) writeRepeated(writer, field, item, style, deeper(depth))
      else writeField(writer, field, item, style, deeper(depth))
    } catch (error) {
      throw within(field.name, error)
    }
  }
}

function pack(name: string, value: unknown, style: WriteStyle, depth: number): Uint8Array | null {
  const type = style.messages?.get(name)
  if (type === undefined) return null
  const writer = new ValueWriter()
  writeMessage(writer, type, value, style, deeper(depth))
  return writer.toBytes()
}

function writeRepeated(
  writer: ValueWriter,
  field: ProtoField,
  value: unknown,
  style: WriteStyle,
  depth: number,
): void {
  const entry = 'message' in field.type && field.type.message.isMapEntry ? field.type.message : null
  if (entry !== null && !isRecord(value, null)) throw mismatch('a plain object', value)
  if (entry !== null && entry.fields.get(1)!.type.kind in RANGES) checkIntegerKeys(value as object)
  const hasFlags = entry?.fields.get(1)!.type.kind === 'bool'
  const items =
    entry === null
      ? value
      : Object.entries(value as object)
          .filter(([, item]) => item !== undefined)
          .map(([key, item]: [string, unknown]) => ({
            key: hasFlags && /^(true|false)$/.test(key) ? key === 'true' : key,
            value: item,
          }))
  if (!isList(items)) throw mismatch('an array', value)
  if (items.length === 0) return
  if (field.isPacked) writer.varint(8 * field.number + WIRE.SIZED)
  const start = writer.position
  for (const [index, item] of items.entries()) {
    try {
      if (field.isPacked) writeValue(writer, field.type, item, style, depth)
      else writeField(writer, field, item, style, depth)
    } catch (error) {
      throw within(`[${index}]`, error)
    }
  }
  if (field.isPacked) writer.prefixSize(start)
}

/** Rejects integer map keys that are equal, such as "1" and "01", because readers would keep only the last value. */
function checkIntegerKeys(map: object): void {
  const keys = new Set<string>()
  for (const key of Object.keys(map)) {
    const digits = key.replace(/^(-?)0+(?=\d)/, '$1').replace(/^-0$/, '0')
    if (keys.has(digits)) throw new SchemaFault('', `the key ${quote(digits)} is given twice`)
    keys.add(digits)
  }
}

function writeField(
  writer: ValueWriter,
  field: ProtoField,
  value: unknown,
  style: WriteStyle,
  depth: number,
): void {
  const start = writer.position
  writer.varint(8 * field.number + wireTypeOf(field.type))
  const valueStart = writer.position
  writeValue(writer, field.type, value, style, depth)
  if (field.type.kind === 'group') writer.varint(8 * field.number + WIRE.GROUP_END)
  if (!field.hasPresence && !field.isRepeated && writer.isZeroFrom(valueStart)) writer.position = start
}

function writeValue(
  writer: ValueWriter,
  type: FieldType,
  value: unknown,
  style: WriteStyle,
  depth: number,
): void {
  switch (type.kind) {
    case 'group':
    case 'message': {
      const start = writer.position
      writeMessage(writer, type.message, value, style, depth)
      if (type.kind === 'message') writer.prefixSize(start)
      break
    }
    case 'enum':
      writer.varint(
        type.enumeration.numbers.get(value) ??
          toInteger(
            value === null && holdsNull(type) ? 0 : value,
            INT32,
            `a value of ${type.enumeration.name}`,
          ),
      )
      break
    case 'bool':
      if (typeof value !== 'boolean') throw mismatch('a boolean', value)
      writer.varint(value ? 1 : 0)
      break
    case 'string':
      if (typeof value !== 'string') throw mismatch('a string', value)
      writer.text(value, false)
      break
    case 'bytes': {
      const bytes = toBytes(value, style)
      writer.varint(bytes.length)
      writer.raw(bytes)
      break
    }
    case 'float':
    case 'double': {
      // Protobuf's JSON mapping allows any number as a string.
      const isQuoted = style.isJson && typeof value === 'string' && parseDecimal(value) !== null
      const number = isQuoted && Number.isFinite(Number(value)) ? Number(value) : value
      if (type.kind === 'float') writer.float(toFloat(number, style))
      else writer.double(toReal(number, style))
      break
    }
    default: {
      // Protobuf's JSON mapping has 64-bit integers as strings, and the keys of maps are strings too.
      const digits = typeof value === 'string' && /^-?\d{1,20}$/.test(value) ? BigInt(value) : value
      const integer = toInteger(digits, RANGES[type.kind], `an integer of type ${type.kind}`)
      if (type.kind.endsWith('fixed32')) writer.fixed32(Number(integer))
      else if (type.kind.endsWith('fixed64')) writer.fixed64(integer)
      else if (type.kind.startsWith('sint')) writer.zigzag(integer)
      else writer.varint(integer)
    }
  }
}
