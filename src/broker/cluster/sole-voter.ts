/** Delays the start of a cluster's only voter until it can trust its metadata log. See raft/stale-voter.ts. Control plane. */
import { sleep } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'
import type { BrokerConfig } from '../config/broker-config.ts'

const POLL_MS = 20
/** The longest time between two attempts of a peer to reconnect, in ms. */
const REDIAL_MS = 1000

/** Waits until a running observer has confirmed this node's metadata log, so that a stale node stops before it serves anything. */
export async function awaitObserver(
  clock: Clock,
  quorum: RaftQuorum,
  image: ClusterImage,
  timeoutMs: number,
): Promise<void> {
  const { nodeId } = quorum
  if (quorum.describe().voters.some(({ id }) => id !== nodeId)) return
  if (![...image.brokers.values()].some(({ id, isFenced }) => id !== nodeId && !isFenced)) return
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const isConfirmed = (): boolean => quorum.describe().replicas.some(({ logEndOffset }) => logEndOffset > 0)
  while (quorum.leaderId === nodeId && !isConfirmed() && clock.monotonicMs() < deadlineMs)
    await sleep(clock, POLL_MS)
}

/**
 * Gives a running quorum the time to reach a voter that has just founded a cluster alone, before that voter serves anything. Its
 * cluster may have grown while its file still lists only itself, and its disk may have been replaced. The leader's first message then
 * stops it (raft-core.ts). Without `cluster.id` the node has a new ID, and no cluster to belong to.
 */
export async function awaitFormerQuorum(
  clock: Clock,
  quorum: RaftQuorum,
  image: ClusterImage,
  config: BrokerConfig,
): Promise<void> {
  const { nodeId, quorumVoters, given, forcesQuorumBootstrap, hasKafkaDefaults } = config
  const isAlone = quorumVoters.length === 1 && quorumVoters[0]!.nodeId === nodeId
  // Judge by the registrations and not by the log, which is no longer empty after a start that was stopped in this way.
  const isNew = image.brokers.size + image.dedicatedControllers.length === 0
  if (!isAlone || !isNew || !given.has('cluster.id') || forcesQuorumBootstrap || hasKafkaDefaults === true)
    return
  const deadlineMs = clock.monotonicMs() + REDIAL_MS + config.quorumFetchTimeoutMs
  while (quorum.leaderId === nodeId && clock.monotonicMs() < deadlineMs) await sleep(clock, POLL_MS)
}
