/**
 * The arguments and results of administration. An absent value in a result is null, never a sentinel of the wire
 * protocol.
 */
import type { TopicPartition } from '../cluster/topic-info.ts'

/** Options of every admin call. */
export interface AdminOptions {
  /**
   * The call's timeout, in ms. Default: the client's `requestTimeoutMs`. It is 120 s for `listRestorePoints`, `pinRestorePoint`,
   * `unpinRestorePoint`, `claimBucket`, `releaseBucketHistory` and `restoreFromBucket`.
   */
  readonly timeoutMs?: number | undefined
  readonly signal?: AbortSignal | undefined
}

/** Describes the part of a listing that is missing because partitions of the coordinators' internal topic have no leader. */
export interface ListingGap {
  /** `__consumer_offsets` or `__transaction_state`. */
  readonly topic: string
  readonly partitions: readonly number[]
  /** A human-readable description of the gap. */
  readonly message: string
}

/** Options of the calls that gather a list from all coordinators. */
export interface ListingOptions extends AdminOptions {
  /**
   * Accepts a list that lacks what a partition without a leader stores, and is told what is missing. Without this option,
   * such a call fails with the retriable `COORDINATOR_NOT_AVAILABLE`.
   */
  readonly onIncomplete?: ((gap: ListingGap) => void) | undefined
}

/** Options of admin calls that change something. */
export interface ValidatingOptions extends AdminOptions {
  /**
   * Checks the call and changes nothing. The broker checks `createTopics`, `createPartitions`, `alterConfigs` and
   * `updateFeatures`. The client checks the other calls against the cluster's state, so a broker may still reject the real
   * call. Default false.
   */
  readonly validateOnly?: boolean | undefined
}

export interface CreateTopicsOptions extends ValidatingOptions {
  /** An existing topic is not an error, whatever its settings, and is omitted from the result. Default false. */
  readonly ifNotExists?: boolean | undefined
}

/** A topic to create. */
export interface NewTopic {
  readonly name: string
  /** The number of partitions. Default: the cluster's default. */
  readonly partitions?: number | undefined
  /** The number of replicas. Default: the cluster's default. */
  readonly replicationFactor?: number | undefined
  /** Broker ids by partition, the preferred leader first; instead of `partitions` and `replicationFactor`. */
  readonly assignments?: readonly (readonly number[])[] | undefined
  readonly configs?: Readonly<Record<string, string | number | boolean>> | undefined
}

/** A result of `createTopics`. */
export interface CreatedTopic {
  readonly name: string
  /** Null when the broker has no ids. */
  readonly topicId: string | null
  /** Null if the broker does not report it. */
  readonly partitions: number | null
  readonly replicationFactor: number | null
}

/** A result of `listTopics`. */
export interface TopicListing {
  readonly name: string
  readonly topicId: string | null
  readonly partitions: number
  readonly replicationFactor: number
  readonly isInternal: boolean
}

/** A result of `describeTopics`. */
export interface TopicDescription {
  readonly name: string
  readonly topicId: string | null
  readonly isInternal: boolean
  readonly partitions: readonly PartitionDescription[]
}

/** The leader and replicas of a partition. */
export interface PartitionDescription {
  readonly partition: number
  /** Broker id; null while there is no leader. */
  readonly leader: number | null
  readonly leaderEpoch: number
  readonly replicas: readonly number[]
  /** The in-sync replicas. */
  readonly isr: readonly number[]
  /** Replicas outside the ISR that have every committed record and may become leader (KIP-966). */
  readonly eligibleLeaderReplicas: readonly number[]
  /** The last eligible replicas, when none is left: the best candidates for an unclean election. */
  readonly lastKnownEligibleLeaders: readonly number[]
  /** Replicas whose broker or log is offline. */
  readonly offlineReplicas: readonly number[]
  /**
   * True if the only replica has lost its log, so offsets may have been issued twice. An unclean election accepts the loss and
   * clears this. Millrace only.
   */
  readonly hasUnacceptedLoss?: true
}

/** A topic to add partitions to. */
export interface NewPartitions {
  readonly name: string
  /** The total number of partitions after the call. */
  readonly count: number
  /** Broker ids of each new partition. */
  readonly assignments?: readonly (readonly number[])[] | undefined
}

/** The owner of a configuration. */
export interface ConfigResource {
  readonly type: 'topic' | 'broker' | 'group'
  /** Name of the topic or group, or id of the broker; '' for the brokers' cluster-wide default. */
  readonly name: string
}

export interface DescribeConfigsOptions extends AdminOptions {
  /** Default: all keys. */
  readonly keys?: readonly string[] | undefined
  readonly includeSynonyms?: boolean | undefined
  readonly includeDocumentation?: boolean | undefined
}

/** The level at which a configuration value is set. */
export type ConfigSource = 'topic' | 'group' | 'broker' | 'cluster-default' | 'static' | 'default' | 'other'

export interface ConfigEntry {
  readonly name: string
  /** Null if it is unset or sensitive. */
  readonly value: string | null
  readonly source: ConfigSource
  readonly isReadOnly: boolean
  readonly isSensitive: boolean
  readonly synonyms: readonly {
    readonly name: string
    readonly value: string | null
    readonly source: ConfigSource
  }[]
  readonly documentation: string | null
}

export interface ConfigDescription extends ConfigResource {
  readonly configs: readonly ConfigEntry[]
}

export interface ConfigChange extends ConfigResource {
  /** A value sets a key and null removes its override. Other keys are unchanged. */
  readonly set: Readonly<Record<string, string | number | boolean | null>>
}

/**
 * The offset to look up: either end of the log, the record with the largest timestamp, or the first record at or after a
 * time.
 */
export type OffsetSpec =
  'earliest' | 'latest' | 'max-timestamp' | Date | { readonly timestamp: number | Date }

export interface ListOffsetsQuery extends TopicPartition {
  readonly at: OffsetSpec
}

export interface ListedOffset extends TopicPartition {
  /** Null: there is no such record. */
  readonly offset: number | null
  readonly timestamp: number | null
  readonly leaderEpoch: number | null
}

export interface ListOffsetsOptions extends AdminOptions {
  readonly isolation?: 'read_uncommitted' | 'read_committed' | undefined
}

/** Offsets of a log: `[startOffset, endOffset)`. */
export interface OffsetRange extends TopicPartition {
  /** Null if the leader did not respond in time. */
  readonly startOffset: number | null
  readonly endOffset: number | null
}

export interface RecordDeletion extends TopicPartition {
  /** The first offset to keep; 'end' deletes up to the high watermark. */
  readonly before: number | 'end'
}

export interface RemainingRecords extends TopicPartition {
  /** Log start offset afterwards. */
  readonly logStartOffset: number
}
