/**
 * The immutable state of the whole cluster at one offset of the metadata log. Every decision reads a single image.
 * image-builder.ts replays records to build the next image.
 *
 * Invariants (faults.md M6, M9):
 * - An image is a function of the records before `endOffset` and nothing else: no clock, no randomness.
 * - `topicsById` and `topicsByName` hold the same topics; a topic's partitions are numbered from 0 without gaps.
 * - The leader of a partition is in its ISR, which is a subset of its replicas.
 * - Broker, leader and partition epochs and `nextProducerId` only rise from one image to the next.
 */
import type { CommitPoint } from './commit-point.ts'
import type { BalanceRun } from './management-records.ts'
import { ShardedMap } from './sharded-map.ts'
import type { ConfigEntries } from './config-table.ts'
import type { BucketClaim, RemoteLogImage } from './remote-logs.ts'
import { EMPTY_SECURITY, type SecurityImage } from './security-image.ts'
import type { MirroredTopic } from '../protocol/messages/mirrors.ts'
import type { CopyOrigin } from './copy-origin.ts'

export interface ClusterImage extends SecurityImage {
  /** The offset after the last replayed record; 0 before the first. */
  readonly endOffset: number
  /** The epoch of the controller that wrote the last replayed record; 0 before the first. */
  readonly epoch: number
  readonly brokers: ReadonlyMap<number, BrokerImage>
  readonly topicsById: ShardedMap<TopicImage>
  readonly topicsByName: ShardedMap<TopicImage>
  /** Topic names by their collision key, in which dots and underscores count as equal (topic-name.ts). */
  readonly collisionKeys: ShardedMap<string>
  /** Settings of each resource that has any, by `resourceKey`. */
  readonly configs: ShardedMap<ConfigEntries>
  /** Level of each feature, by name. */
  readonly features: ReadonlyMap<string, number>
  /** The balancer's current or latest run. */
  readonly balanceRun: BalanceRun | null
  /** IDs of the nodes that last started without the broker role. */
  readonly dedicatedControllers: readonly number[]
  /** Producer ids below this one have been handed out (P4). */
  readonly nextProducerId: number
  /** Partitions of all topics. */
  readonly partitionCount: number
  /** The mirror state of topics, by topic ID. @internal */
  readonly mirrors: ShardedMap<MirroredTopic>
  /** The copies of partitions in the bucket, by `remoteLogKey`. */
  readonly remoteLogs: ShardedMap<RemoteLogImage>
  readonly bucketClaim: BucketClaim | null
}

export interface BrokerImage {
  readonly id: number
  /** A new ID that each process of this broker chooses. */
  readonly incarnationId: string
  /** Offset of the record that registered this incarnation. */
  readonly epoch: number
  readonly listeners: readonly ListenerImage[]
  readonly features: readonly { readonly name: string; readonly min: number; readonly max: number }[]
  readonly rack: string | null
  /** A fenced broker leads nothing and is shown to no client. */
  readonly isFenced: boolean
  readonly isInControlledShutdown: boolean
  /** True if the broker's disk is far slower than the others'. It then leads, and stays in an ISR, only where it is needed. */
  readonly isDiskSlow?: boolean
  /** Directory ids. */
  readonly logDirs: readonly string[]
}

export interface ListenerImage {
  readonly name: string
  readonly host: string
  readonly port: number
  /** Kafka's number: 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL. */
  readonly securityProtocol: number
}

export interface TopicImage {
  readonly name: string
  /** The topic ID. It is never reused, not even for a new topic of the same name (M9). */
  readonly id: string
  /** By partition index. */
  readonly partitions: readonly PartitionImage[]
  /** Set if a user created the topic before its name became that of an internal topic. */
  readonly isUserTopic?: true
}

export interface PartitionImage {
  /** The leader's broker ID, or null while no replica can lead. */
  readonly leader: number | null
  /** Rises with every election, even when the same broker wins. */
  readonly leaderEpoch: number
  /** Rises with every change. */
  readonly partitionEpoch: number
  /** Broker ids, the preferred leader first. */
  readonly replicas: readonly number[]
  /** The broker IDs of the in-sync replicas. Empty only while there is no leader. */
  readonly isr: readonly number[]
  readonly removingReplicas: readonly number[]
  /** The replicas that a reassignment is adding. This includes those added by a superseded reassignment, until they have been removed. */
  readonly addingReplicas: readonly number[]
  /** True from an unclean election until the leader reports that it has recovered its log (KIP-704). */
  readonly isRecovering: boolean
  /** Directory id of each replica. */
  readonly directories: readonly string[]
  /** Replicas outside the ISR that have everything committed (KIP-966); none while the ISR is large enough. */
  readonly eligibleLeaderReplicas: readonly number[]
  /** The replicas that would be in the ELR if they had not shut down uncleanly, the last leader first. See controller/partition-change.ts. */
  readonly lastKnownEligibleLeaders: readonly number[]
  /** From feature level 3, the last leader epoch that began with a leader from outside the ISR and the ELR. */
  readonly recoveryEpoch?: number
  /** From feature level 4, the leader epoch of the last accepted loss: committed records of earlier epochs may be gone. */
  readonly lossEpoch?: number
  /** From feature level 10, for the key store and the schemas: how many elections may have lost committed records. @internal */
  readonly lossCount?: number
  /** Set if the last leader lacked records that a follower knows to be committed, until a new leader is elected. */
  readonly isDisputed?: true
  /**
   * The position that covers every committed record while the partition has stopped committing. No leader commits while it is
   * set. From feature level 5. @internal
   */
  readonly commitPoint?: CommitPoint
  /** From feature level 5: members of the last known ELR whose logs were verified as unchanged after a restart. Never empty. @internal */
  readonly verifiedReplicas?: readonly number[]
  /** From feature level 5: the only replica has lost its log, and no operator has accepted that. @internal */
  readonly hasUnacceptedLoss?: true
  /** Where the partition was copied from, if a mirror or a restore filled it. From feature level 5. @internal */
  readonly origin?: CopyOrigin
}

/** Kinds of resource that have settings, with Kafka's numbers. */
export type ConfigResourceType = 2 | 4 | 16 | 32
export const TOPIC_RESOURCE = 2
export const BROKER_RESOURCE = 4
export const CLIENT_METRICS_RESOURCE = 16
export const GROUP_RESOURCE = 32
/** Resource name of the settings that all brokers share. */
export const ALL_BROKERS = ''

export interface ConfigResource {
  readonly type: ConfigResourceType
  /** Topic name, broker id in decimal, or `ALL_BROKERS`. */
  readonly name: string
}

export const EMPTY_IMAGE: ClusterImage = {
  endOffset: 0,
  epoch: 0,
  brokers: new Map(),
  topicsById: ShardedMap.empty(),
  topicsByName: ShardedMap.empty(),
  collisionKeys: ShardedMap.empty(),
  configs: ShardedMap.empty(),
  features: new Map(),
  balanceRun: null,
  dedicatedControllers: [],
  nextProducerId: 0,
  partitionCount: 0,
  mirrors: ShardedMap.empty(),
  remoteLogs: ShardedMap.empty(),
  bucketClaim: null,
  ...EMPTY_SECURITY,
}

const noEntries: ConfigEntries = new Map()

export function resourceKey(resource: ConfigResource): string {
  return `${resource.type}:${resource.name}`
}

export function resourceOfKey(key: string): ConfigResource {
  const separatorIndex = key.indexOf(':')
  return {
    type: Number(key.slice(0, separatorIndex)) as ConfigResourceType,
    name: key.slice(separatorIndex + 1),
  }
}

/** Settings of a resource; empty when it has none. */
export function configsOf(image: ClusterImage, resource: ConfigResource): ConfigEntries {
  return image.configs.get(resourceKey(resource)) ?? noEntries
}

/** The brokers that may get leaderships and new replicas, in ascending order of ID. */
export function liveBrokers(image: ClusterImage): readonly BrokerImage[] {
  return [...image.brokers.values()]
    .filter((broker) => !broker.isFenced && !broker.isInControlledShutdown)
    .sort((a, b) => a.id - b.id)
}
