/** The values that a load generator sends. They are built once and are the same in every run. */
import { patternedBytes } from './pattern.ts'

/** `random` does not compress. `json` is an array of events, padded with blanks, and compresses like an application's. */
export const VALUE_KINDS = ['random', 'json'] as const
export type ValueKind = (typeof VALUE_KINDS)[number]

/** More than the largest default batch, so that a codec finds no repeated value in one. */
const POOL_BYTES = 2 ** 20
/** Bounds the pool of very small values. */
const POOL_VALUES_MAX = 2 ** 14
const EVENTS = ['page_view', 'search', 'add_to_cart', 'checkout'] as const

/** @returns At least one value; each has exactly `size` bytes. */
export function buildValues(kind: ValueKind, size: number): Uint8Array[] {
  const count = Math.max(1, Math.min(POOL_VALUES_MAX, Math.floor(POOL_BYTES / size)))
  const pool = kind === 'random' ? patternedBytes(count * size) : jsonDocuments(count, size)
  return Array.from({ length: count }, (_, index) => pool.subarray(index * size, (index + 1) * size))
}

function jsonDocuments(count: number, size: number): Buffer {
  const pool = Buffer.alloc(count * size, ' ')
  let id = 0
  for (let index = 0; index < count; index++) {
    let events = ''
    for (;;) {
      const event = `${events === '' ? '' : ','}${eventOf(id++)}`
      if (events.length + event.length + '[]'.length > size) break
      events += event
    }
    pool.write(size < '[]'.length ? '0' : `[${events}]`, index * size, size)
  }
  return pool
}

function eventOf(id: number): string {
  const user = Math.imul(id, 0x9e37_79b1) >>> 12
  return JSON.stringify({ id, user, event: EVENTS[user % EVENTS.length], path: `/products/${user % 997}` })
}
