/** Runs a task for many logs with bounded concurrency: enough to keep a disk busy without flooding its queue. Control plane. */
import { mapConcurrently } from '../../base/map-concurrently.ts'

const PARALLEL_MAX = 16

/** Runs `work` for each item. After a failure it starts no more tasks, and rejects with that failure once the running tasks have settled. */
export function forEachInParallel<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
  parallelMax = PARALLEL_MAX,
): Promise<unknown> {
  return mapConcurrently(items, parallelMax, work)
}
