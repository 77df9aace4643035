/** The project's standard helper for calling a function on each item of a list with limited concurrency. */
import fastq from 'fastq'

/**
 * Returns the results in the order of `items`. After a failure, no further call starts, and the failure is thrown once the
 * running calls have ended.
 */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  countMax: number,
  call: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = []
  const errors: unknown[] = []
  await new Promise<void>((resolve) => {
    const run = async (index: number, done: fastq.done): Promise<void> => {
      try {
        results[index] = await call(items[index]!)
      } catch (error) {
        errors.push(error)
        queue.kill()
      }
      done(null)
      if (queue.idle()) resolve()
    }
    const queue: fastq.queue<number> = fastq((index: number, done) => void run(index, done), countMax)
    for (let index = 0; index < items.length && errors.length === 0; index++) queue.push(index)
    if (items.length === 0) resolve()
  })
  if (errors.length > 0) throw errors[0]
  return results
}
