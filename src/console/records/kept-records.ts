/** Which records a page keeps, and how much memory they may take. */
import type { ConsumerOptions, ConsumerRecord } from '../../browser.ts'
import type { KeyFormat } from './keys.ts'
import type { Search } from './search.ts'

export interface RecordSelection {
  readonly topic: string
  readonly partitions: readonly number[]
  /** Null for all records. */
  readonly search: Search | null
  readonly keyFormat: KeyFormat
  readonly isolation: 'read_uncommitted' | 'read_committed'
}

/** The memory limit for the kept records. A single record above the limit is still shown. */
export const KEPT_BYTES_MAX = 16 * 1024 * 1024

/** The estimated memory overhead of a record or header, so that many empty headers also count toward the limit. */
const OBJECT_BYTES = 160

export const FETCH_LIMITS = {
  prefetchBytesMax: 8 * 1024 * 1024,
  partitionBytesMax: 512 * 1024,
} satisfies ConsumerOptions

/** Counts the records at the start of the list that fit within both `countMax` and `KEPT_BYTES_MAX`. */
export function countFitting(records: readonly ConsumerRecord[], countMax: number): number {
  let bytes = 0
  const index = records.findIndex((record, count) => {
    bytes += sizeOf(record)
    return count >= countMax || (count > 0 && bytes > KEPT_BYTES_MAX)
  })
  return index < 0 ? records.length : index
}

/** Copies a record's bytes. A fetched record holds views that would keep the whole response in memory. */
export function detached({
  topic,
  partition,
  offset,
  timestamp,
  key,
  value,
  headers,
}: ConsumerRecord): ConsumerRecord {
  return {
    topic,
    partition,
    offset,
    timestamp,
    key: copy(key),
    value: copy(value),
    headers: headers.map((header) => ({ key: header.key, value: copy(header.value) })),
  }
}

function copy(bytes: Uint8Array | null): Uint8Array | null {
  return bytes === null ? null : new Uint8Array(bytes)
}

function sizeOf({ key, value, headers }: ConsumerRecord): number {
  const own = OBJECT_BYTES + (key?.length ?? 0) + (value?.length ?? 0)
  return headers.reduce(
    (sum, header) => sum + OBJECT_BYTES + header.key.length + (header.value?.length ?? 0),
    own,
  )
}
