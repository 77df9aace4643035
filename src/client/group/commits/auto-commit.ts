/** Commits the offsets that a group member has processed: periodically, before a revocation, and on close. */
import { backgroundClock } from '../../../base/wait.ts'
import type { Cancel } from '../../../env/index.ts'
import { ClientError, toError } from '../../client-error.ts'
import type { Cluster } from '../../cluster/cluster.ts'
import type { GroupConfig } from '../group-options.ts'
import type { Membership } from '../membership/membership.ts'
import type { GroupOffsets, OwnedOffset } from './offsets.ts'
import { isUncommitted, offsetsToCommit, requestsToComplete, type Reader } from './processed-offset.ts'
import type { Progress, TopicPartitionState } from './progress.ts'

interface AutoCommitPorts {
  readonly cluster: Cluster
  readonly config: GroupConfig
  readonly engine: Reader
  readonly membership: Membership
  readonly offsets: GroupOffsets
  readonly progress: Progress
  /** Aborted when the consumer begins to close. */
  readonly signal: AbortSignal
  /** Called when a commit has failed with an error that a retry cannot fix. */
  readonly onFailed: (error: Error) => void
}

export class AutoCommit {
  readonly #ports: AutoCommitPorts
  #cancelCommit: Cancel = () => undefined

  constructor(ports: AutoCommitPorts) {
    this.#ports = ports
  }

  /** Stops the periodic commits. */
  stop(): void {
    this.#cancelCommit()
  }

  /**
   * Commits the processed offsets of these partitions. With `commit: 'manual'`, this method waits for pending commits,
   * and completes them. In both modes, it then commits again if an older commit has arrived late and moved the group back. Never rejects.
   */
  async commitProcessed(partitions: readonly TopicPartitionState[]): Promise<void> {
    let offsets: OwnedOffset[] = []
    try {
      const { config, engine } = this.#ports
      if (!config.isAuto) await this.#ports.offsets.settled()
      offsets = (config.isAuto ? offsetsToCommit : requestsToComplete)(partitions, engine)
      if (config.isAuto)
        await this.#ports.offsets.commit(offsets, { timeoutMs: config.handlerTimeoutMs }, isUncommitted)
      else await this.#ports.offsets.complete(offsets)
      offsets = []
      await this.#ports.offsets.undoDelayed(partitions)
    } catch (thrown) {
      const error = toError(thrown)
      const fields = {
        group: this.#ports.config.group,
        uncommitted: describeUncommitted(offsets.filter(isUncommitted)),
        error,
      }
      this.#ports.cluster.ports.logger.warn(
        'Cannot commit offsets; processed records may be delivered again',
        {
          event: 'client.commit_failed',
          ...fields,
        },
      )
      const isTransient =
        error instanceof ClientError && (error.retriable || error.code === 'CLIENT_NOT_A_MEMBER')
      if (!isTransient && !this.#ports.signal.aborted) this.#ports.onFailed(error)
    }
  }

  schedule(): void {
    this.#cancelCommit()
    // With manual commits, use a timer that does not keep the process alive. It then only completes and repairs the
    // application's commits.
    const { clock } = this.#ports.cluster.ports
    const timers = this.#ports.config.isAuto ? clock : backgroundClock(clock)
    this.#cancelCommit = timers.after(this.#ports.config.commitIntervalMs, () => {
      const isDue = this.#ports.membership.epoch > 0 && !this.#ports.signal.aborted
      const committing = isDue ? this.commitProcessed(this.#ports.progress.all()) : Promise.resolve()
      void committing.then(() => {
        if (!this.#ports.signal.aborted) this.schedule()
      })
    })
  }
}

/** The maximum number of partitions that one log message lists. */
const DESCRIBED_MAX = 100

/**
 * Describes uncommitted offsets for a log message. For example, `orders-0: 17 to 20` means that 17 is committed and 20
 * should have been. `none` replaces the 17 if the partition has no committed offset.
 */
export function describeUncommitted(offsets: readonly OwnedOffset[]): string {
  const ranges = offsets
    .slice(0, DESCRIBED_MAX)
    .map(
      ({ topic, partition, offset, owned }) =>
        `${topic}-${partition}: ${owned.committed ?? 'none'} to ${offset}`,
    )
  if (offsets.length > DESCRIBED_MAX) ranges.push(`and ${offsets.length - DESCRIBED_MAX} more`)
  return ranges.join(', ')
}
