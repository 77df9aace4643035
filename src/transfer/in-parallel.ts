/** Copies a few partitions or groups at a time. */
import { mapConcurrently } from '../base/map-concurrently.ts'

/** The concurrency limit. Each partition being copied takes a few MiB of memory. */
const PARALLEL_MAX = 4

/**
 * Runs `task` for each item, and returns the results in the order of `items`. The first failure aborts the other tasks, and is
 * thrown when all have ended.
 */
export function inParallel<Item, Result>(
  items: readonly Item[],
  signal: AbortSignal,
  task: (item: Item, signal: AbortSignal) => Promise<Result>,
): Promise<Result[]> {
  const failure = new AbortController()
  const either = AbortSignal.any([signal, failure.signal])
  return mapConcurrently(items, PARALLEL_MAX, async (item) => {
    either.throwIfAborted()
    return task(item, either).catch((error: unknown) => {
      failure.abort(error)
      throw error
    })
  })
}
