/** Asks about all the names of a command line at once, without losing the errors that are written for one name. */
import { ClientError } from '../src/index.ts'

/**
 * Returns the results of `askAll`. If that is refused, it asks about one name after the other, so `askOne` decides what a missing or
 * forbidden name means. Both must only read. A timeout or an outage is thrown, because asking again would wait as long again.
 */
export async function askTogether<Result>(
  names: Iterable<string>,
  askAll: (names: readonly string[]) => Promise<readonly Result[]>,
  askOne: (name: string) => Promise<Result>,
): Promise<readonly Result[]> {
  const distinct = [...new Set(names)]
  try {
    if (distinct.length > 1) return await askAll(distinct)
  } catch (error) {
    // The protocol calls a missing topic retriable.
    if (!(error instanceof ClientError) || (error.retriable && error.code !== 'UNKNOWN_TOPIC_OR_PARTITION'))
      throw error
  }
  const results: Result[] = []
  for (const name of distinct) results.push(await askOne(name))
  return results
}
