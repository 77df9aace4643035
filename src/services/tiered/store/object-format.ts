/**
 * The envelope of everything in the bucket except record batches.
 *
 *   object := "MLRC" | version: int16 | body | crc: uint32
 *
 * The body is a declared message in that version, and the CRC-32C covers all bytes before it.
 */
import { ByteReader } from '../../../bytes/byte-reader.ts'
import { ByteWriter } from '../../../bytes/byte-writer.ts'
import { crc32c } from '../../../bytes/crc32c.ts'
import { DecodeError } from '../../../bytes/decode-error.ts'
import { ObjectStoreError, type ObjectStore } from '../../../env/object-store.ts'
import { decodeMessage, encodeMessage } from '../../../protocol/schema/codec.ts'
import type { Infer, InferInput, Message, Shape } from '../../../protocol/schema/fields.ts'
import { int16At, setInt32At, uint32At } from '../../../records/integers.ts'

const MAGIC = 0x4d4c5243
const VERSION = 0
const HEADER_BYTES = 6
const CRC_BYTES = 4

export const FORMAT = { versions: '0', flexible: '0+' } as const

export function encodeObject<S extends Shape>(schema: Message<S>, body: InferInput<Message<S>>): Uint8Array {
  const writer = new ByteWriter()
  writer.int32(MAGIC)
  writer.int16(VERSION)
  encodeMessage(schema, VERSION, body, writer)
  const chunks = writer.finish()
  const bytes = new Uint8Array(totalBytes(chunks) + CRC_BYTES)
  let position = 0
  for (const chunk of chunks) {
    bytes.set(chunk, position)
    position += chunk.length
  }
  setInt32At(bytes, position, crc32c(bytes, 0, position))
  return bytes
}

/** @param url - The object's URL, for the error message. @throws {ObjectStoreError} `OBJECT_CORRUPT` */
export function decodeObject<S extends Shape>(
  schema: Message<S>,
  bytes: Uint8Array,
  url: string,
): Infer<Message<S>> {
  const end = bytes.length - CRC_BYTES
  if (end < HEADER_BYTES || uint32At(bytes, 0) !== MAGIC || uint32At(bytes, end) !== crc32c(bytes, 0, end))
    throw corruptObject(url, 'it does not match its checksum')
  if (int16At(bytes, 4) !== VERSION) throw corruptObject(url, 'a newer release wrote it')
  try {
    return decodeMessage(schema, VERSION, new ByteReader(bytes.subarray(HEADER_BYTES, end)))
  } catch (error) {
    throw error instanceof DecodeError ? corruptObject(url, error.message) : error
  }
}

export async function readObject<S extends Shape>(
  store: ObjectStore,
  key: string,
  schema: Message<S>,
): Promise<Infer<Message<S>>> {
  return decodeObject(schema, await store.get(key), `${store.url}/${key}`)
}

export function corruptObject(url: string, cause: string): ObjectStoreError {
  return new ObjectStoreError('OBJECT_CORRUPT', `Cannot read ${url}: ${cause}`)
}

/** Whether retrying cannot help, because the object is missing or corrupt. */
export function isObjectLost(
  error: unknown,
): error is ObjectStoreError & { readonly code: 'OBJECT_NOT_FOUND' | 'OBJECT_CORRUPT' } {
  return error instanceof ObjectStoreError && ['OBJECT_NOT_FOUND', 'OBJECT_CORRUPT'].includes(error.code)
}

/** Resolves with null in place of a missing or corrupt object. */
export function unlessLost<T>(reading: Promise<T>): Promise<T | null> {
  return reading.catch((error: unknown) => {
    if (isObjectLost(error)) return null
    throw error
  })
}

/** The positions in `bytes` at which an object may begin, the last first. */
export function* objectStartsIn(bytes: Uint8Array): Generator<number> {
  for (let at = bytes.length - HEADER_BYTES - CRC_BYTES; at >= 0; at--)
    if (uint32At(bytes, at) === MAGIC) yield at
}

export function totalBytes(chunks: readonly Uint8Array[]): number {
  return chunks.reduce((sum, chunk) => sum + chunk.length, 0)
}
