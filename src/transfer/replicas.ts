/** The number of replicas of a mirrored topic if the operator has not specified one. */
import type { Admin } from '../client/admin/admin.ts'
import { ClientError } from '../client/client-error.ts'
import type { MirrorFinding } from '../health/mirror-status.ts'

/**
 * The target's default, unless that is a single replica, as it is in a cluster with default settings.
 *
 * @param name - A topic that is about to be created.
 * @returns For the source's number, the one to request; undefined for the default.
 */
export async function chooseReplicas(
  admin: Admin,
  name: string,
  signal: AbortSignal,
): Promise<(sourceCount: number) => number | undefined> {
  const [trial] = await admin
    .createTopics([{ name, partitions: 1 }], { validateOnly: true, signal })
    .catch((error: unknown) => {
      // The creation itself reports a refusal.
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
