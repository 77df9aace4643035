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

/** A single larger record is still shown. */
export const KEPT_BYTES_MAX = 16 * 1024 * 1024

/** What an object costs besides its payload. Many empty headers must count, too. */
const OBJECT_BYTES = 160

export const FETCH_LIMITS = {
  prefetchBytesMax: 8 * 1024 * 1024,
  partitionBytesMax: 512 * 1024,
} satisfies ConsumerOptions

/** How many records from the start of the list are within both bounds. */
export function countFitting(records: readonly ConsumerRecord[], countMax: number): number {
  let bytes = 0
  const index = records.findIndex((record, count) => {
    bytes += sizeOf(record)
    return count >= countMax || (count > 0 && bytes > KEPT_BYTES_MAX)
  })
  return index < 0 ? records.length : index
}

/** A fetched record's bytes are views that would keep the whole response in memory. */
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
