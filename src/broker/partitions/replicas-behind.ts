/** Decides whether a broker has caught up, which is when a rolling restart may continue with the next broker. */
import type { ClusterImage } from '../../metadata/cluster-image.ts'

/**
 * Null if all of the broker's replicas are in the ISR; otherwise one sentence.
 *
 * Two kinds of replica do not count. One without a leader waits for another broker, which a rollout may be holding back
 * until this one has caught up. One that a reassignment is adding never was in the ISR, and may take hours.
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
