/**
 * Decides when a replica reports a commit point, and which (docs/development/faults.md R25). Control plane.
 *
 * Invariants:
 * - Only the newest leader reports: while its ISR is below the minimum, or after it was fenced without a successor.
 * - It has stopped committing before the point is read.
 * - Its log is confirmed: in this process it has shared an ISR with another replica, and has been in the ISR or the ELR ever since.
 *   A leader that was elected alone after a restart may have lost records without a trace.
 */
import type { PartitionLog } from '../log/partition-log.ts'
import type { CommitPoint } from '../metadata/commit-point.ts'
import type { LeaderState } from './leader-state.ts'
import type { PartitionState } from './partition-state.ts'

/** What this reads of its partition. */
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

  /** Whether elections still count on this replica, and no point is recorded. A controlled shutdown then waits for one. */
  get isAwaited(): boolean {
    return this.#canReport && this.#state!.commitPoint === undefined
  }

  get isDue(): boolean {
    // The leader commits nothing before the partition epoch advances, so it must see a report through.
    if (this.#replica.leaderState?.isReportingPoint === true) return true
    if (this.#state === null) return false
    const { leader, leaderEpoch, commitPoint } = this.#state
    const hasStopped = leader === null ? this.#ledEpoch === leaderEpoch - 1 : this.#replica.isUnderMinIsr
    // An earlier leader's point can include uncommitted records that only it had.
    return hasStopped && this.#canReport && this.#endOffset < (commitPoint?.endOffset ?? Infinity)
  }

  /** Stops commits, and returns what to report; null unless `isDue`. */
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

  /** An earlier leader may have committed any record that this one inherited. */
  get #endOffset(): number {
    return Math.max(this.#replica.highWatermark, this.#epochStartOffset)
  }
}
