/**
 * The record files of format 1, before compression. Integers are big-endian. Data plane.
 *
 *   record := size: int32 | offset: int64 | timestamp: int64 | key: bytes | value: bytes
 *             | headerCount: int32 | { key: bytes | value: bytes } …
 *   bytes  := length: int32 | data          length -1 is null
 *
 * `size` counts what follows it. The file's SHA-256 covers everything, and the manifest holds the format version.
 */
import type { RecordHeader } from '../../records/batch-builder.ts'
import type { RecordView } from '../../records/record-reader.ts'

export type SavedRecord = RecordView

const LENGTH_BYTES = 4
const FIXED_BYTES = 8 + 8 + 3 * LENGTH_BYTES
/** The size limit of a record, which no batch can exceed. It bounds the memory allocated for a forged size field. */
const RECORD_BYTES_MAX = 2 ** 29

export class MalformedRecords extends Error {}

/** The size of the record in format 1, which is larger than its size in a batch. */
export function encodedSize({ key, value, headers }: SavedRecord): number {
  let size = LENGTH_BYTES + FIXED_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  for (const header of headers)
    size += 2 * LENGTH_BYTES + Buffer.byteLength(header.key) + (header.value?.length ?? 0)
  return size
}

export function encodeRecords(records: readonly SavedRecord[]): Buffer {
  const buffer = Buffer.allocUnsafe(records.reduce((sum, record) => sum + encodedSize(record), 0))
  let position = 0
  const writeBytes = (bytes: Uint8Array | null): void => {
    position = buffer.writeInt32BE(bytes?.length ?? -1, position)
    if (bytes === null) return
    buffer.set(bytes, position)
    position += bytes.length
  }
  for (const record of records) {
    position = buffer.writeInt32BE(encodedSize(record) - LENGTH_BYTES, position)
    position = writeInt64(buffer, record.offset, position)
    position = writeInt64(buffer, record.timestamp, position)
    writeBytes(record.key)
    writeBytes(record.value)
    position = buffer.writeInt32BE(record.headers.length, position)
    for (const header of record.headers) {
      writeBytes(Buffer.from(header.key))
      writeBytes(header.value)
    }
  }
  return buffer
}

/** Decodes a stream in chunks of any size. Records are views of the chunks. @throws {MalformedRecords} */
export async function* decodeRecords(chunks: AsyncIterable<Buffer>): AsyncGenerator<SavedRecord[]> {
  for await (const frames of splitFrames(chunks, LENGTH_BYTES, FIXED_BYTES, 'record'))
    yield frames.map((frame) => decodeRecord(frame, LENGTH_BYTES, frame.length))
}

/**
 * Splits a stream into frames. Each starts with a prefix that ends with the size of the rest, as an int32.
 *
 * @throws {MalformedRecords}
 */
export async function* splitFrames(
  chunks: AsyncIterable<Buffer>,
  prefixBytes: number,
  sizeMin: number,
  noun: string,
): AsyncGenerator<Buffer[]> {
  let pending: Buffer[] = []
  let pendingBytes = 0
  let neededBytes = prefixBytes
  for await (const chunk of chunks) {
    pending.push(chunk)
    pendingBytes += chunk.length
    if (pendingBytes < neededBytes) continue
    const buffer = Buffer.concat(pending)
    const frames: Buffer[] = []
    let position = 0
    for (;;) {
      neededBytes = prefixBytes
      if (buffer.length - position < neededBytes) break
      const size = buffer.readInt32BE(position + prefixBytes - LENGTH_BYTES)
      if (size < sizeMin || size > RECORD_BYTES_MAX)
        throw new MalformedRecords(`a ${noun} claims ${size} bytes`)
      neededBytes += size
      if (buffer.length - position < neededBytes) break
      frames.push(buffer.subarray(position, position + neededBytes))
      position += neededBytes
    }
    pending = [buffer.subarray(position)]
    pendingBytes = buffer.length - position
    if (frames.length > 0) yield frames
  }
  if (pendingBytes > 0) throw new MalformedRecords(`its last ${noun} is incomplete`)
}

function decodeRecord(buffer: Buffer, start: number, end: number): SavedRecord {
  let position = start + 16
  const malformed = (): Error => new MalformedRecords('the fields of a record do not match its size')
  const readLength = (): number => {
    if (end - position < LENGTH_BYTES) throw malformed()
    const length = buffer.readInt32BE(position)
    position += LENGTH_BYTES
    if (length < -1 || length > end - position) throw malformed()
    return length
  }
  const readBytes = (): Buffer | null => {
    const length = readLength()
    if (length < 0) return null
    position += length
    return buffer.subarray(position - length, position)
  }
  const key = readBytes()
  const value = readBytes()
  const headers: RecordHeader[] = []
  for (let left = readLength(); left > 0; left--) {
    const name = readBytes()
    if (name === null) throw malformed()
    headers.push({ key: name.toString(), value: readBytes() })
  }
  if (position !== end) throw malformed()
  return { offset: readInt64(buffer, start), timestamp: readInt64(buffer, start + 8), key, value, headers }
}

function writeInt64(buffer: Buffer, value: number, position: number): number {
  const high = Math.floor(value / 2 ** 32)
  // Clamp the high word, because the client rounds the largest 64-bit timestamps up to 2^63.
  buffer.writeInt32BE(Math.min(high, 2 ** 31 - 1), position)
  return buffer.writeUInt32BE(value - high * 2 ** 32, position + 4)
}

function readInt64(buffer: Buffer, position: number): number {
  return buffer.readInt32BE(position) * 2 ** 32 + buffer.readUInt32BE(position + 4)
}
