/**
 * Where records without a key go: to one partition for a batch at a time (KIP-480), and past those that are held up while
 * another is free (KIP-794), since what may go anywhere need not wait for a broker that is slow or gone.
 *
 * Called once a batch, not once a record.
 */
import type { Random } from '../../env/index.ts'
import type { PartitionQueue } from './partition-queue.ts'

/** Partitions that are looked at for one that is free: of a topic with thousands, all may lie behind one busy broker. */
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
