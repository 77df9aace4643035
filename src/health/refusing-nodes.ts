/**
 * The health finding about running nodes that refuse to join the cluster, because they hold committed metadata that the
 * controller lacks. Pure.
 */
import type { BrokerDescription, QuorumReplica } from '../client.ts'
import type { Finding } from './finding.ts'

/** @param partitions - The partitions of which the node holds a replica. */
export function refusingNode(
  { nodeId }: QuorumReplica,
  brokers: readonly BrokerDescription[],
  partitions: readonly string[],
): Finding {
  return {
    status: 'degraded',
    name: brokers.some(({ id }) => id === nodeId) ? 'broker-down' : 'voter-silent',
    message: `Node ${nodeId} runs but does not join: it has committed metadata that the controller lacks, as after restoring volumes from snapshots of different times`,
    advice: `To keep the cluster as it runs now, stop node ${nodeId}, move __cluster_metadata-0 out of its data directory, and start it; logs that the cluster does not know are set aside. To continue with that node's metadata instead, and lose the metadata changes since the restore, stop all nodes and run \`millrace cluster quorum recover\` on it. Neither needs an empty volume`,
    partitions,
  }
}
