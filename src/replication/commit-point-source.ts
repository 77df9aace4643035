/**
 * Decides when a replica reports a commit point to the controller, and computes the point
 * (docs/development/faults.md R25). A commit point is a log position that covers every committed record, so
 * the controller can elect any replica whose log contains it. Control plane.
 *
 * Invariants:
 * - Only the newest leader reports: while its ISR is below the minimum, or after it was fenced without a successor.
 * - The leader has stopped committing before the point is read.
 * - The leader's log is known to be complete: since this process started, the replica has shared an ISR with another replica, and
 *   has been in the ISR or the ELR ever since. A leader that was elected alone after a restart may have lost
 *   records without a trace.
 */
import type { PartitionLog } from '../log/partition-log.ts'
import type { CommitPoint } from '../metadata/commit-point.ts'
import type { LeaderState } from './leader-state.ts'
import type { PartitionState } from './partition-state.ts'

/** The members of `Partition` that this class reads. */
interface Replica {
  readonly log: Pick<PartitionLog, 'config' | 'epochEntries'>
  readonly highWatermark: number
  readonly startOffset: number
  readonly isUnderMinIsr: boolean
  readonly leaderState: LeaderState | null
  readonly stopped: string | null
}

export class CommitPointSource {
  readonly #replica: Replica
  readonly #nodeId: number
  #state: PartitionState | null = null
  #isConfirmed = false
  /** The last leader epoch in which this replica led, and its start offset. */
  #ledEpoch: number | null = null
  #epochStartOffset = 0

  constructor(replica: Replica, nodeId: number) {
    this.#replica = replica
    this.#nodeId = nodeId
  }

  /** Must be called with every applied state of the partition, in order. */
  update(state: PartitionState): void {
    this.#state = state
    const { isr, eligibleLeaderReplicas = [] } = state
    if (isr.includes(this.#nodeId)) this.#isConfirmed ||= isr.length > 1
    else if (!eligibleLeaderReplicas.includes(this.#nodeId)) this.#isConfirmed = false
  }

  startEpoch({ leaderEpoch, epochStartOffset }: LeaderState): void {
    this.#ledEpoch = leaderEpoch
    this.#epochStartOffset = epochStartOffset
  }

  /**
   * Whether this replica can report a commit point (a log position that covers every committed record) and the controller has
   * recorded none yet. Elections then still depend on this replica, so a controlled shutdown waits for the report.
   */
  get isAwaited(): boolean {
    return this.#canReport && this.#state!.commitPoint === undefined
  }

  get isDue(): boolean {
    // Once the leader has begun to report a commit point, the report stays due, because the leader commits nothing until the
    // partition epoch advances.
    if (this.#replica.leaderState?.isReportingPoint === true) return true
    if (this.#state === null) return false
    const { leader, leaderEpoch, commitPoint } = this.#state
    const hasStopped = leader === null ? this.#ledEpoch === leaderEpoch - 1 : this.#replica.isUnderMinIsr
    // Also report a commit point that is lower than the one the controller has recorded: an earlier leader's point can include
    // uncommitted records that only that leader had.
    return hasStopped && this.#canReport && this.#endOffset < (commitPoint?.endOffset ?? Infinity)
  }

  /**
   * Stops the high watermark from advancing, and returns the commit point (a log position that covers every committed record) to
   * report to the controller. Returns null unless `isDue`.
   */
  take(): (CommitPoint & { readonly partitionEpoch: number }) | null {
    if (!this.isDue) return null
    const { partitionEpoch } = this.#state!
    const { log, startOffset, leaderState } = this.#replica
    leaderState?.stopCommitting(partitionEpoch)
    const endOffset = this.#endOffset
    const epoch = log.epochEntries().findLast((entry) => entry.startOffset < endOffset)?.epoch ?? -1
    return { partitionEpoch, endOffset, epoch, startOffset }
  }

  get #canReport(): boolean {
    const { stopped, log } = this.#replica
    return (
      this.#isConfirmed &&
      stopped === null &&
      this.#state!.replicas.length > 1 &&
      log.config.durability !== 'memory'
    )
  }

  /**
   * The end offset of the commit point. It is at least the epoch start offset, because an earlier leader may
   * have committed any record that this leader inherited.
   */
  get #endOffset(): number {
    return Math.max(this.#replica.highWatermark, this.#epochStartOffset)
  }
}
