/** The offsets of a topic, once all of its partitions have a leader that responds. A new topic takes a moment to get there. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client } from '../../src/index.ts'
import { StalledError, type ReadRange } from './readers.ts'

const READY_MS_MAX = 60_000
const POLL_MS = 50

/** @returns By partition. @throws {StalledError} If a partition has no leader for 60 s. */
export async function awaitOffsetRanges(
  client: Client,
  topic: string,
  partitions: number,
  signal: AbortSignal,
): Promise<ReadRange[]> {
  const wanted = Array.from({ length: partitions }, (_, partition) => ({ topic, partition }))
  const deadlineMs = performance.now() + READY_MS_MAX
  for (;;) {
    const ranges = await client
      .admin()
      .listOffsetRanges(wanted, { signal })
      .catch((error: unknown) => {
        if ((error as { code?: unknown }).code === 'UNKNOWN_TOPIC_OR_PARTITION') return [] // Not every broker knows it yet.
        throw error
      })
    const known = ranges.flatMap(({ startOffset, endOffset }) =>
      startOffset === null || endOffset === null ? [] : [{ startOffset, endOffset }],
    )
    if (known.length === partitions) return known
    if (performance.now() > deadlineMs)
      throw new StalledError(
        `Cannot use topic '${topic}': ${partitions - known.length} of ${partitions} partitions have no leader that responds`,
      )
    await sleep(POLL_MS)
  }
}

/** Ranges that begin at the present end and have no end of their own. */
export const following = (ranges: readonly ReadRange[]): ReadRange[] =>
  ranges.map(({ endOffset }) => ({ startOffset: endOffset, endOffset: Infinity }))
