/**
 * The checks that the node and its services make before they delete data based on a clock or a settings file
 * (docs/development/retention-design.md).
 */
import type { ConfirmExpiry } from '../base/expiry.ts'
import type { Clock } from '../env/index.ts'
import type { TopicConfig } from '../metadata/topic-config.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import type { Partition } from '../replication/partition.ts'

/** A topic's settings and the wall time, as other nodes confirm them. */
export interface TopicOpinion {
  /** -Infinity if no node confirms a time. */
  readonly nowMs: number
  readonly config: TopicConfig
  /** Set if `config` includes another broker's defaults. Absent if it has only the committed configs. */
  readonly isOfBroker?: true
}

export type ExpiringState = 'committed offsets' | 'transactional IDs' | 'restore points'

export type RetentionNote = ResponseOf<'DescribeLogDirs'>['retentionNotes'][number]

/** A hold: a service's request that time-based retention must not delete the records from `offset` on. */
export interface Hold {
  readonly offset: number
  /** The health note to show if this hold keeps records past their retention time. The affected partitions are appended to its message. */
  readonly note: Pick<RetentionNote, 'message' | 'advice'> | null
}

/** A service that needs some records for longer than `retention.ms`. */
export interface HoldSource {
  readonly appliesTo: (config: TopicConfig, topic: string) => boolean
  /**
   * Returns the offsets from which the service still needs the partition's records. Called on the leader when records have
   * expired. A service that cannot tell which records it needs returns offset 0.
   */
  readonly find: (partition: Partition) => Promise<readonly Hold[]>
}

export interface HoldsPort {
  add(source: HoldSource): void
  /** The offset below which records may be deleted, given that those below `expiredEndOffset` have expired by time. */
  restrict(partition: Partition, expiredEndOffset: number): Promise<number>
}

/** The node's interface to the retention checks. No method rejects, or waits for more than a few seconds. */
export interface RetentionPort {
  /**
   * The clock that supplies the timestamps from which expiry is later calculated. If this node's clock is behind those of all
   * other nodes, this clock uses their time instead.
   */
  readonly clock: Clock
  readonly holds: HoldsPort
  /**
   * Gets other nodes' views of the topic's settings and the time. Records may be deleted only as far as at least one view allows.
   * @returns Null if this node decides alone.
   */
  opinionsOn(topic: string): Promise<readonly TopicOpinion[] | null>
  /**
   * Whether the topic's `cleanup.policy` comes only from this node's own defaults. Another broker must then confirm the policy
   * before it deletes data.
   */
  isPolicyLocal(topic: string): boolean
  confirmExpiry(state: ExpiringState): Promise<ConfirmExpiry>
  /** Records, for the health report, whether the last retention check kept a partition's expired records in the bucket. */
  noteBucketCheck(log: object, isHeldBack: boolean): void
  describe(): Promise<readonly RetentionNote[]>
}

export interface RetentionParts {
  readonly retention: RetentionPort
}
