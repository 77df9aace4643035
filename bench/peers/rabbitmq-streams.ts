/**
 * Prepares a load on RabbitMQ Streams. Frames are encoded once, as sub-entries of hundreds of records. An entry's ID is the number of its
 * records, so that confirmations add up to records. IDs need not differ, because a publisher without a name is not checked for duplicates.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { patternedBytes } from '../core/pattern.ts'
import { PUBLISHER, type RabbitConnection } from './rabbitmq-connection.ts'
import { encodeEntry, encodePublish } from './rabbitmq-frames.ts'
import { REPLICAS } from './system.ts'

/** Bytes of values that are sent again and again. */
export const CHUNK_BYTES = 2 ** 20
/** Records of a sub-entry: 72 kB of 100 B, and at 1 KiB half of what a frame may hold. */
const SUB_ENTRY_RECORDS_MAX = 700
const SUB_ENTRIES_MAX = 8
/** Bytes of a frame's values; the server takes no frame over 1 MiB unless told to. */
const FRAME_VALUE_BYTES_MAX = 600 * 2 ** 10
const REPLICAS_MS_MAX = 30_000
const POLL_MS = 50

interface PublishFrame {
  readonly bytes: Buffer
  readonly records: number
}

/** @returns The port of the server that leads, once all replicas are there. */
export async function awaitReplicas(admin: RabbitConnection, stream: string): Promise<number> {
  const endMs = performance.now() + REPLICAS_MS_MAX
  for (;;) {
    const { leaderPort, replicas } = await admin.findTopology(stream)
    if (leaderPort !== null && replicas === REPLICAS) return leaderPort
    if (performance.now() > endMs) {
      throw new Error(`Cannot create a stream in RabbitMQ: it has ${replicas} replicas, expected ${REPLICAS}`)
    }
    await sleep(POLL_MS)
  }
}

/** The values of a chunk, as frames of about equal size. */
export function framesOf(recordBytes: number): PublishFrame[] {
  const source = patternedBytes(CHUNK_BYTES)
  const values = Array.from({ length: Math.floor(CHUNK_BYTES / recordBytes) }, (_, index) =>
    source.subarray(index * recordBytes, (index + 1) * recordBytes),
  )
  const entries = cut(values, SUB_ENTRY_RECORDS_MAX).map((part) => ({
    id: part.length,
    entry: encodeEntry(part, true),
  }))
  const bytesEach = entries[0]!.id * recordBytes
  const countMax = Math.min(SUB_ENTRIES_MAX, Math.floor(FRAME_VALUE_BYTES_MAX / bytesEach))
  return cut(entries, countMax).map((part) => ({
    bytes: encodePublish(PUBLISHER, part),
    records: part.reduce((sum, { id }) => sum + id, 0),
  }))
}

/** In as few parts of at most `countMax` as there can be, none smaller than another by more than their number. */
function cut<T>(all: readonly T[], countMax: number): T[][] {
  const each = Math.ceil(all.length / Math.ceil(all.length / countMax))
  return Array.from({ length: Math.ceil(all.length / each) }, (_, index) =>
    all.slice(index * each, (index + 1) * each),
  )
}
