/** The options and results of the balancer's methods. */
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { AdminOptions } from './admin-types.ts'

export interface BalanceOptions extends AdminOptions {
  /** Brokers to empty. They stay excluded (`balancer.exclude`) unless the run is cancelled or fails. */
  readonly exclude?: readonly number[] | undefined
  /** Raises partitions with fewer replicas to this number. */
  readonly minReplicationFactor?: number | undefined
  /** Accepts a plan in which a partition loses a rack, or gains a replica in a rack that has one. Default false. */
  readonly allowSharedRacks?: boolean | undefined
  /** The replication rate limit for each receiving broker. Default: `balancer.throttle.bytes.per.second`. */
  readonly throttleBytesPerSecond?: number | undefined
}

export interface BalanceMove extends TopicPartition {
  /** Broker IDs, the preferred leader first. If `from` and `to` have the same brokers, only the leader changes. */
  readonly from: readonly number[]
  readonly to: readonly number[]
  /** The bytes that each new replica has to copy. */
  readonly sizeBytes: number
}

export interface BrokerLoad {
  readonly replicas: number
  readonly leaders: number
  readonly bytes: number
}

export interface BalancePlan {
  /** The number of partitions that change; 0 if the cluster is balanced. */
  readonly totalCount: number
  /** The number of replicas to copy. `totalBytes` is their size. */
  readonly replicaMoveCount: number
  readonly totalBytes: number
  readonly throttleBytesPerSecond: number
  /** The planned moves, up to the first 10,000. */
  readonly moves: readonly BalanceMove[]
  readonly brokers: readonly {
    readonly brokerId: number
    readonly rack: string | null
    readonly isExcluded: boolean
    readonly before: BrokerLoad
    readonly after: BrokerLoad
  }[]
}

/** The current or latest run. */
export interface BalanceStatus {
  /** `idle`: there has been no run. */
  readonly state: 'idle' | 'running' | 'finished' | 'cancelled' | 'failed'
  readonly isContinuous: boolean
  /** Why the balancer waits or has failed. */
  readonly reason: string | null
  readonly throttleBytesPerSecond: number
  /**
   * The number of partitions in the balancer's run. `totalBytes` is the size of the data that they copy. Both totals can change
   * during a run.
   */
  readonly totalCount: number
  readonly totalBytes: number
  readonly doneCount: number
  readonly doneBytes: number
  /** The moves in progress. */
  readonly moves: readonly BalanceMove[]
}
