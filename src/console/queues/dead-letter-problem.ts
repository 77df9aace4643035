/** The health warning of a queue. */
import type { QueueDescription } from '../../browser.ts'

/** Null if nothing keeps the queue from copying records to its dead-letter topic. */
export function deadLetterProblem({ groupId, partitions }: QueueDescription): string | null {
  const cause = partitions.find(({ deadLetterError }) => deadLetterError !== null)?.deadLetterError ?? null
  return cause === null
    ? null
    : `Queue ${groupId} keeps failed records until it can dead-letter them: ${cause}`
}
