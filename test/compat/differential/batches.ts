/** Writes record batches with any field set to any value, which the product's builder rightly cannot, and reads them back. */
import { createHash } from 'node:crypto'
import { crc32c } from '../../../src/bytes/crc32c.ts'
import { CodecSet } from '../../../src/records/compression/codec-set.ts'
import { CODEC_NAMES } from '../../../src/records/compression/codec.ts'
import { decodeRecords } from '../../../src/records/record-reader.ts'

export const HOUR = 3_600_000
export const DAY = 24 * HOUR
const STARTED = Date.now()
/** The default timestamp of records. It is well before any time that a broker assigns. */
export const T0 = STARTED - 2 * HOUR

export const LOG_APPEND_TIME = 0x08
export const TRANSACTIONAL = 0x10
export const CONTROL = 0x20
export const DELETE_HORIZON = 0x40

const codecs = new CodecSet()
for (const name of CODEC_NAMES.slice(1)) await codecs.load(name)

/** `count` records with distinct keys and ascending timestamps. */
export function someRecords(count, timestamp = T0) {
  return Array.from({ length: count }, (_, at) => ({
    key: `k${at}`,
    value: `v${at}`,
    timestamp: timestamp + at,
  }))
}

/**
 * @param records - `{ key, value, timestamp, headers, offsetDelta, attributes, padding }`, all optional.
 * @param options - Header fields; `codec`; `editRecords` and `editPayload`, which change the bytes before and after compression.
 */
export function batch(records, options = {}) {
  const { codec = 'none', editRecords = (bytes) => bytes, editPayload = (bytes) => bytes } = options
  const timestamps = records.map(({ timestamp = T0 }) => timestamp)
  const baseTimestamp = timestamps[0] ?? T0
  const plain = editRecords(Buffer.concat(records.map((each, at) => record(each, at, baseTimestamp))))
  const codecId = CODEC_NAMES.indexOf(codec)
  const payload = editPayload(codecs.getFor(codecId)?.compress(plain) ?? plain)
  const bytes = Buffer.concat([Buffer.alloc(61), payload])
  bytes.writeBigInt64BE(BigInt(options.baseOffset ?? 0), 0)
  bytes.writeInt32BE(options.length ?? bytes.length - 12, 8)
  bytes.writeInt32BE(options.leaderEpoch ?? -1, 12)
  bytes.writeInt8(options.magic ?? 2, 16)
  bytes.writeInt16BE(codecId | (options.attributes ?? 0), 21)
  bytes.writeInt32BE(options.lastOffsetDelta ?? records.length - 1, 23)
  bytes.writeBigInt64BE(BigInt(baseTimestamp), 27)
  const newest = timestamps.reduce((a, b) => (b > a ? b : a), baseTimestamp)
  bytes.writeBigInt64BE(BigInt(options.maxTimestamp ?? newest), 35)
  bytes.writeBigInt64BE(BigInt(options.producerId ?? -1), 43)
  bytes.writeInt16BE(options.producerEpoch ?? -1, 51)
  bytes.writeInt32BE(options.sequence ?? -1, 53)
  bytes.writeInt32BE(options.count ?? records.length, 57)
  bytes.writeUInt32BE(options.crc ?? crc32c(bytes, 21) >>> 0, 17)
  return bytes
}

function record(fields, index, baseTimestamp) {
  const { key = 'key', value = 'value', timestamp = T0, headers = [], offsetDelta = index } = fields
  const body = Buffer.concat([
    Buffer.of(fields.attributes ?? 0),
    varint(BigInt(timestamp) - BigInt(baseTimestamp)),
    varint(offsetDelta),
    sized(key),
    sized(value),
    varint(headers.length),
    ...headers.flat().map(sized),
    Buffer.alloc(fields.padding ?? 0),
  ])
  return Buffer.concat([varint(body.length), body])
}

function sized(text) {
  return text === null ? varint(-1) : Buffer.concat([varint(Buffer.byteLength(text)), Buffer.from(text)])
}

function varint(value) {
  let rest = BigInt.asUintN(64, (BigInt(value) << 1n) ^ (BigInt(value) >> 63n))
  const bytes = []
  for (; rest > 0x7fn; rest >>= 7n) bytes.push(Number(rest & 0x7fn) | 0x80)
  return Buffer.of(...bytes, Number(rest))
}

/** The whole batches of a Fetch response. Kafka may end with a partial batch, which clients discard. */
export function readBatches(fetched) {
  const batches = []
  let rest = Buffer.from(fetched ?? [])
  while (rest.length >= 12 && rest.length >= 12 + rest.readInt32BE(8)) {
    const bytes = rest.subarray(0, 12 + rest.readInt32BE(8))
    rest = rest.subarray(bytes.length)
    batches.push({
      baseOffset: Number(bytes.readBigInt64BE(0)),
      leaderEpoch: bytes.readInt32BE(12),
      hasValidCrc: bytes.readUInt32BE(17) === crc32c(bytes, 21) >>> 0,
      attributes: bytes.readInt16BE(21),
      lastOffsetDelta: bytes.readInt32BE(23),
      maxTimestamp: showTime(Number(bytes.readBigInt64BE(35))),
      producerId: Number(bytes.readBigInt64BE(43)),
      producerEpoch: bytes.readInt16BE(51),
      sequence: bytes.readInt32BE(53),
      content: showRecords(bytes),
    })
  }
  return batches
}

function showRecords(bytes) {
  try {
    return Array.from(decodeRecords(bytes, codecs), ({ offset, timestamp, key, value, headers }) => {
      const pairs = [{ key, value }, ...headers].map(
        (pair) => `${showBytes(pair.key)}=${showBytes(pair.value)}`,
      )
      return `${offset} ${showTime(timestamp)} ${pairs.join(' ')}`
    }).join('; ')
  } catch {
    return `unreadable ${showBytes(bytes.subarray(61))}`
  }
}

export function showBytes(bytes) {
  if (bytes === null) return null
  const text = Buffer.from(bytes).toString('latin1')
  return /^[ -~]{0,40}$/.test(text)
    ? `'${text}'`
    : createHash('sha256').update(bytes).digest('hex').slice(0, 16)
}

/** A timestamp in a form that is the same for both clusters and in every run. */
export function showTime(ms) {
  if (ms >= STARTED && ms <= Date.now()) return 'now'
  if (Math.abs(ms - T0) > 1000 * DAY) return ms
  return ms < T0 ? `T0${ms - T0}` : `T0+${ms - T0}`
}
