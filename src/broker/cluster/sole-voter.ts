/** Delays the start of a cluster's only voter until another broker has confirmed its metadata log. See raft/stale-voter.ts. Control plane. */
import { sleep } from '../../base/wait.ts'
import type { Clock } from '../../env/index.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import type { RaftQuorum } from '../../raft/raft-quorum.ts'

const POLL_MS = 20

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
