/**
 * Tracks the commits that a member has sent without getting a response. The network may still deliver such a commit
 * after newer ones. The coordinator accepts it, because it comes from the partition's owner, and the group moves back.
 *
 * The member therefore commits its newest offset again if it finds the group at the offset of a delayed commit. Repeating
 * the commit without that check would be simpler, but could overwrite an offset that a transaction has committed since.
 */
import type { Clock } from '../../env/index.ts'
import type { OffsetToCommit } from '../cluster/commit-types.ts'
import type { TopicPartitionState } from './progress.ts'

/** How long a commit may still arrive, in ms. Linux stops retransmitting after about 15 minutes. */
const DELAY_MS_MAX = 16 * 60_000

type SentOffset = OffsetToCommit & { readonly owned: TopicPartitionState }

/** The commits of one partition that may still arrive. */
interface Delayed {
  readonly lowestOffset: number
  readonly highestOffset: number
  /** When the last of them can no longer arrive, on the monotonic clock. */
  readonly untilMs: number
  /** The last commit that succeeded or got no response. */
  newest: SentOffset
}

export class DelayedCommits {
  readonly #clock: Clock
  readonly #partitions = new WeakMap<TopicPartitionState, Delayed>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  noteUnanswered(offsets: readonly SentOffset[]): void {
    const untilMs = this.#clock.monotonicMs() + DELAY_MS_MAX
    for (const newest of offsets) {
      const known = this.#partitions.get(newest.owned)
      const lowestOffset = Math.min(newest.offset, known?.lowestOffset ?? Infinity)
      const highestOffset = Math.max(newest.offset, known?.highestOffset ?? 0)
      this.#partitions.set(newest.owned, { lowestOffset, highestOffset, untilMs, newest })
    }
  }

  noteCommitted(committed: SentOffset): void {
    const known = this.#partitions.get(committed.owned)
    if (known !== undefined) known.newest = committed
  }

  /** Whether a delayed commit could replace the partition's newest offset with another. */
  isAtRisk(owned: TopicPartitionState): boolean {
    const known = this.#partitions.get(owned)
    if (known === undefined || owned.isUnassigned) return false
    const { lowestOffset, highestOffset, newest } = known
    return lowestOffset !== newest.offset || highestOffset !== newest.offset
  }

  /**
   * Returns the offset to commit again, or null if no delayed commit explains the group's offset.
   *
   * @param groupOffset - The offset that the coordinator has just reported.
   */
  findRepair(owned: TopicPartitionState, groupOffset: number): SentOffset | null {
    const known = this.#partitions.get(owned)
    if (known === undefined) return null
    const { lowestOffset, highestOffset, untilMs, newest } = known
    if (groupOffset !== newest.offset && groupOffset >= lowestOffset && groupOffset <= highestOffset)
      return newest
    if (this.#clock.monotonicMs() >= untilMs) this.#partitions.delete(owned)
    return null
  }
}
