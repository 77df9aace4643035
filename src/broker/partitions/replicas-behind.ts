/** Decides whether a broker has caught up, which is when a rolling restart may continue with the next broker. */
import type { ClusterImage } from '../../metadata/cluster-image.ts'

/**
 * Describes the broker's replicas that are outside the ISR in one sentence, or returns null if there are none.
 *
 * Two kinds of replica are ignored. A leaderless replica waits for another broker, which a rolling restart may be holding back
 * until this broker has caught up. A replica that a reassignment is adding was never in the ISR, and may take hours.
 */
export function describeReplicasBehind(image: ClusterImage, nodeId: number): string | null {
  let first: string | null = null
  let count = 0
  for (const { name, partitions } of image.topicsByName.values()) {
    for (const [index, { leader, replicas, isr, addingReplicas }] of partitions.entries()) {
      if (leader === null || !replicas.includes(nodeId)) continue
      if (isr.includes(nodeId) || addingReplicas.includes(nodeId)) continue
      first ??= `${name}-${index}`
      count++
    }
  }
  if (first === null) return null
  return `The broker is not in the ISR of partition ${first}${count === 1 ? '' : ` and ${count - 1} more`}`
}
