/** Builds the metadata quorum's options for a node of a multi-node cluster: its directory ID, endpoints, transport and timeouts. */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { LogManager } from '../../log/manager/log-manager.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { FLOOR_LEVEL, isVersionFinalized } from '../../metadata/features.ts'
import type { MetadataRecordKind } from '../../metadata/records.ts'
import { snapshotRecords } from '../../metadata/snapshot.ts'
import type { ClusterFacts } from '../../raft/core-state.ts'
import { RAFT_SETTINGS, type RaftQuorumOptions } from '../../raft/raft-options.ts'
import type { Peers } from '../../rpc/peers.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { BoundListener } from '../config/listener-spec.ts'
import { endpointsOf } from './registration.ts'

/**
 * How long a dedicated controller waits before it bootstraps a new quorum. This exceeds the longest reconnect backoff of a peer
 * link, so every running broker has reached a voter by then.
 */
const FOUNDING_DELAY_MS = 2000
/**
 * How long a voter that is also a broker waits before it bootstraps a new quorum. This is enough to hear from the leader of a
 * recovered quorum, which announces itself every 100 ms.
 */
const BROKER_FOUNDING_DELAY_MS = 500
/** The maximum for `unanimousStartMs`. It limits how long a start is delayed when one voter is down. */
const UNANIMOUS_START_MS_MAX = 3000

/**
 * The kinds of metadata records that a cluster writes without any client request, and that therefore do not show that it has been
 * used. The records of the initial `min.insync.replicas` and its origin are treated the same way.
 */
const UNUSED_KINDS: ReadonlySet<MetadataRecordKind> = new Set([
  'featureLevel',
  'registerBroker',
  'dedicatedController',
  'producerIds',
  'bucketClaim',
])

/**
 * Returns how long a metadata fetch may wait at the leader. An idle leader must respond to a fetch before the follower's fetch
 * timeout. Brokers in one process delay each other, so they also need time for a repeated fetch.
 */
function fetchWaitMs(fetchTimeoutMs: number, isInProcess: boolean): number {
  const { fetchWaitMs: defaultMs, retryMs } = RAFT_SETTINGS
  if (!isInProcess && defaultMs + retryMs <= fetchTimeoutMs) return defaultMs
  return Math.min(defaultMs, Math.floor(fetchTimeoutMs / 4))
}

export function quorumOptions(
  config: BrokerConfig,
  { directoryId }: Pick<LogManager, 'directoryId'>,
  listeners: readonly BoundListener[],
  { raft: transport }: Pick<Peers, 'raft'>,
  isInProcess: boolean,
): Pick<RaftQuorumOptions, 'directoryId' | 'endpoints' | 'voters' | 'transport' | 'settings'> {
  return {
    directoryId,
    endpoints: endpointsOf(listeners),
    transport,
    voters: config.quorumVoters.map(({ nodeId }) => ({ id: nodeId, directoryId: ZERO_UUID })),
    settings: {
      electionTimeoutMs: config.quorumElectionTimeoutMs,
      // Allow three election timeouts, which is enough for each voter to run two pre-vote rounds.
      unanimousStartMs: Math.min(3 * config.quorumElectionTimeoutMs, UNANIMOUS_START_MS_MAX),
      fetchTimeoutMs: config.quorumFetchTimeoutMs,
      fetchWaitMs: fetchWaitMs(config.quorumFetchTimeoutMs, isInProcess),
      // Dedicated controllers always wait the full `FOUNDING_DELAY_MS` before they bootstrap a quorum, because their brokers are
      // separate nodes that must connect first.
      foundingDelayMs:
        config.isDedicatedController === true
          ? FOUNDING_DELAY_MS
          : isInProcess
            ? 0
            : BROKER_FOUNDING_DELAY_MS,
      forcesFounding: config.forcesQuorumBootstrap,
    },
  }
}

/** @param image - The newest committed image. */
export function clusterFacts(
  { nodeId, quorumVoters }: BrokerConfig,
  image: () => ClusterImage,
): ClusterFacts {
  const listedIds = quorumVoters.map((voter) => voter.nodeId)
  const isUnlisted = listedIds.length > 0 && !listedIds.includes(nodeId)
  return {
    allowsFoundingId: () => isVersionFinalized(image(), FLOOR_LEVEL),
    // The nodes that may not find this leader by themselves. A node looks only among the voters in its log or its settings, and a
    // recovery may have chosen a node that is in neither.
    unawareNodeIds: (isRecovered) =>
      isRecovered || isUnlisted ? [...listedIds, ...image().brokers.keys()] : [],
    isUnused: (endOffset) => image().endOffset === endOffset && isUnused(image()),
  }
}

function isUnused(image: ClusterImage): boolean {
  for (const record of snapshotRecords(image)) {
    const isInitial = record.kind === 'config' && record.name.startsWith('min.insync.replicas')
    if (!isInitial && !UNUSED_KINDS.has(record.kind)) return false
  }
  return true
}
