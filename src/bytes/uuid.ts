/**
 * UUIDs as text: the 16 bytes in base64 for URLs without padding, 22 characters, as Kafka prints them.
 *
 * In memory a UUID is this text, so that it compares with `===` and serves as a key of a Map.
 * Invariant: each UUID has exactly one text form, because the 4 unused bits of the last character must be zero.
 */
import { ByteMemo } from './byte-memo.ts'
import { EncodeError } from './encode-error.ts'

/** Bytes of a UUID on the wire. */
export const UUID_BYTES = 16
/** All bytes zero: the protocol's way to say "none". */
export const ZERO_UUID = 'AAAAAAAAAAAAAAAAAAAAAA'

const TEXT_LENGTH = 22
const ALPHABET = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_'
const INVALID = 0xff
/** The base64url value of each ASCII character, or `INVALID` if it is not in the alphabet. */
const VALUES = new Uint8Array(128).fill(INVALID)
for (let value = 0; value < ALPHABET.length; value++) VALUES[ALPHABET.charCodeAt(value)] = value

const memo = new ByteMemo(encodeText)
/** Caches the bytes of UUIDs that were written, because requests name the same topics repeatedly. It is cleared when full. */
const written = new Map<string, Uint8Array>()
/** The most UUIDs whose encoded bytes are cached. The full cache takes about 250 KiB. */
const WRITTEN_COUNT_MAX = 1024

/** The text of the 16 bytes at `position`, all of which must lie within `bytes`. */
export function uuidToText(bytes: Uint8Array, position = 0): string {
  return memo.get(bytes, position, position + UUID_BYTES)
}

/** Whether `text` is the text of a UUID. */
export function isUuidText(text: string): boolean {
  if (text.length !== TEXT_LENGTH) return false
  for (let index = 0; index < TEXT_LENGTH; index++) if (valueAt(text, index) === INVALID) return false
  return (valueAt(text, TEXT_LENGTH - 1) & 0x0f) === 0
}

/**
 * Writes the 16 bytes of a UUID at `position`; the caller has reserved the space.
 *
 * @throws {EncodeError} `ENCODE_FAILED` when `text` is no UUID; nothing is written then.
 */
export function writeUuid(bytes: Uint8Array, position: number, text: string): void {
  let known = written.get(text)
  if (known === undefined) {
    known = new Uint8Array(UUID_BYTES)
    decodeText(known, text)
    if (written.size === WRITTEN_COUNT_MAX) written.clear()
    written.set(text, known)
  }
  bytes.set(known, position)
}

function decodeText(bytes: Uint8Array, text: string): void {
  if (!isUuidText(text))
    throw new EncodeError(
      `Cannot encode a UUID: ${JSON.stringify(text)}, expected 22 characters of base64url`,
    )
  let position = 0
  for (let index = 0; index < 20; index += 4) {
    const bits =
      (valueAt(text, index) << 18) |
      (valueAt(text, index + 1) << 12) |
      (valueAt(text, index + 2) << 6) |
      valueAt(text, index + 3)
    bytes[position++] = bits >> 16
    bytes[position++] = bits >> 8
    bytes[position++] = bits
  }
  bytes[position] = (valueAt(text, 20) << 2) | (valueAt(text, 21) >> 4)
}

function encodeText(bytes: Uint8Array, start: number): string {
  const values: number[] = []
  for (let position = start; position < start + 15; position += 3) {
    const bits = (bytes[position]! << 16) | (bytes[position + 1]! << 8) | bytes[position + 2]!
    values.push(bits >> 18, (bits >> 12) & 63, (bits >> 6) & 63, bits & 63)
  }
  const last = bytes[start + 15]!
  values.push(last >> 2, (last & 3) << 4)
  // Build one flat string: V8 would keep a concatenation as a tree, which slows every comparison.
  return String.fromCharCode.apply(
    null,
    values.map((value) => ALPHABET.charCodeAt(value)),
  )
}

function valueAt(text: string, index: number): number {
  const unit = text.charCodeAt(index)
  return unit < 128 ? VALUES[unit]! : INVALID
}
