/**
 * The results of administering brokers, replicas and the metadata quorum. An absent value is null, never a sentinel of
 * the wire protocol.
 */
import type { AdminOptions, RecordDeletion, ValidatingOptions } from './admin-types.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'

export interface ClusterDescription {
  readonly clusterId: string
  /** The active controller according to the responding broker; null if there is none. A dedicated controller is not in `brokers`. */
  readonly controllerId: number | null
  /** The brokers sorted by ID, including fenced ones. */
  readonly brokers: readonly BrokerDescription[]
}

export interface BrokerDescription {
  readonly id: number
  readonly host: string
  readonly port: number
  readonly rack: string | null
  /** Whether the broker is registered, but unresponsive or not ready. A fenced broker leads no partition and is not advertised to clients. */
  readonly isFenced: boolean
}

export interface DescribeLogDirsOptions extends AdminOptions {
  /**
   * Previews a `deleteRecords` call: lists only these partitions, each with the effect that the deletion would have on its disk
   * (`trim`). Nothing is deleted.
   */
  readonly trims?: readonly RecordDeletion[] | undefined
}

export interface LogDirDescription {
  readonly brokerId: number
  readonly path: string
  /** The size of the volume, in bytes. Null if the broker does not report it. */
  readonly totalBytes: number | null
  readonly usableBytes: number | null
  readonly partitions: readonly (TopicPartition & {
    readonly sizeBytes: number
    /** Offsets behind the leader's last reported high watermark; null before the first report. */
    readonly offsetLag: number | null
    readonly isFuture: boolean
    /** Segments that the broker's scrub found corrupt and has not repaired. Absent if there are none. */
    readonly corruptSegments?: number
    /** Present if recovery may have lost synced records of this replica, until it has caught up or the loss is accepted. */
    readonly isIncomplete?: true
    /**
     * Reported by the leader of a tiered partition: the partition's size in the bucket, and the size and waiting time of the data
     * not yet uploaded.
     */
    readonly remote?: {
      readonly sizeBytes: number
      readonly uploadLagBytes: number
      readonly uploadLagMs: number
    }
    /**
     * The effect that the deletion requested in `trims` would have on this replica's disk. Absent without `trims`, and for Kafka.
     */
    readonly trim?: {
      /** The size of the segments that the deletion would remove. */
      readonly freedBytes: number
      /**
       * The size of the oldest segment that would stay because it has records at or after the deletion offset. 0 if there is no
       * such segment.
       */
      readonly keptBytes: number
      /** The base offset of the oldest segment that stays. If none stays, this and `keptEndOffset` are the log end offset. */
      readonly keptStartOffset: number
      /** The lowest `deleteRecords` offset that would also free the oldest remaining segment. */
      readonly keptEndOffset: number
    }
  })[]
  /** The brokers that are not fenced, and that this one cannot reach. Absent if it knows of none. */
  readonly unreachableBrokers?: readonly number[]
  /** Clocks and settings that differ between nodes, and retention that waits for a second broker. Absent if there is nothing to note. */
  readonly retentionNotes?: readonly {
    /** Identifies the issue, so that identical notes from several brokers can be merged. */
    readonly key: string
    readonly message: string
    readonly advice: string
    /** `topic-partition` of each affected partition. */
    readonly partitions: readonly string[]
  }[]
  /**
   * Notes on topics whose memory for deduplication IDs is filling up, or whose keys are in the wrong partitions. Absent if there
   * is nothing to note.
   */
  readonly appendNotes?: readonly {
    /** Identifies the issue, so that identical notes from several brokers can be merged. */
    readonly key: string
    readonly message: string
    readonly advice: string
    /** `topic-partition` of each affected partition that this broker knows of. */
    readonly partitions: readonly string[]
    /** Whether the broker has rejected records for this cause within the last minute. */
    readonly isRefusing: boolean
  }[]
  /** Tiered storage on this broker. Absent if it is off. */
  readonly bucket?: {
    readonly url: string
    /** `remote.log.upload.max.delay.ms`. */
    readonly uploadDelayMs: number
    /**
     * The time of the newest complete restore point. Only the active controller reports it, or every broker if the controller is
     * a dedicated one.
     */
    readonly restorePointMs: number | null
    /** `remote.log.restore.point.retention.ms`. */
    readonly restorePointRetentionMs?: number
    /**
     * Whether the bucket has objects from a diverged history of this cluster, which are kept until `releaseBucketHistory`.
     * Reported by the same nodes as `restorePointMs`.
     */
    readonly keepsBranches?: boolean
    /** Lasting failures, with their causes. */
    readonly problems: readonly { readonly kind: string; readonly message: string }[]
  }
  /** The broker's memory budgets that are at least 80 % full. Absent if there are none. */
  readonly fullBudgets?: readonly {
    readonly budget: string
    /** The setting that raises the budget's limit. */
    readonly setting: string
    /** The user whose share of the budget `usedBytes` and `limitBytes` describe, or null if they describe the whole budget. */
    readonly user: string | null
    readonly usedBytes: number
    readonly limitBytes: number
  }[]
  /** The broker's release and the commit that it was built from. Absent for Kafka. */
  readonly build?: { readonly version: string; readonly commit: string }
  /** `low`: free space is close to the broker's disk reserve. `full`: the reserve is reached, and records are rejected. Absent otherwise. */
  readonly spaceState?: 'low' | 'full'
  /** Files with bytes that recovery or a truncation removed from a log or the journal, oldest first. Absent if there are none. */
  readonly setAside?: readonly {
    /** Null, like `partition`, for a part of the journal. */
    readonly topic: string | null
    readonly partition: number | null
    readonly startOffset: number
    /** The end of the file's offset range, exclusive. Invalid bytes at the end of the file may hold later offsets. */
    readonly endOffset: number
    readonly bytes: number
    readonly path: string
    /** `torn` (an interrupted write), `corrupt`, or `truncated` (to match a leader). */
    readonly cause: string
    /** Whether this broker's replica holds the records again, or its log start offset has passed them. */
    readonly isRestored: boolean
  }[]
  /** Directories of logs that the broker keeps and does not serve, oldest first. Absent if there are none. */
  readonly keptLogs?: readonly (TopicPartition & {
    /** `stray` (renamed, and no longer a replica) or `quarantined` (a replica that cannot be opened). */
    readonly kind: string
    readonly startOffset: number
    /** The end of the log's offset range, exclusive. Invalid bytes at the end may hold later offsets. */
    readonly endOffset: number
    readonly bytes: number
    readonly path: string
    /** The time of its last write. */
    readonly timeMs: number
  })[]
}

/** One replica, as reported by its broker. */
export interface ReplicaDescription extends TopicPartition {
  readonly brokerId: number
  /** Offsets behind the high watermark; 0 for the leader. Null if the broker does not respond or does not know yet. */
  readonly lag: number | null
  /** The replica's size on disk. Null if the broker does not respond. */
  readonly sizeBytes: number | null
}

/** The state of the metadata quorum (KIP-595). */
export interface QuorumDescription {
  readonly leaderId: number | null
  readonly leaderEpoch: number
  /** The offset after the last metadata record that a majority of the voters has. */
  readonly highWatermark: number
  readonly voters: readonly QuorumReplica[]
  /** Nodes that follow the log without a vote. */
  readonly observers: readonly QuorumReplica[]
}

/** A node as seen by the quorum leader. Values are null until the node has fetched. */
export interface QuorumReplica {
  readonly nodeId: number
  readonly directoryId: string | null
  readonly logEndOffset: number | null
  /** When the node last fetched, in ms since the Unix epoch, on the leader's clock. For the leader itself, the time of the response. */
  readonly lastFetchTimestamp: number | null
  readonly lastCaughtUpTimestamp: number | null
  /** Present if the node does not follow the leader, because it has committed metadata that the leader lacks. */
  readonly refusesLeader?: true
  /**
   * The ID of the voter's earlier data directory. Present if the controller has moved the vote from that directory to the current
   * one. `removeVoter` accepts either ID.
   */
  readonly formerDirectoryId?: string
}

export interface ElectLeadersOptions extends ValidatingOptions {
  /**
   * `preferred` (default): the first replica, if it is in sync. `unclean`: where there is no leader, any live replica, which
   * loses every committed record that it lacks.
   */
  readonly election?: 'preferred' | 'unclean' | undefined
}

export interface ElectionResult extends TopicPartition {
  /** False if no election was needed. */
  readonly isElected: boolean
}

export interface NewReassignment extends TopicPartition {
  /** Broker IDs, the preferred leader first. Null cancels the reassignment in progress. */
  readonly replicas: readonly number[] | null
}

export interface ReassignOptions extends ValidatingOptions {
  /** Whether the number of replicas may change. Default true. */
  readonly allowReplicationFactorChange?: boolean | undefined
}

/** A reassignment in progress. `replicas` includes those being added and removed. */
export interface Reassignment extends TopicPartition {
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
}

export interface DrainProgress {
  /** Reassignments started by this call. */
  readonly startedCount: number
  /** Partitions that still have a replica on the broker, including those being reassigned. 0 when it is drained. */
  readonly leftCount: number
  /** Remaining partitions for which no other broker is available. */
  readonly stuckCount: number
}
