/**
 * Chooses the partition for records without a key. They go to one partition for a batch at a time (KIP-480). Partitions whose
 * broker is slow or unreachable are skipped while another partition is free (KIP-794).
 *
 * Called once per batch, not once per record.
 */
import type { Random } from '../../env/index.ts'
import type { PartitionQueue } from './partition-queue.ts'

/** The maximum number of partitions examined to find a free one. A topic may have thousands, all led by one busy broker. */
const LOOKS_MAX = 64

/**
 * Picks a random partition, and returns the first free partition from there on. The partition just used is chosen only
 * if no other is free. If none is free, the random partition is returned.
 *
 * @param queues - The queues of all partitions.
 * @param count - The topic's current partition count, at least one. Further queues belong to a deleted topic of the
 *   same name.
 * @param last - The partition just used, or -1.
 */
export function drawPartition(
  queues: readonly PartitionQueue[],
  count: number,
  last: number,
  random: Random,
  isFree: (queue: PartitionQueue) => boolean,
): number {
  const drawn = random.below(count)
  let chosen = drawn
  for (let look = 0; look < Math.min(count, LOOKS_MAX); look++) {
    const partition = (drawn + look) % count
    if (!isFree(queues[partition]!)) continue
    chosen = partition
    if (partition !== last) break
  }
  return chosen
}
