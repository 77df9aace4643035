/** Reads single batches at chosen offsets, without downloading what lies between them. */
import type { Assignment, Client, Consumer, ConsumerBatch } from '../../browser.ts'

export interface PeekOptions {
  readonly isolation: 'read_uncommitted' | 'read_committed'
  readonly signal: AbortSignal
}

/** The fetch size for each partition. A larger batch is still returned whole. */
const PARTITION_BYTES_MAX = 16 * 1024
const TIMEOUT_MS = 20_000

/** One consumer for each isolation level is kept, because a new one opens connections and authenticates again. */
const idle = new WeakMap<Client, Map<string, Consumer>>()

/**
 * Calls `visit` with the batch at each position. A partition with no record at or after its position is skipped.
 *
 * @param visit - Returns the next offset of interest in the batch's partition, or null if there is none.
 */
export async function peek(
  client: Client,
  positions: readonly Assignment[],
  { isolation, signal }: PeekOptions,
  visit: (batch: ConsumerBatch) => number | null,
): Promise<void> {
  if (positions.length === 0) return
  const kept = idle.get(client) ?? new Map<string, Consumer>()
  idle.set(client, kept)
  const consumer =
    kept.get(isolation) ??
    client.consumer({
      isolation,
      partitionBytesMax: PARTITION_BYTES_MAX,
      maxWaitMs: 100,
      untilEnd: true,
      onOutOfRange: 'beginning',
    })
  kept.delete(isolation)
  let isReusable = false
  try {
    consumer.assign(positions)
    for await (const batch of consumer.batches({
      signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]),
    })) {
      const { topic, partition, nextOffset } = batch
      const wanted = visit(batch)
      if (wanted === null) consumer.unassign([{ topic, partition }])
      else if (wanted > nextOffset) consumer.seek({ topic, partition }, wanted)
      if (consumer.assignment.length === 0) break
    }
    isReusable = !kept.has(isolation) && !consumer.isClosed
  } finally {
    if (isReusable) {
      consumer.assign([])
      kept.set(isolation, consumer)
    } else await consumer.close()
  }
}
