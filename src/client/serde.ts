/**
 * From application values to bytes and back. A serializer may return text, which the producer writes as UTF-8 straight
 * into the batch; a deserializer gets a view of the fetched bytes, which it must copy if it keeps it.
 */
import type { RecordBytes } from './consumed-bytes.ts'
import { decodeUtf8Anew } from '../bytes/utf8.ts'

/**
 * A serialized key, value or header value. Text is written as UTF-8. Null and undefined are written as null: as a value,
 * a tombstone.
 */
export type Payload = Uint8Array | string | null | undefined

/** Converts a key or value for sending. It is not called for null or undefined. */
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

/** JSON. Null is written as a Kafka null, not as the text `null`. */
export function json<T>(): Serde<T | null> {
  return {
    serialize: (value) => (value === null ? null : JSON.stringify(value)),
    deserialize: (value) =>
      value === null ? null : (JSON.parse(decodeUtf8Anew(value, 0, value.length)) as T),
  }
}
