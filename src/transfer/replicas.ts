/** The number of replicas of a mirrored topic if the operator has not specified one. */
import type { Admin } from '../client/admin/admin.ts'
import { ClientError } from '../client/client-error.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'

/**
 * Uses the target's default replication factor, unless that is 1 (as with default settings). Then it uses the source's, up to the
 * number of brokers.
 *
 * @param name - A topic that is about to be created.
 * @returns A function from the source's replica count to the count to request. Undefined means the default.
 */
export async function chooseReplicas(
  admin: Admin,
  name: string,
  signal: AbortSignal,
): Promise<(sourceCount: number) => number | undefined> {
  const [trial] = await admin
    .createTopics([{ name, partitions: 1 }], { validateOnly: true, signal })
    .catch((error: unknown) => {
      // Ignore a rejected trial. The real creation will report the error.
      if (error instanceof ClientError && !error.retriable) return []
      throw error
    })
  if (trial?.replicationFactor !== 1) return () => undefined
  const { brokers } = await admin.describeCluster({ signal })
  return (sourceCount) => Math.max(1, Math.min(sourceCount, brokers.length))
}

export function findFewerReplicas(name: string, sourceCount: number, targetCount: number): MirrorFinding[] {
  if (targetCount >= sourceCount) return []
  const message = `Topic ${name} has ${sourceCount} replicas at the source, and ${targetCount} at the target`
  return [
    {
      code: 'fewer-replicas',
      severity: 'note',
      subject: name,
      message,
      remedy: 'Add replicas at the target before the switch, if it needs them',
    },
  ]
}
