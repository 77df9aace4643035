/**
 * Tracks when a log that recovery found incomplete may lead again (docs/development/faults.md R21).
 *
 * Invariant: the log counts as complete only after the controller has learned of the lost records. That is certain if the replica
 * has left the ISR and the ELR and was added again, or it was elected from outside both.
 */
import type { Logger } from '../env/index.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import type { PartitionState } from './partition-state.ts'

export class LogCompleteness {
  readonly #log: PartitionLog
  readonly #logger: Logger
  readonly #nodeId: number
  #hasLeft = false
  #isRestored = false
  #isSaving = false

  constructor(logger: Logger, log: PartitionLog, nodeId: number) {
    this.#log = log
    this.#logger = logger
    this.#nodeId = nodeId
  }

  get isIncomplete(): boolean {
    return this.#log.isIncomplete && !this.#isRestored
  }

  /** Must be called with every committed state of the partition, in order. */
  update({ leader, isr, isRecovering, eligibleLeaderReplicas = [] }: PartitionState): void {
    if (!this.#log.isIncomplete) return
    const id = this.#nodeId
    if (isr.includes(id)) this.#isRestored ||= this.#hasLeft || (leader === id && isRecovering)
    else if (!eligibleLeaderReplicas.includes(id)) this.#hasLeft = true
    this.save()
  }

  /**
   * Removes the log's incomplete marker file once the log counts as complete again. Until the marker is removed, a restart treats
   * the log as incomplete.
   */
  save(): void {
    if (!this.#isRestored || this.#isSaving || !this.#log.isIncomplete) return
    this.#isSaving = true
    void this.#log
      .markComplete()
      .catch((error: unknown) =>
        this.#logger.warn('Cannot mark a restored log as complete; retrying', {
          event: 'replication.mark_complete_failed',
          directory: this.#log.directory,
          error: error as Error,
        }),
      )
      .finally(() => (this.#isSaving = false))
  }
}
