/** Packed retries for tests that need many without running the jobs. */
import { PackedRetries } from '../../src/queue-model/packed-retries.ts'

/** Returns a packed table in which the offsets from 0 up to `count` wait for their second delivery. */
export function packRetries(count: number, dueMs: number): Uint8Array {
  const table = new PackedRetries()
  table.set(
    { startOffset: 0, endOffset: count },
    Array.from({ length: count }, (_, offset) => ({
      offset,
      dueMs,
      deliveryCount: 1,
      isSuspect: false,
      isMoved: true,
    })),
  )
  return table.pack()
}
