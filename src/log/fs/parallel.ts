/** Work on many logs at a time: enough to keep a disk busy, few enough for its queue. Control plane. */
const PARALLEL_MAX = 16

/** Rejects with the first rejection of `work`, once what others had begun has ended; nothing is begun after it. */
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
