/** Encodes and decodes the keys and values of coordinator records. */
import type { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter } from '../bytes/byte-writer.ts'
import { DecodeError } from '../bytes/decode-error.ts'
import { joinBytes } from '../bytes/join-bytes.ts'
import { decodeMessage, encodeMessage } from '../protocol/schema/codec.ts'
import type { Message } from '../protocol/schema/fields.ts'

/** Encodes a key prefixed with its record type, or a value prefixed with its version. */
export function encodePrefixed(prefix: number, schema: Message, version: number, body: unknown): Uint8Array {
  const writer = new ByteWriter()
  // Clients may commit any int64 as an offset.
  writer.allowsUnsafeIntegers = true
  writer.int16(prefix)
  encodeMessage(schema, version, body as never, writer)
  return joinBytes(writer.finish())
}

export function decodeWhole(schema: Message, version: number, reader: ByteReader): unknown {
  const body: unknown = decodeMessage(schema, version, reader)
  if (reader.remaining > 0) {
    throw new DecodeError(
      `${schema.name} v${version} is malformed: ${reader.remaining} bytes follow it`,
      reader.position,
    )
  }
  return body
}
