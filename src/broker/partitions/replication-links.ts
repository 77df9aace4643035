/**
 * Connects replication to the cluster: the fetchers for the partitions that this broker follows, the fetch sessions of its
 * followers, and the ISR change requests to the controller.
 */
import type { Env } from '../../env/index.ts'
import { liveBrokers, type ClusterImage } from '../../metadata/cluster-image.ts'
import type { BulkLink } from '../../replication/fetch-lanes.ts'
import { FetchSessions, type FetchSession } from '../../replication/fetch-sessions.ts'
import type { Partition } from '../../replication/partition.ts'
import type { DisconnectedFollowers } from '../../replication/partition-state.ts'
import type { FetchLink } from '../../replication/replica-fetcher.ts'
import { ReplicaFetchers } from '../../replication/replica-fetchers.ts'
import { ReplicaSessions } from '../../replication/replica-sessions.ts'
import type { PeerChannel } from '../../rpc/peer-channel.ts'
import type { Peers } from '../../rpc/peers.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { ControllerGateway } from '../cluster/controller-gateway.ts'
import type { Membership } from '../cluster/membership.ts'
import { IsrChanges } from './isr-changes.ts'
import type { ClusterLinks, PartitionRegistry } from './partition-registry.ts'
import { ReachabilityProbes } from './reachability-probes.ts'

/** The most partitions in all consumer fetch sessions together. Each takes about 200 bytes. */
const SESSION_PARTITIONS_MAX = 100_000

export interface ReplicationLinksOptions {
  readonly config: BrokerConfig
  readonly image: () => ClusterImage
  readonly partitions: () => PartitionRegistry
  readonly brokerEpoch: () => number
  readonly controller: ControllerGateway
  /** Null for a standalone broker. */
  readonly peers: Peers | null
  readonly probe: (brokerId: number) => Promise<boolean>
  readonly membership: Pick<Membership, 'shouldProbe' | 'beatNow'>
}

export class ReplicationLinks implements ClusterLinks {
  readonly isr: IsrChanges
  readonly replicaLagMsMax: number
  readonly disconnected: DisconnectedFollowers
  readonly fetchSessions: FetchSessions<FetchSession>
  readonly replicaSessions: ReplicaSessions
  /** Null for a standalone broker. */
  readonly probes: ReachabilityProbes | null
  readonly #nodeId: number
  readonly #fetchers: ReplicaFetchers

  constructor(env: Pick<Env, 'clock' | 'random' | 'logger'>, options: ReplicationLinksOptions) {
    const { config, partitions, brokerEpoch, controller, peers } = options
    const { nodeId } = config
    this.#nodeId = nodeId
    this.replicaLagMsMax = config.replicaLagMsMax
    this.isr = new IsrChanges({
      clock: env.clock,
      nodeId,
      brokerEpoch,
      send: (request, timeoutMs) => controller.call('AlterPartition', request, timeoutMs),
    })
    this.#fetchers = new ReplicaFetchers(env, {
      nodeId,
      brokerEpoch,
      catchUpBytesPerSecond: config.catchUpBytesPerSecond < 0 ? Infinity : config.catchUpBytesPerSecond,
      linkTo: (leaderId) => linkTo(peers!, leaderId, 'replica'),
      bulkLinkTo:
        config.replicaBulkBytes === 0
          ? undefined
          : (leaderId) => bulkLinkTo(peers!, leaderId, config.replicaBulkBytes),
    })
    this.disconnected = {
      lagMsMax: config.brokerSessionTimeoutMs,
      has: (id) =>
        peers !== null && !peers.hasInbound(id, 'replica') && !peers.hasInbound(id, 'bulk-replica'),
    }
    this.probes =
      peers &&
      new ReachabilityProbes(env, {
        nodeId,
        probe: options.probe,
        sessionMs: config.brokerSessionTimeoutMs,
        image: options.image,
        hasUnresponsiveLeader: () => this.#fetchers.takeUnresponsive(),
        isRequested: () => options.membership.shouldProbe,
        onChanged: () => options.membership.beatNow(),
        onInterval: () => this.#reviewDisconnected(options),
      })
    this.fetchSessions = new FetchSessions(env, {
      sessionsMax: config.fetchSessionsMax,
      partitionsMax: SESSION_PARTITIONS_MAX,
    })
    this.replicaSessions = new ReplicaSessions(
      {
        clock: env.clock,
        findPartition: (topicId, index) => {
          const topic = partitions().findTopicName(topicId)
          return topic === undefined ? 'UNKNOWN_TOPIC_ID' : partitions().lookup(topic, index)
        },
      },
      this.fetchSessions,
    )
  }

  get fetchers(): ClusterLinks['fetchers'] {
    return {
      assign: (partition: Partition, leaderId: number) => this.#fetchers.assign(partition, leaderId),
      remove: (partition: Partition) => this.#fetchers.remove(partition),
    }
  }

  /**
   * Explains why the broker is not ready, with one sentence for each leader that this broker cannot replicate from. Only replicas
   * outside the ISR count: when a leader dies, its followers stay in the ISR and must not all become unready with it. A replica
   * that is catching up has no failure.
   */
  unreadiness(): string[] {
    const byLeader = new Map<number, { readonly first: Partition; readonly reason: string; count: number }>()
    for (const { partition, leaderId, reason } of this.#fetchers.failures()) {
      if (partition.isr.includes(this.#nodeId)) continue
      const failed = byLeader.get(leaderId)
      if (failed === undefined) byLeader.set(leaderId, { first: partition, reason, count: 1 })
      else failed.count++
    }
    return Array.from(byLeader, ([leaderId, { first, reason, count }]) => {
      const others = count === 1 ? '' : ` and ${count - 1} more`
      return `Cannot replicate partition ${first.topic}-${first.index}${others} from broker ${leaderId}: ${reason}`
    })
  }

  close(): void {
    this.probes?.stop()
    this.#fetchers.close()
    this.replicaSessions.close()
  }

  /**
   * Reviews each ISR that contains a disconnected follower. Such a follower has a shorter lag limit, for which the periodic
   * review of all partitions is too infrequent.
   */
  #reviewDisconnected({ image, partitions }: ReplicationLinksOptions): void {
    const ids = liveBrokers(image()).flatMap(({ id }) =>
      id !== this.#nodeId && this.disconnected.has(id) ? [id] : [],
    )
    if (ids.length === 0) return
    partitions().forEach(({ leaderState }) => {
      if (leaderState?.isr.some((id) => ids.includes(id)) === true) leaderState.review()
    })
  }
}

function linkTo(peers: Peers, leaderId: number, purpose: 'replica' | 'bulk-replica'): FetchLink {
  let channel: PeerChannel | undefined
  return {
    call: (request, timeoutMs, lease) =>
      (channel ??= peers.channel(leaderId, purpose)).call('Fetch', request, { timeoutMs, lease }),
  }
}

function bulkLinkTo(peers: Peers, leaderId: number, bulkBytes: number): BulkLink {
  return {
    ...linkTo(peers, leaderId, 'bulk-replica'),
    bulkBytes,
    connect: () => {
      peers.connect(leaderId, 'bulk-replica')
      return peers.channel(leaderId, 'bulk-replica').isConnected
    },
  }
}
