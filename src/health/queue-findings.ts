/** Health findings about queues. */
import type { QueueDescription } from '../client.ts'
import type { Finding } from './finding.ts'

export function findDeadLetterFailures(queues: readonly QueueDescription[]): Finding[] {
  return queues.flatMap(({ groupId, partitions }): Finding[] => {
    const failing = partitions.filter(({ deadLetterError }) => deadLetterError !== null)
    if (failing.length === 0) return []
    return [
      {
        status: 'degraded',
        name: 'dead-letter-failure',
        message: `Queue ${groupId} keeps records that it cannot dead-letter: ${failing[0]!.deadLetterError!}`,
        advice:
          'Create its dead-letter topic, allow its workers to write to it, or choose another with `millrace queue configure`',
        partitions: failing.map(({ topic, partition }) => `${topic}-${partition}`),
      },
    ]
  })
}
