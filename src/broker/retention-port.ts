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
  /** Absent if `config` has only the committed configs, and no broker's defaults. */
  readonly isOfBroker?: true
}

export type ExpiringState = 'committed offsets' | 'transactional IDs' | 'restore points'

export type RetentionNote = ResponseOf<'DescribeLogDirs'>['retentionNotes'][number]

/** Retention by time spares the records from `offset` on. */
export interface Hold {
  readonly offset: number
  /** For health, if the hold keeps expired records. The message continues with the partitions. */
  readonly note: Pick<RetentionNote, 'message' | 'advice'> | null
}

/** A service that needs some records for longer than `retention.ms`. */
export interface HoldSource {
  readonly appliesTo: (config: TopicConfig) => boolean
  /** Called on the leader when records have expired. If it cannot tell what it needs, it holds offset 0. */
  readonly find: (partition: Partition) => Promise<readonly Hold[]>
}

export interface HoldsPort {
  add(source: HoldSource): void
  /** The offset below which records may be deleted, given that those below `expiredEndOffset` have expired by time. */
  restrict(partition: Partition, expiredEndOffset: number): Promise<number>
}

/** No method rejects, or waits for more than a few seconds. */
export interface RetentionPort {
  /** For the timestamps from which state expires. If this node's clock is behind all the others, it shows their time. */
  readonly clock: Clock
  readonly holds: HoldsPort
  /** Records may be deleted as far as one of the opinions allows. @returns Null if this node decides alone. */
  opinionsOn(topic: string): Promise<readonly TopicOpinion[] | null>
  /** Whether the topic's `cleanup.policy` is only this node's default, which another broker must confirm. */
  isPolicyLocal(topic: string): boolean
  confirmExpiry(state: ExpiringState): Promise<ConfirmExpiry>
  /** Records for health whether the last check kept expired records of a partition in the bucket. */
  noteBucketCheck(log: object, isHeldBack: boolean): void
  describe(): Promise<readonly RetentionNote[]>
}

export interface RetentionParts {
  readonly retention: RetentionPort
}
