/** Runs a task for many logs with bounded concurrency: enough to keep a disk busy without flooding its queue. Control plane. */
const PARALLEL_MAX = 16

/** After the first failure no task starts. Rejects with that failure once the running tasks have settled. */
export async function forEachInParallel<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
  parallelMax = PARALLEL_MAX,
): Promise<void> {
  let next = 0
  const failures: unknown[] = []
  const worker = async () => {
    while (next < items.length && failures.length === 0) {
      try {
        await work(items[next++]!)
      } catch (error) {
        failures.push(error)
      }
    }
  }
  await Promise.all(Array.from({ length: parallelMax }, worker))
  if (failures.length > 0) throw failures[0]
}
