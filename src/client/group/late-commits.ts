/**
 * Keeps a handler that has outlived its partition's assignment from moving the group back.
 *
 * The handler of offset 0 hangs, and is abandoned. The member rejoins, is assigned the partition again, and commits 1,000. The handler
 * then commits 1, and the coordinator cannot reject that: it comes from the partition's current owner. The same happens to a member
 * that was stalled while another one processed its partition.
 *
 * Other commits may rewind the group on purpose, so the caller must be recognized. A call context does that exactly, but slows every
 * promise of the process before Node 24. It is used only where handlers both commit and can be abandoned. Elsewhere the commit is
 * recognized by its offset.
 */
import type { Logger } from '../../env/index.ts'
import { runtime } from '../runtime.ts'
import type { OwnedOffset } from './offsets.ts'
import type { TopicPartitionState } from './progress.ts'

/** One worker's time with a partition. */
export interface HandlerTurn {
  readonly owned: TopicPartitionState
  /** Of the record that the handler got last; -1 before the first. */
  offset: number
}

export class LateCommits {
  readonly #logger: Logger
  readonly #group: string
  readonly #isManual: boolean
  /** The turns that are running, abandoned or not, and whether each has a call context. */
  readonly #turns = new Map<HandlerTurn, boolean>()

  constructor(logger: Logger, group: string, isManual: boolean) {
    this.#logger = logger
    this.#group = group
    this.#isManual = isManual
  }

  /** Runs the work of a turn. Call `forget` when it has ended. */
  watch(turn: HandlerTurn, mayBeAbandoned: boolean, work: () => Promise<void>): Promise<void> {
    const context = this.#isManual && mayBeAbandoned ? runtime.handlerTurn : null
    this.#turns.set(turn, context !== null)
    return context === null ? work() : context.runUnmarked(turn, work)
  }

  forget(turn: HandlerTurn): void {
    this.#turns.delete(turn)
  }

  /** Returns the offsets without the late ones, and logs those. Call it before the first `await` of a commit. */
  withoutLate(offsets: readonly OwnedOffset[]): OwnedOffset[] {
    return offsets.filter((one) => {
      if (!this.#isLate(one)) return true
      const { topic, partition, offset } = one
      this.#logger.warn(
        'Cannot commit the offset of a handler that has lost its partition: the member is already past it. To rewind on purpose, call seek first',
        { event: 'client.late_commit', group: this.#group, topic, partition, offset },
      )
      return false
    })
  }

  #isLate({ topic, partition, offset, owned }: OwnedOffset): boolean {
    // A seek moves `done` back, so a commit of the new position is never late.
    if (offset >= (owned.processedOffset ?? 0)) return false
    const caller = runtime.handlerTurn?.get()
    return [...this.#turns].some(
      ([turn, hasContext]) =>
        turn.owned.isUnassigned &&
        turn.owned.topic === topic &&
        turn.owned.partition === partition &&
        (hasContext ? turn === caller : turn.offset + 1 === offset),
    )
  }
}
