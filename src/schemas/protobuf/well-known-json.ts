/**
 * Reads the well-known types in the forms of Protobuf's JSON mapping (ProtoJSON). Their plain message form is accepted too,
 * because they are printed in that form. So a `Struct`, `Value` or `ListValue` with exactly the fields of its message is read as
 * that message.
 */
import { isList, isObject, type JsonObject } from '../core/exact-json.ts'
import { isNumber, isSameNumber } from '../core/exact-number.ts'
import { quote, SchemaFault } from '../core/schema-fault.ts'
import { mismatch } from '../core/values.ts'
import type { FieldType, ProtoMessage } from './proto-types.ts'

/** Encodes the message that an `Any` names. Null if the schema has no such message. */
export type Pack = (name: string, value: unknown) => Uint8Array | null

const PACKAGE = 'google.protobuf.'
const WRAPPER = /^(Double|Float|U?Int(32|64)|Bool|String|Bytes)Value$/
/**
 * The types with a special JSON form, apart from the wrapper types that `WRAPPER` matches. Inside an `Any`, that form is stored
 * under the key `value`.
 */
const OWN_FORMS = ['Any', 'Duration', 'FieldMask', 'ListValue', 'Struct', 'Timestamp', 'Value']
/** 10,000 years. */
const DURATION_SECONDS_MAX = 315_576_000_000

/** @returns The message's fields if `value` is in a special JSON form, and otherwise `value` itself. */
export function fromWellKnown({ name: fullName }: ProtoMessage, value: unknown, pack: Pack): unknown {
  if (!fullName.startsWith(PACKAGE)) return value
  const name = fullName.slice(PACKAGE.length)
  if (WRAPPER.test(name)) return isObject(value) ? value : { value }
  if (name === 'Duration' && typeof value === 'string') return toDuration(value)
  if (name === 'FieldMask' && typeof value === 'string') return toFieldMask(value)
  if (name === 'Struct' && isObject(value) && !isStructMessage(value)) return toStruct(value)
  if (name === 'ListValue' && isList(value)) return { values: value.map(toValue) }
  if (name === 'Value' && !isValueMessage(value)) return toValue(value)
  return name === 'Any' && isObject(value) && '@type' in value ? toAny(value, pack) : value
}

/** Whether JSON null is a value of this type. For other types, null means that the field is absent. */
export function holdsNull(type: FieldType): boolean {
  if (type.kind === 'enum') return type.enumeration.name === `${PACKAGE}NullValue`
  return 'message' in type && type.message.name === `${PACKAGE}Value`
}

function toDuration(text: string): JsonObject {
  const [, sign, seconds, fraction = ''] = /^(-?)(\d{1,12})(?:\.(\d{1,9}))?s$/.exec(text) ?? []
  if (seconds === undefined || Number(seconds) > DURATION_SECONDS_MAX)
    throw mismatch('a duration such as 1.5s', text)
  return { seconds: BigInt(sign! + seconds), nanos: BigInt(sign! + fraction.padEnd(9, '0')) }
}

function toFieldMask(text: string): JsonObject {
  if (/[^A-Za-z\d.,]/.test(text)) throw mismatch('paths in camel case, separated by commas', text)
  const paths = text.split(',').filter((path) => path !== '')
  return { paths: paths.map((path) => path.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)) }
}

function toStruct(object: JsonObject): JsonObject {
  return { fields: Object.fromEntries(Object.entries(object).map(([key, item]) => [key, toValue(item)])) }
}

function toValue(value: unknown): JsonObject {
  if (value === null) return { null_value: 0 }
  if (isList(value)) return { list_value: { values: value.map(toValue) } }
  if (isObject(value)) return { struct_value: toStruct(value) }
  if (!isNumber(value)) return typeof value === 'string' ? { string_value: value } : { bool_value: value }
  if (!isSameNumber(value, Number(value))) throw mismatch('a number that a double holds, or a string', value)
  return { number_value: value }
}

function toAny({ '@type': url, ...fields }: JsonObject, pack: Pack): JsonObject {
  if (typeof url !== 'string' || !url.includes('/')) throw mismatch('a type URL as "@type"', url)
  const name = url.slice(url.lastIndexOf('/') + 1)
  const own = name.startsWith(PACKAGE) ? name.slice(PACKAGE.length) : ''
  const hasOwnForm = OWN_FORMS.includes(own) || WRAPPER.test(own)
  if (hasOwnForm && Object.keys(fields).join() !== 'value')
    throw new SchemaFault('', `expected "@type" and "value" for ${name}`)
  const value = pack(name, hasOwnForm ? fields['value'] : fields)
  if (value === null) throw new SchemaFault('', `the schema and its imports have no message ${quote(name)}`)
  return { type_url: url, value }
}

/** The value of an object's only key, if that is `key`. */
function only(value: unknown, key: string): unknown {
  return isObject(value) && Object.keys(value).join() === key ? value[key] : undefined
}

function isStructMessage(value: unknown): boolean {
  const fields = only(value, 'fields')
  return isObject(fields) && Object.values(fields).every(isValueMessage)
}

function isValueMessage(value: unknown): boolean {
  const member = (kind: string): unknown => only(value, `${kind}_value`) ?? only(value, `${kind}Value`)
  const isEmpty = (one: unknown): boolean => isObject(one) && Object.keys(one).length === 0
  const [number, struct, list] = [member('number'), member('struct'), member('list')]
  const items = only(list, 'values')
  return (
    member('null') === 'NULL_VALUE' ||
    member('null') === 0 ||
    isNumber(number) ||
    (typeof number === 'string' && /^(NaN|-?Infinity)$/.test(number)) ||
    typeof member('string') === 'string' ||
    typeof member('bool') === 'boolean' ||
    isEmpty(struct) ||
    isEmpty(list) ||
    isStructMessage(struct) ||
    (isList(items) && items.every(isValueMessage))
  )
}
