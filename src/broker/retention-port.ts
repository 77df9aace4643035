/** What the node and its services ask before they delete by a clock or a settings file (docs/development/retention-design.md). */
import type { ConfirmExpiry } from '../base/expiry.ts'
import type { Clock } from '../env/index.ts'
import type { TopicConfig } from '../metadata/topic-config.ts'
import type { ResponseOf } from '../protocol/apis.ts'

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

/** No method rejects, or waits for more than a few seconds. */
export interface RetentionPort {
  /** For the timestamps from which state expires. If this node's clock is behind all the others, it shows their time. */
  readonly clock: Clock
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
