/**
 * From application values to bytes and back. A serializer may return text, which the producer writes as UTF-8 straight
 * into the batch; a deserializer gets a view of the fetched bytes, which it must copy if it keeps it.
 */
import {
  hidesContents,
  isOpaque,
  isPlain,
  isPromise,
  isThenable,
  showsNothing,
  tagOf,
} from '../base/object-contents.ts'
import { storedEntries } from '../base/stored-getters.ts'
import { deferred, withAsyncTwin } from './async-serde.ts'
import { checkOptions, flag } from './check-options.ts'
import { ClientError } from './client-error.ts'
import type { RecordBytes } from './consumed-bytes.ts'
import { isStandardSchema, validate, type StandardSchema } from './standard-schema.ts'
import { decodeUtf8Anew } from '../bytes/utf8.ts'

/**
 * A serialized key, value or header value. Text is written as UTF-8. Null and undefined are written as null: as a value,
 * a tombstone.
 */
export type Payload = Uint8Array | string | null | undefined

/** Converts a key or value for sending. It is not called for null or undefined, and may reuse the buffer that it returns. */
export type Serializer<T> = (value: T) => Payload
/** Converts a consumed key or value. `bytes` is a view of the fetch response: copy it to keep it for long. */
export type Deserializer<T> = (bytes: RecordBytes | null) => T

/** A serializer and a deserializer for one type. */
export interface Serde<T> {
  readonly serialize: Serializer<T>
  readonly deserialize: Deserializer<T>
}

/** The default: sends bytes or text, and returns bytes. */
export const bytes: { serialize: Serializer<Payload>; deserialize: Deserializer<RecordBytes | null> } = {
  serialize: (value) => value,
  deserialize: (value) => value,
}

/** UTF-8 text. */
export const text: Serde<string | null> = {
  serialize: (value) => value,
  deserialize: (value) => (value === null ? null : decodeUtf8Anew(value, 0, value.length)),
}

/** Options of `json()`. */
export interface JsonOptions {
  /** Whether an object that would become `{}` is stored with the values of its getters. If false, it is stored as `{}`. Default true. */
  readonly getters?: boolean | undefined
}

const GETTERS_ADVICE =
  'Give the class a toJSON method to choose what is stored, or use json({ getters: false })'

/**
 * JSON that is checked against a Standard Schema, such as one of Zod, Valibot or ArkType. A producer takes the schema's input, and
 * writes it only if its JSON form is valid. A consumer gets the schema's output. Null is a tombstone, and is not checked.
 *
 * A mismatch is a `CLIENT_BAD_FORMAT` that lists the issues. The schema may be asynchronous, except with `client.keys()` and for the
 * key of a table.
 */
export function json<Input, Output = Input>(
  schema: StandardSchema<Input, Output>,
  options?: JsonOptions,
): { readonly serialize: Serializer<Input | null>; readonly deserialize: Deserializer<Output | null> }
/** @hidden Without parameters, `json<T>` can be a callback, as in `topics.map(json<T>)`. */
export function json<T>(): Serde<T | null>
/**
 * JSON, as `JSON.stringify` writes it. Null is written as a Kafka null, not as the text `null`. A promise is rejected.
 * An object that would become `{}` has its getters read, with one warning for its class, or is rejected if it is a
 * `Map` or the like.
 */
// eslint-disable-next-line @typescript-eslint/unified-signatures -- See the previous signature.
export function json<T>(options?: JsonOptions): Serde<T | null>
export function json(first?: StandardSchema | JsonOptions, second?: JsonOptions): Serde<unknown> {
  const options = isStandardSchema(first) ? second : first
  // When `json` is a callback of `map`, it receives an item and its index. The item is then not validated as options.
  const isCallback = typeof second === 'number'
  if (options && isPlain(options) && !isCallback)
    checkOptions('the options of json', options, { getters: true })
  const readsGetters = flag('getters', options?.getters ?? true)
  if (isStandardSchema(first)) return checkedJson(first, readsGetters)
  return {
    serialize: (value) => (value === null ? null : stringify(value, readsGetters)),
    deserialize: (value) => (value === null ? null : parse(value)),
  }
}

function checkedJson(schema: StandardSchema, readsGetters: boolean): Serde<unknown> {
  return {
    serialize: withAsyncTwin<unknown>((value) => {
      if (value === null) return null
      const written = stringify(value, readsGetters)
      // Validate the value as it is after parsing its JSON text, because that is what consumers validate. There, a `Date` is a
      // string and `NaN` is null.
      const result = validate(schema, written === undefined ? undefined : JSON.parse(written))
      return 'value' in result ? written : result.then(() => written)
    }),
    deserialize: (bytes) => {
      if (bytes === null) return null
      const result = validate(schema, parse(bytes))
      return 'value' in result ? result.value : deferred(result.then(({ value }) => value))
    },
  }
}

function parse(bytes: Uint8Array): unknown {
  return JSON.parse(decodeUtf8Anew(bytes, 0, bytes.length))
}

/** Rejects a function or a symbol. `JSON.stringify` returns undefined for them, which would be sent as a tombstone. */
function refuseAccidentalTombstone(value: unknown): void {
  if (typeof value !== 'function' && typeof value !== 'symbol') return
  const message = `Cannot encode the value as JSON: it is a ${typeof value}. Give data, or null for a tombstone`
  throw new ClientError('CLIENT_BAD_FORMAT', message)
}

function stringify(value: unknown, readsGetters: boolean): string | undefined {
  const written = JSON.stringify(value) as string | undefined
  if (written === undefined) {
    refuseAccidentalTombstone(value)
    return undefined
  }
  if (!written.includes('{}') && !isPromise(value)) return written
  const refuse = (cause: string): never => {
    throw new ClientError('CLIENT_BAD_FORMAT', `Cannot encode the value as JSON: ${cause}`)
  }
  // Make only one copy of each object, so that `JSON.stringify` still detects a cycle.
  const copies = new Map<object, object>()
  return JSON.stringify(value, (_key, item: unknown) => {
    if (typeof item !== 'object' || item === null || Array.isArray(item)) return item
    if (showsNothing(item) && !isOpaque(item)) {
      if (!readsGetters) return item
      if (!copies.has(item)) copies.set(item, Object.fromEntries(storedEntries(item, GETTERS_ADVICE)))
      return copies.get(item)
    }
    if (!isPromise(item) && !hidesContents(item)) return item
    if (isThenable(item)) refuse('it holds a promise. Await it first')
    // Within a larger value, reject only a `Map` or a `Set`. Other built-in objects are often handles that are not meant to be stored.
    if (written !== '{}' && !['Map', 'Set'].includes(tagOf(item))) return item
    const isEmpty = 'size' in item && item.size === 0
    return isEmpty
      ? item
      : refuse(`an instance of ${tagOf(item)} would become {}. Give a plain object or an array`)
  })
}
