/**
 * Tracks the commits that a member has sent without getting a response. The network may still deliver such a commit
 * after newer ones. The coordinator accepts it, because it comes from the partition's owner, and the group moves back.
 *
 * The member therefore commits its newest offset again if it finds the group at the offset of a delayed commit. Repeating
 * the commit without that check would be simpler, but could overwrite an offset that a transaction has committed since.
 */
import type { Clock } from '../../../env/index.ts'
import type { OwnedOffset } from './offsets.ts'
import type { TopicPartitionState } from './progress.ts'

/** How long a commit may still arrive, in ms. Linux stops retransmitting after about 15 minutes. */
const DELAY_MS_MAX = 16 * 60_000

export interface SentOffset extends OwnedOffset {
  /** The partition's `rewindCount` when the commit was requested. */
  readonly rewindCount: number
}

/** The commits of one partition that may still arrive. */
interface Delayed {
  /** The offsets of the unanswered commits, each with the time after which that commit can no longer arrive, on the monotonic clock. */
  readonly untilMs: Map<number, number>
  /** The last commit that succeeded or got no response. */
  newest: SentOffset
}

export class UnansweredCommits {
  readonly #clock: Clock
  readonly #partitions = new WeakMap<TopicPartitionState, Delayed>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  noteUnanswered(offsets: readonly SentOffset[]): void {
    const endMs = this.#clock.monotonicMs() + DELAY_MS_MAX
    for (const newest of offsets) {
      const untilMs = this.#partitions.get(newest.owned)?.untilMs ?? new Map<number, number>()
      this.#partitions.set(newest.owned, { untilMs: untilMs.set(newest.offset, endMs), newest })
    }
  }

  noteCommitted(committed: SentOffset): void {
    const known = this.#partitions.get(committed.owned)
    if (known !== undefined) known.newest = committed
  }

  /** Whether an earlier, unanswered commit could still arrive and overwrite the partition's newest committed offset. */
  isAtRisk(owned: TopicPartitionState): boolean {
    const known = this.#partitions.get(owned)
    if (known === undefined || owned.isUnassigned) return false
    return known.untilMs.size > 1 || !known.untilMs.has(known.newest.offset)
  }

  /**
   * Returns the offset to commit again if an older commit has arrived late and overwritten it. Returns null if no late commit
   * explains the group's offset.
   *
   * @param groupOffset - The offset that the coordinator has just reported.
   */
  findRepair(owned: TopicPartitionState, groupOffset: number): SentOffset | null {
    const known = this.#partitions.get(owned)
    if (known === undefined) return null
    const { untilMs, newest } = known
    // Do not recommit an offset from before a backward seek if that would move the group forward. After the seek, the records
    // below that offset must be processed again.
    const wouldSkip = newest.offset > groupOffset && newest.rewindCount !== owned.rewindCount
    if (groupOffset !== newest.offset && untilMs.has(groupOffset) && !wouldSkip) return newest
    const nowMs = this.#clock.monotonicMs()
    for (const [offset, endMs] of untilMs) if (nowMs >= endMs) untilMs.delete(offset)
    if (untilMs.size === 0) this.#partitions.delete(owned)
    return null
  }
}
