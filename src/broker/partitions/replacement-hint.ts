/**
 * Sends an idle reader to look for another leader. A leader that is cut off from its peers gets no more records, and without a
 * hint its readers would wait for some until their metadata expires.
 *
 * A leader cannot tell being cut off from a lost quorum, in which it is still the leader. So it serves every committed record,
 * acknowledgement and follower as usual. Only a fetch that has waited and found nothing gets NOT_LEADER_OR_FOLLOWER, and only
 * now and then, so that a reader that finds the same leader again does not spin.
 */
import type { Partition } from '../../replication/partition.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import { mayBeReplaced } from './may-be-replaced.ts'

export const HINT_INTERVAL_MS = 5000

/** By client connection, on the monotonic clock. */
const hintedAtMs = new WeakMap<RequestContext['channel'], number>()

/** The partitions that get a hint in the response to a fetch that has waited and found nothing; null if there are none. */
export function takeReplacementHints(
  services: Pick<BrokerServices, 'clock' | 'isHeard' | 'replicaSessions'>,
  { channel }: Pick<RequestContext, 'channel'>,
  listPartitions: () => readonly Partition[],
): ReadonlySet<Partition> | null {
  if (services.isHeard()) return null
  const nowMs = services.clock.monotonicMs()
  if (nowMs - (hintedAtMs.get(channel) ?? -Infinity) < HINT_INTERVAL_MS) return null
  const partitions = listPartitions().filter((partition) => mayBeReplaced(services, partition))
  if (partitions.length === 0) return null
  hintedAtMs.set(channel, nowMs)
  return new Set(partitions)
}
