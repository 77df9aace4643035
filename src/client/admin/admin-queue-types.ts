/** The arguments and results of queue administration. */
import type { ConsumerRecord } from '../consumer/consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { QueueSettings } from '../queue-settings.ts'
import type { GroupMember } from './admin-group-types.ts'
import type { AdminOptions } from './admin-types.ts'

/** Counts of records. One is null if the broker cannot report it; Kafka reports only `depth`. */
export interface QueueCounts {
  /** Unfinished records: available, in flight, delayed or waiting to be dead-lettered. */
  readonly depth: number | null
  /** Locked by workers. */
  readonly inFlight: number | null
  /** Waiting for a retry backoff or a not-before time. */
  readonly delayed: number | null
  /** Waiting to be copied to the dead-letter topic. */
  readonly deadLetterPending: number | null
  /** Copied to the dead-letter topic so far. */
  readonly deadLettered: number | null
}

/** The state of a queue in one partition. */
export interface QueuePartition extends TopicPartition, QueueCounts {
  /** Every record before it is finished. Null until the first fetch, or while the partition is unavailable. */
  readonly startOffset: number | null
  /** Why records cannot be copied to the dead-letter topic; null if nothing is wrong. */
  readonly deadLetterError: string | null
}

/** A queue. Its counts are sums over the partitions that report them. */
export interface QueueDescription extends QueueCounts {
  readonly groupId: string
  /** `Stable`, or `Empty` without workers. */
  readonly state: string
  /** ID of the broker that coordinates it. */
  readonly coordinator: number
  readonly members: readonly GroupMember[]
  /** Sorted by topic and partition. */
  readonly partitions: readonly QueuePartition[]
  /** Those that the broker has. Empty without the DescribeConfigs permission on the group. */
  readonly settings: Partial<QueueSettings>
  /**
   * Offsets in the dead-letter topic that were neither redriven nor discarded. If queues share the topic, it includes the dead
   * letters of the others. Null without a readable dead-letter topic.
   */
  readonly deadLetters: number | null
}

/** A start offset for `alterQueueOffsets`. */
export interface QueueOffset extends TopicPartition {
  readonly offset: number
}

/** A record of a dead-letter topic. Its `headers` are the original ones. */
export interface DeadLetter extends ConsumerRecord {
  readonly origin: QueueOffset
  readonly deliveryCount: number
  /** The broker's reason for dead-lettering it. */
  readonly reason: string | null
  /** What went wrong in the last delivery, such as the handler's error; at most 1,024 characters. Absent if it is unknown. */
  readonly error?: string
}

/** Options of the calls on dead letters. */
export interface DeadLetterOptions extends AdminOptions {
  /** At most this many. */
  readonly limit?: number | undefined
  /** Only these, by their place in the dead-letter topic. Results of `listDeadLetters` can be passed as they are. */
  readonly only?: readonly { readonly partition: number; readonly offset: number }[] | undefined
}

/** Options of `redriveDeadLetters`. */
export interface RedriveOptions extends DeadLetterOptions {
  /** Sends the records to this topic instead of their original partitions. */
  readonly topic?: string | undefined
  /** The token of the holder of the destination's `fencing.lock`. It replaces the token of the original. */
  readonly token?: number | undefined
}
