/**
 * A partition's inputs from the cluster. The broker's registry supplies the state of each committed metadata image,
 * broker lookups in the current image, and the connection to the controller.
 */
import type { CommitPoint } from '../metadata/commit-point.ts'
import type { AlterOutcome, IsrMember } from './isr-state.ts'
import type { RemotePort } from './remote-part.ts'
import type { CopyOrigin } from '../metadata/copy-origin.ts'

/** A partition's state in a committed image. `PartitionImage` satisfies it. */
export interface PartitionState {
  readonly leader: number | null
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  readonly replicas: readonly number[]
  readonly isr: readonly number[]
  /** True from an unclean election until the leader reports that it has recovered (KIP-704). */
  readonly isRecovering: boolean
  readonly eligibleLeaderReplicas?: readonly number[]
  readonly lastKnownEligibleLeaders?: readonly number[]
  /** The last leader epoch that began with a leader from outside the ISR and the ELR. */
  readonly recoveryEpoch?: number
  /** The leader epoch in which a loss of committed records was last accepted. */
  readonly lossEpoch?: number
  /** @internal */
  readonly commitPoint?: CommitPoint
  /** @internal */
  readonly origin?: CopyOrigin
}

/** A broker in the current image. */
export interface ReplicaBroker {
  /** The broker epoch of its registration. */
  readonly epoch: number
  readonly rack: string | null
  readonly isFenced: boolean
  readonly isInControlledShutdown: boolean
  /** Whether the broker's disk is far slower than those of the other brokers. */
  readonly isDiskSlow?: boolean
}

/** One partition of an AlterPartition request. */
export interface IsrChange {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
  /** The change may be applied in this partition epoch only. */
  readonly partitionEpoch: number
  readonly newIsr: readonly IsrMember[]
}

/** The leader's connection to the controller. */
export interface IsrPort {
  /**
   * Requests a new ISR and reports that the leader has recovered (KIP-704). Never rejects.
   *
   * `INELIGIBLE_REPLICA` maps to `rejected`. `FENCED_LEADER_EPOCH`, `INVALID_UPDATE_VERSION`, `NEW_LEADER_ELECTED`,
   * `UNKNOWN_TOPIC_ID` and `INVALID_REQUEST` map to `stale`. Every other failure maps to `unknown`, including
   * `NOT_CONTROLLER`: the record of a deposed controller may still commit.
   */
  alterPartition(change: IsrChange): Promise<AlterOutcome>
}

/** The followers that have no connection for fetching from this broker. @internal */
export interface DisconnectedFollowers {
  /** The largest lag at which a disconnected follower stays in the ISR. */
  readonly lagMsMax: number
  has(brokerId: number): boolean
}

export interface LeaderOptions {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly nodeId: number
  readonly isr: IsrPort
  readonly findBroker: (id: number) => ReplicaBroker | undefined
  readonly replicaLagMsMax: number
  /** @internal */
  readonly disconnected?: DisconnectedFollowers | undefined
  /** Whether the broker's session with the controller is current. Default: no. */
  readonly hasLease?: (() => boolean) | undefined
  /** Resolves to whether the metadata that was committed before the call has been applied. Never rejects. */
  readonly syncMetadata?: (() => Promise<boolean>) | undefined
}

export interface PartitionOptions<Partition> extends LeaderOptions {
  /** The checkpointed high watermark, which is a lower bound; 0 if there is none. */
  readonly highWatermark: number
  /** Called when the log accepts no more appends in this leader epoch. The controller must bump the epoch. */
  readonly onEpochSpent?: () => void
  /** Called synchronously when the high watermark advances. */
  readonly onHighWatermark?: ((partition: Partition) => void) | undefined
  /** Called when the log has failed and the replica is offline. */
  readonly onFailed?: () => void
  /** Called when a read found corruption. Leadership should move, and the log should be refetched. */
  readonly onDamaged?: () => void
  /** Called when this follower has refused to drop committed records. The controller must decide. */
  readonly onDispute?: (() => void) | undefined
  readonly remote?: RemotePort | undefined
}

/** `min.insync.replicas`, capped at the replication factor (KIP-966). */
export function effectiveMinIsr(minInsyncReplicas: number, replicaCount: number): number {
  return Math.min(minInsyncReplicas, replicaCount)
}
