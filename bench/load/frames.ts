/**
 * A Produce request that is written by hand, for load that must cost the client as little as possible. Its version is an old one
 * without compact fields, which is short to write down.
 *
 *   frame   := size: int32 | api key: int16 | version: int16 | correlation id: int32 | client id: string | body
 *   string  := size: int16 | UTF-8        bytes := size: int32 | bytes        all big-endian
 *
 * A record batch is of version 2 (KIP-98); its CRC-32C covers everything from the attributes on.
 */
import { crc32c } from './crc32c.ts'

const PRODUCE = { key: 0, version: 7 }
const CLIENT_ID = 'bench'

/** Bytes of a frame before its size counts. */
export const SIZE_BYTES = 4

/** Produces `records`, whatever is in them, with acks all. */
export function produceFrame(topic: string, partition: number, records: Buffer): Buffer {
  const timeoutMs = 30_000
  const noTransaction = int16(-1)
  return frame(PRODUCE, [
    ...[noTransaction, int16(-1), int32(timeoutMs)],
    ...[int32(1), text(topic)],
    ...[int32(1), int32(partition, records.length), records],
  ])
}

/** A batch of records without keys, from a producer without an id. @param timestampMs - Since the Unix epoch. */
export function recordBatch(values: readonly Buffer[], timestampMs: number): Buffer {
  const noKey = varint(-1)
  const noHeaders = varint(0)
  const records = values.flatMap((value, index) => {
    const body = Buffer.concat([
      Buffer.of(0),
      varint(0),
      varint(index),
      noKey,
      varint(value.length),
      value,
      noHeaders,
    ])
    return [varint(body.length), body]
  })
  const [attributes, lastOffsetDelta] = [0, values.length - 1]
  const checked = Buffer.concat([
    ...[int16(attributes), int32(lastOffsetDelta), int64(timestampMs), int64(timestampMs)],
    ...[int64(-1), int16(-1), int32(-1)], // producer id, epoch, sequence
    ...[int32(values.length), ...records],
  ])
  const [leaderEpoch, magic] = [-1, 2]
  const covered = Buffer.concat([int32(leaderEpoch), Buffer.of(magic), int32(crc32c(checked)), checked])
  return Buffer.concat([int64(0), int32(covered.length), covered])
}

function frame({ key, version }: { key: number; version: number }, body: readonly Buffer[]): Buffer {
  const correlationId = 0
  const content = Buffer.concat([int16(key), int16(version), int32(correlationId), text(CLIENT_ID), ...body])
  return Buffer.concat([int32(content.length), content])
}

function text(value: string): Buffer {
  return Buffer.concat([int16(Buffer.byteLength(value)), Buffer.from(value)])
}

function int16(value: number): Buffer {
  const bytes = Buffer.alloc(2)
  bytes.writeInt16BE(value)
  return bytes
}

function int32(...values: readonly number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length)
  for (const [index, value] of values.entries()) bytes.writeInt32BE(value | 0, 4 * index)
  return bytes
}

function int64(value: number): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(value))
  return bytes
}

/** Zig-zag and seven bits a byte, the lowest first. @param value - An int32. */
function varint(value: number): Buffer {
  const bytes: number[] = []
  let rest = ((value << 1) ^ (value >> 31)) >>> 0
  for (; rest > 0x7f; rest >>>= 7) bytes.push((rest & 0x7f) | 0x80)
  return Buffer.from([...bytes, rest])
}
