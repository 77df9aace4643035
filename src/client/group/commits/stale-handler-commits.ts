/**
 * Drops the commits of stale handlers: a handler that is still running after its partition was lost, or that was abandoned, must
 * not move the group's offset back.
 *
 * For example, the handler of offset 0 hangs and is abandoned: after `handlerTimeoutMs` plus `handlerGraceMs`, the
 * member stops waiting for it. The member rejoins, is assigned the partition again, and commits offset 1,000. The old
 * handler then commits offset 1. The coordinator cannot reject that commit, because it comes from the partition's
 * current owner. The same can happen to a member that was stalled while another member processed its partition.
 *
 * A low offset alone does not prove that a commit is late, because the application may rewind on purpose. So an offset
 * is dropped only if it is below both the processed offset and the group's offset, and comes from a handler that has
 * lost the partition. There are two ways to find out which handler called `commit`:
 *
 * - With manual commits and a finite `handlerGraceMs`, each handler runs in an async call context
 *   (`AsyncLocalStorage`), which timers that the handler starts inherit. Other configurations use no such context,
 *   because in Node versions before 24 it slows down every promise in the process.
 * - Without the context, the caller is inferred from the offset. If a handler that has lost the partition is still
 *   processing offset n, a commit of n + 1 is assumed to come from that handler.
 */
import type { Logger } from '../../../env/index.ts'
import { runtime } from '../../runtime.ts'
import type { OwnedOffset } from './offsets.ts'
import type { TopicPartitionState } from './progress.ts'

/** A series of handler calls, one after another. */
export interface HandlerTurn {
  readonly isAbandoned: boolean
  /** The records of the last call. The offset is -1 before the first call. */
  calls(): readonly { readonly owned: TopicPartitionState; readonly offset: number }[]
}

export class StaleHandlerCommits {
  readonly #logger: Logger
  readonly #group: string
  readonly #isManual: boolean
  /**
   * The running turns (series of handler calls), including hung ones that the member no longer waits for, each with the value of
   * its async call context, or null without one.
   * That value is an empty object, because every promise and timer that a handler leaves behind keeps it alive. The turn
   * itself would keep its fetched records alive.
   */
  readonly #turns = new Map<HandlerTurn, object | null>()

  constructor(logger: Logger, group: string, isManual: boolean) {
    this.#logger = logger
    this.#group = group
    this.#isManual = isManual
  }

  /** Runs `work`, which makes the turn's handler calls, and tracks the turn. Call `forget` when `work` has ended. */
  watch(turn: HandlerTurn, mayBeAbandoned: boolean, work: () => Promise<void>): Promise<void> {
    const context = this.#isManual && mayBeAbandoned ? runtime.handlerTurn : null
    const token = {}
    this.#turns.set(turn, context === null ? null : token)
    return context === null ? work() : context.runUnmarked(token, work)
  }

  forget(turn: HandlerTurn): void {
    this.#turns.delete(turn)
  }

  /**
   * Returns a test of whether to send one of these offsets, which logs a warning for each offset that it drops. Apply
   * the test when the earlier commits have ended, because they change the group's offset.
   *
   * `GroupConsumer.commit` must call this method before its first `await`. After an `await`, the handler that called
   * `commit` may have ended, and its offset would no longer be recognized as late.
   */
  filterFor(offsets: readonly OwnedOffset[]): (one: OwnedOffset) => boolean {
    const late = new Set(offsets.filter((one) => this.#isLate(one)))
    return (one) => {
      const { topic, partition, offset, owned } = one
      if (!late.has(one) || offset >= (owned.committed ?? 0)) return true
      this.#logger.warn(
        'Cannot commit the offset of a handler that has lost its partition: the member is already past it. To rewind on purpose, call seek first',
        { event: 'client.late_commit', group: this.#group, topic, partition, offset },
      )
      return false
    }
  }

  #isLate({ topic, partition, offset, owned }: OwnedOffset): boolean {
    // Only an offset below the processed offset can be late. A deliberate rewind with `seek` is never late, because the
    // seek lowers the processed offset to its target.
    if (offset >= (owned.processedOffset ?? 0)) return false
    const caller = runtime.handlerTurn?.get()
    return [...this.#turns].some(([running, token]) =>
      running
        .calls()
        .some(
          (turn) =>
            (turn.owned.isUnassigned || running.isAbandoned) &&
            turn.owned.topic === topic &&
            turn.owned.partition === partition &&
            (token === null ? turn.offset + 1 === offset : token === caller),
        ),
    )
  }
}
