/**
 * Feature levels, which ensure that no node uses a feature before every node supports it. `millrace.version` plays the part of Kafka's
 * `metadata.version`. A node writes a new record, config value or file format only once the level that introduces it
 * is finalized, so that a cluster can be rolled back to the previous release until then. See docs/operations/upgrade.md.
 */
import { maxOf } from '../base/arrays.ts'

/** Lowest and highest level, both included. */
export interface FeatureRange {
  readonly min: number
  readonly max: number
}

export const MILLRACE_VERSION = 'millrace.version'

/** The levels of `millrace.version`. Append only: the meaning of a released level never changes. */
export const VersionLevel = {
  INITIAL: 1,
  /** Kafka's full set of config keys, values and resource types; voters records in Kafka's layout. */
  KAFKA_CONFIGS: 2,
  /** ACL, SCRAM credential and client quota records; principals in forwarded requests. */
  SECURITY: 2,
  /** Transactional batches, markers, transaction state and pending offsets. */
  TRANSACTIONS: 2,
  /** The write-ahead journal of a data directory. */
  JOURNAL: 2,
  /** ReadReplica and its peer connections. */
  SEGMENT_REPAIR: 2,
  /** Share group records in `__consumer_offsets`, and the peer connections that carry share state. */
  SHARE_GROUPS: 2,
  /** Elections that compare the logs of the last eligible replicas, and the requests that report them. */
  LOG_COMPARISON: 3,
  /** The mark of a broker whose disk is far slower than the others. */
  SLOW_DISKS: 3,
  /** Journal frames that record how much of the journal was synced before them. */
  JOURNAL_SYNC_PROOF: 3,
  /** Share state for delayed records and failure reasons. */
  QUEUE_STATE: 3,
  /** Records that revoke tokens. */
  TOKEN_REVOCATION: 3,
  /** The schema registry's topic and peer connections, and the topic configs for schema validation. */
  SCHEMA_REGISTRY: 3,
  /** The key store, and the topic configs for conditional append and fencing. */
  KEYS: 3,
  /** Remote log records in the metadata, and the requests that find a consistent set of end offsets across partitions. */
  TIERED_STORAGE: 3,
  /** The balancer's runs, dedicated controllers, and the settings of config-runtime.ts at run time. */
  BALANCER: 3,
  /** A record of each loss that an election accepts. Without such a record, followers refuse to truncate committed records. */
  ACCEPTED_LOSS: 4,
  /** A random ID that a quorum gets when it is bootstrapped. */
  FOUNDING_IDENTITY: 4,
  /**
   * A count of a bucket's changes of owner (its generation), restore points that are kept or pinned, and restore points that list
   * the partitions whose uploads are behind.
   */
  BUCKET_HISTORY: 4,
  /** The topic config for conditions on a key. */
  KEY_CONDITIONS: 4,
  /** Keys with a TTL, a lock's token as the condition of a write, and short retention of the key store's tombstones. */
  KEY_TTLS: 4,
  /**
   * Schemas that are unchecked, belong to a context, or have metadata or rules; and the current rules for identifying and
   * numbering schemas.
   */
  SCHEMA_EXTENSIONS: 4,
  /** The mirror state of topics. */
  MIRRORS: 4,
  /** The origin of a copied partition, whose leader epochs continue above its source's. */
  COPY_ORIGINS: 5,
  /** Brokers restrict read access to the secret salt with which a mirror hashes its records of the state that it has copied. */
  LEDGER_SALT: 5,
  /** The reads that an HTTP gateway makes at other brokers. */
  EVENT_STREAMS: 5,
  /** Commit points (positions that cover a stopped partition's committed records), and elections that rely on them. */
  COMMIT_POINTS: 5,
  /** Config records of client metrics subscriptions. */
  CLIENT_METRICS: 5,
  /** The request with which a coordinator learns where the log of a share partition was truncated. */
  QUEUE_TRUNCATION: 5,
  /** The topic configs for deduplication by ID, and for retention that keeps unfinished jobs. */
  JOB_TOPICS: 5,
  /** Quotas on IP addresses and on partition mutations. */
  RATE_QUOTAS: 5,
  /** Keystores and truststores as dynamic configs of a broker. */
  DYNAMIC_KEYSTORES: 5,
  /** The topic configs of Kafka 4.4. */
  KAFKA_4_4_CONFIGS: 5,
  /** Retention that a second node confirms, and the requests that carry the confirmation. */
  RETENTION_WITNESS: 5,
  /** Inherited topic configs in restore points, and backups of format 4. */
  COPIED_DEFAULTS: 5,
  /** A voters record can note that a removed voter is to be added again with its new data directory. */
  VOTE_RENEWAL: 5,
  /** A dedicated controller keeps a connection to the active controller, which may resign if nodes cannot connect to it. */
  CONTROLLER_LINKS: 5,
  /** Paused, rate-limited and single-attempt queues, packed cancellation records, and the request that changes several jobs. */
  QUEUE_CONTROLS: 6,
  /** The topic config that refuses a key in the wrong partition. */
  KEY_PLACEMENT: 6,
  /** When mirrors and restores store a zstd batch, its frame header declares a window at least as large as the content. */
  COPIED_ZSTD_WINDOWS: 7,
  /** Names of jobs, the group configs for priorities, outcomes and the jitter of retries, and long progress of redrives. */
  NAMED_JOBS: 8,
  /** Packed retries in the state of a share partition, and the records that hold them. */
  PACKED_RETRIES: 9,
  /** The request with which a coordinator counts the delayed records that no fetch has reached. */
  UNREAD_DELAYS: 9,
  /** The topic config that names the queue for which a topic was created, and the config operation that merges priorities. */
  QUEUE_OWNERS: 9,
  /** Leaders report the attempts of a queue to its coordinator, and find its oldest ready record. */
  QUEUE_ACTIVITY: 9,
  /** Postponed jobs in a queue with order per key. A leader of 0.7.0 lets later jobs overtake one that has no counted delivery. */
  ORDERED_POSTPONEMENTS: 9,
} as const
export type VersionLevel = (typeof VersionLevel)[keyof typeof VersionLevel]

export const LATEST_VERSION_LEVEL: number = maxOf(Object.values(VersionLevel))

/** The features that this release supports. A new cluster starts at the highest level of each. */
export const FEATURES: ReadonlyMap<string, FeatureRange> = new Map([
  [MILLRACE_VERSION, { min: VersionLevel.INITIAL, max: LATEST_VERSION_LEVEL }],
])

export interface SupportedFeature extends FeatureRange {
  readonly name: string
}

/** The features of the first release, whose peer handshake lists none. */
export const FIRST_RELEASE_FEATURES: readonly SupportedFeature[] = [
  { name: MILLRACE_VERSION, min: VersionLevel.INITIAL, max: VersionLevel.INITIAL },
]

/** What one node supported at its most recent peer handshake. */
export interface NodeFeatures {
  readonly nodeId: number
  /** If false, `features` may be out of date. */
  readonly isConnected: boolean
  /** Null if the node has never connected to this process. */
  readonly features: readonly SupportedFeature[] | null
}

export function listFeatures(features: ReadonlyMap<string, FeatureRange>): SupportedFeature[] {
  return Array.from(features, ([name, { min, max }]) => ({ name, min, max }))
}

/** The part of a cluster image that holds the finalized levels. */
export interface FinalizedFeatures {
  readonly features: ReadonlyMap<string, number>
}

/** The finalized level of `millrace.version`, or 0 in an image that has not been loaded yet. It never decreases. */
export function finalizedVersion(image: FinalizedFeatures): number {
  return image.features.get(MILLRACE_VERSION) ?? 0
}

/** Whether the formats and values that `level` introduces may be written. */
export function isVersionFinalized(image: FinalizedFeatures, level: VersionLevel): boolean {
  return finalizedVersion(image) >= level
}

/** The cause and remedy for an error message: `Cannot set x: ${upgradeRequired(image, level)}`. */
export function upgradeRequired(image: FinalizedFeatures, level: VersionLevel): string {
  return (
    `it requires ${MILLRACE_VERSION} ${level}, and the cluster is at level ${finalizedVersion(image)}. ` +
    'Upgrade every node, then run "millrace cluster upgrade"'
  )
}

/** Clients choose the transaction protocol by this feature of Kafka. It is not stored: it follows `millrace.version`. */
export const TRANSACTION_VERSION = 'transaction.version'
/** The level with an epoch bump for each transaction (KIP-890). */
const TRANSACTION_VERSION_LEVEL = 2

/** Kafka's tools look for share groups by this feature. It follows `millrace.version`, too. */
export const SHARE_VERSION = 'share.version'
const SHARE_VERSION_LEVEL = 1

/** The feature levels that are derived from `millrace.version` instead of stored. ApiVersions reports them together with the stored ones. */
export function derivedLevels(image: FinalizedFeatures): [name: string, level: number][] {
  const levels: [name: string, level: number][] = []
  if (isVersionFinalized(image, VersionLevel.SHARE_GROUPS)) levels.push([SHARE_VERSION, SHARE_VERSION_LEVEL])
  if (isVersionFinalized(image, VersionLevel.TRANSACTIONS))
    levels.push([TRANSACTION_VERSION, TRANSACTION_VERSION_LEVEL])
  return levels
}
