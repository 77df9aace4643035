/**
 * Replacement hints make an idle consumer look for another leader. A leader that is cut off from its peers gets no more records,
 * and without a hint its readers would wait until their metadata expires.
 *
 * A leader cannot distinguish its own isolation from a lost quorum, in which it is still the leader. So it
 * serves every committed record, acknowledgement and follower as usual. Only a fetch that has waited and
 * found nothing gets a hint, and only now and then, so that a reader that finds the same leader again does
 * not spin.
 *
 * The hint is NOT_LEADER_OR_FOLLOWER. Java and librdkafka then request metadata from this same broker, and stay with it. So every
 * second hint for these clients is a redirect: it names another replica to read from (KIP-392), which responds with the leader
 * that it knows.
 *
 * No other client gets a redirect. Kafka only redirects to a replica that serves the fetch, whereas this replica rejects it or is
 * down. Java then returns to the leader. librdkafka leaves only a replica that is down, so a running one redirects it to the leader
 * if it sends its epoch (fetch-targets.ts). franz-go and kafka-python stay with the replica until their preference expires, which takes
 * franz-go 30 minutes, and an unknown client may do the same.
 */
import type { Partition } from '../../replication/partition.ts'
import { findClientLibrary } from '../client-software.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import { mayBeReplaced } from './may-be-replaced.ts'

export const HINT_INTERVAL_MS = 5000

type HintServices = Pick<BrokerServices, 'clock' | 'config' | 'isHeard' | 'replicaSessions'>

export interface ReplacementHints {
  readonly partitions: ReadonlySet<Partition>
  /** The number of earlier hints on the connection. */
  readonly index: number
  /** Whether the client is known to return to the leader from a replica that fails. */
  readonly mayRedirect: boolean
}

/** The last hint on each client connection. `atMs` is on the monotonic clock. */
const lastHints = new WeakMap<RequestContext['channel'], { readonly atMs: number; readonly index: number }>()

/**
 * Decides whether a fetch that has waited and found nothing should tell the consumer to look for another leader, because this
 * leader may have been replaced. Null if it should not.
 */
export function takeReplacementHints(
  services: HintServices,
  context: Pick<RequestContext, 'channel' | 'isForwarded'>,
  listPartitions: () => readonly Partition[],
): ReplacementHints | null {
  if (services.isHeard()) return null
  const { channel } = context
  const atMs = services.clock.monotonicMs()
  const last = lastHints.get(channel)
  if (last !== undefined && atMs - last.atMs < HINT_INTERVAL_MS) return null
  const partitions = listPartitions().filter((partition) => mayBeReplaced(services, partition))
  if (partitions.length === 0) return null
  const index = last === undefined ? 0 : last.index + 1
  lastHints.set(channel, { atMs, index })
  const library = findClientLibrary(context)
  return {
    partitions: new Set(partitions),
    index,
    mayRedirect: library === 'java' || library === 'librdkafka',
  }
}

/**
 * Returns the replica to which a possibly replaced leader redirects an idle consumer, or null to respond with
 * NOT_LEADER_OR_FOLLOWER instead. Redirects rotate among the in-sync replicas that have stopped fetching. The leader can commit
 * nothing without them, so the consumer misses nothing while it tries one that is down.
 */
export function findHintedReplica(
  { config, replicaSessions }: HintServices,
  { index, mayRedirect }: ReplacementHints,
  partition: Partition,
): number | null {
  if (!mayRedirect || index % 2 === 0) return null
  const absent = partition.isr.filter(
    (id) => id !== config.nodeId && !replicaSessions.isFollowing(id, partition.topicId, partition.index),
  )
  return absent[(index >> 1) % absent.length] ?? null
}
