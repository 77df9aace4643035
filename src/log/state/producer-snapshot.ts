/**
 * The producer snapshot format. `<offset>.snapshot` holds the state after all batches below that offset.
 *
 *   snapshot := version: int16 = 1 | crc: uint32 | count: int32 | entry × count | trailer
 *   trailer  := offset: int64 | owner: uint32 | earlier × count | the section of snapshot-transactions.ts
 *   entry    := producerId: int64 | producerEpoch: int16 | lastSequence: int32 | lastOffset: int64 | offsetDelta: int32
 *               | timestamp: int64 | coordinatorEpoch: int32 | currentTransactionFirstOffset: int64      46 bytes
 *   earlier  := lastWrittenOffset: int64 | count: uint8 | batch × count
 *   batch    := lastSequence: int32 | lastOffset: int64 | offsetDelta: int32 | timestamp: int64           24 bytes, oldest first
 *
 * Big-endian. Up to the trailer this is Kafka's version 1, which stores only a producer's last batch. The trailer adds,
 * in entry order, the four earlier batches and the last written offset, which orders eviction, so the state is restored
 * exactly (docs/development/faults.md P2). Kafka ignores the trailer and writes none, so each reads the other's files.
 *
 * `offset` repeats the file name, and `owner` is the CRC-32C of the topic id and partition. They detect a misplaced
 * snapshot (ST-4).
 *
 * `crc` is the CRC-32C of all bytes after it. A torn, empty or corrupt file counts as missing, and the state is rebuilt
 * from an older snapshot or the log start. A file is written atomically and never changed. Control plane.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { BATCHES_KEPT, ProducerEntry, ProducerState } from './producer-state.ts'
import { decodeTransactionSection, encodeTransactionSection } from './snapshot-transactions.ts'
import type { IndexChecksum } from '../transactions/transaction-index.ts'

const VERSION = 1
const CRC_POSITION = 2
const CRC_RANGE_START = 6
const ENTRIES_POSITION = 10
const ENTRY_BYTES = 46
const TRAILER_HEADER_BYTES = 12
const EARLIER_HEADER_BYTES = 9
const BATCH_BYTES = 24
/** Null unless the value is -1 or a non-negative safe integer. */
const toSafeNumber = (value: bigint): number | null =>
  value >= -1n && value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : null

export interface SnapshotIdentity {
  readonly topicId: string
  readonly partition: number
  /** The snapshot covers the batches below this offset. */
  readonly offset: number
}

export interface ProducerSnapshot {
  readonly state: ProducerState
  /** Checksums of the transaction indexes, covering every abort marker below the snapshot's offset. Null in a file that Kafka wrote. */
  readonly indexChecksums: readonly IndexChecksum[] | null
}

export function encodeProducerSnapshot(
  state: ProducerState,
  identity: SnapshotIdentity,
  checksums: readonly IndexChecksum[] = [],
): Uint8Array {
  const section = encodeTransactionSection({ checksums, unreplicated: state.transactions.unreplicated })
  const entries = [...state.entries()]
  const size = entries.reduce(
    (sum, entry) => sum + ENTRY_BYTES + EARLIER_HEADER_BYTES + Math.max(0, entry.count - 1) * BATCH_BYTES,
    ENTRIES_POSITION + TRAILER_HEADER_BYTES + section.length,
  )
  const bytes = new Uint8Array(size)
  const view = new DataView(bytes.buffer)
  view.setInt16(0, VERSION)
  view.setInt32(CRC_RANGE_START, entries.length)
  let position = ENTRIES_POSITION
  for (const entry of entries) {
    const last =
      entry.count > 0
        ? entry.batchAt(entry.count - 1)
        : { lastSequence: -1, lastOffset: -1, offsetDelta: 0, timestampMs: entry.lastTimestampMs }
    view.setBigInt64(position, BigInt(entry.producerId))
    view.setInt16(position + 8, entry.epoch)
    view.setInt32(position + 10, last.lastSequence)
    view.setBigInt64(position + 14, BigInt(last.lastOffset))
    view.setInt32(position + 22, last.offsetDelta)
    view.setBigInt64(position + 26, BigInt(last.timestampMs))
    view.setInt32(position + 34, entry.coordinatorEpoch)
    view.setBigInt64(position + 38, BigInt(entry.transactionFirstOffset))
    position += ENTRY_BYTES
  }
  view.setBigInt64(position, BigInt(identity.offset))
  view.setUint32(position + 8, ownerOf(identity))
  position += TRAILER_HEADER_BYTES
  for (const entry of entries) {
    const earlierCount = Math.max(0, entry.count - 1)
    view.setBigInt64(position, BigInt(entry.lastOffset))
    view.setUint8(position + 8, earlierCount)
    position += EARLIER_HEADER_BYTES
    for (let index = 0; index < earlierCount; index++) {
      const batch = entry.batchAt(index)
      view.setInt32(position, batch.lastSequence)
      view.setBigInt64(position + 4, BigInt(batch.lastOffset))
      view.setInt32(position + 12, batch.offsetDelta)
      view.setBigInt64(position + 16, BigInt(batch.timestampMs))
      position += BATCH_BYTES
    }
  }
  bytes.set(section, position)
  view.setUint32(CRC_POSITION, crc32c(bytes, CRC_RANGE_START))
  return bytes
}

/**
 * @param identity - The snapshot that the file must hold.
 * @param nowMs - The monotonic time from which producer expiry counts.
 * @returns Null if the bytes are invalid. Never throws, and allocates at most a small multiple of the input.
 */
export function decodeProducerSnapshot(
  bytes: Uint8Array,
  identity: SnapshotIdentity,
  countMax: number,
  nowMs: number,
): ProducerSnapshot | null {
  if (bytes.length < ENTRIES_POSITION) return null
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getInt16(0) !== VERSION) return null
  if (view.getUint32(CRC_POSITION) !== crc32c(bytes, CRC_RANGE_START)) return null
  const count = view.getInt32(CRC_RANGE_START)
  const trailerPosition = ENTRIES_POSITION + count * ENTRY_BYTES
  if (count < 0 || trailerPosition > bytes.length) return null
  const hasTrailer = trailerPosition < bytes.length
  const state = new ProducerState(countMax)
  const openOffsets: number[] = []
  let position = trailerPosition
  if (hasTrailer) {
    if (position + TRAILER_HEADER_BYTES > bytes.length) return null
    if (!hasIdentity(view, position, identity)) return null
    position += TRAILER_HEADER_BYTES
  }
  for (let index = 0; index < count; index++) {
    const at = ENTRIES_POSITION + index * ENTRY_BYTES
    const producerId = toSafeNumber(view.getBigInt64(at))
    const lastOffset = toSafeNumber(view.getBigInt64(at + 14))
    const timestampMs = toSafeNumber(view.getBigInt64(at + 26))
    const transactionFirstOffset = toSafeNumber(view.getBigInt64(at + 38))
    if (producerId === null || lastOffset === null || timestampMs === null || transactionFirstOffset === null)
      return null
    const entry = new ProducerEntry(producerId, view.getInt16(at + 8), nowMs)
    entry.coordinatorEpoch = view.getInt32(at + 34)
    entry.transactionFirstOffset = transactionFirstOffset
    entry.lastOffset = lastOffset
    entry.lastTimestampMs = timestampMs
    if (transactionFirstOffset >= 0) openOffsets.push(transactionFirstOffset)
    if (hasTrailer) {
      if (position + EARLIER_HEADER_BYTES > bytes.length) return null
      const lastWrittenOffset = toSafeNumber(view.getBigInt64(position))
      const earlierCount = view.getUint8(position + 8)
      position += EARLIER_HEADER_BYTES
      if (lastWrittenOffset === null || earlierCount >= BATCHES_KEPT) return null
      if (position + earlierCount * BATCH_BYTES > bytes.length) return null
      entry.lastOffset = lastWrittenOffset
      for (let batch = 0; batch < earlierCount; batch++, position += BATCH_BYTES) {
        const batchLastOffset = toSafeNumber(view.getBigInt64(position + 4))
        const batchTimestampMs = toSafeNumber(view.getBigInt64(position + 16))
        if (batchLastOffset === null || batchTimestampMs === null) return null
        entry.push(view.getInt32(position), batchLastOffset, view.getInt32(position + 12), batchTimestampMs)
      }
    }
    const lastSequence = view.getInt32(at + 10)
    if (lastSequence >= 0) entry.push(lastSequence, lastOffset, view.getInt32(at + 22), timestampMs)
    state.restore(entry)
  }
  const section = decodeTransactionSection(bytes.subarray(position))
  if (section === null) return null
  state.transactions.restore(openOffsets, section.unreplicated)
  return { state, indexChecksums: hasTrailer ? section.checksums : null }
}

function ownerOf({ topicId, partition }: SnapshotIdentity): number {
  return crc32c(new TextEncoder().encode(`${topicId}-${partition}`))
}

function hasIdentity(view: DataView, position: number, identity: SnapshotIdentity): boolean {
  return (
    view.getBigInt64(position) === BigInt(identity.offset) &&
    view.getUint32(position + 8) === ownerOf(identity)
  )
}
