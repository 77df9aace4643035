/**
 * Schedules the appends of all coordinator shards on a broker in shared rounds. Each append costs a write, a sync and a message
 * to each follower, which then writes and syncs too. Shards that append in the same round share the messages, and all writes to
 * one shard between two rounds become one append.
 *
 * While rounds are rare, a write is appended at the end of its event-loop turn. When they are frequent, it waits until the rate
 * limit allows the next round.
 *
 * The limit applies to all shards together, so the cost of commits is bounded however many groups commit. Kafka's new coordinator
 * lingers for each partition separately (`group.coordinator.append.linger.ms`), which batches nothing when thousands of groups
 * are spread over the partitions.
 *
 * Invariant: a write waits for at most `ROUND_MS`. It does not wait at all after `BURST * ROUND_MS` without a write.
 */
import type { Clock } from '../env/index.ts'

/**
 * Coordinator shards append their pending writes together, in rounds. This is the average interval between rounds under load, in
 * ms, and also the longest extra wait of an offset commit.
 */
export const ROUND_MS = 10
/** The number of rounds that may run back to back before the rate limit applies. */
export const BURST = 10

export class AppendRounds {
  readonly #clock: Pick<Clock, 'after' | 'endOfTurn' | 'monotonicMs'>
  readonly #roundMs: number
  #waiting: (() => void)[] = []
  /** The rate limiter's state: the monotonic time at which all rounds of appends so far would have ended if each took `ROUND_MS`. */
  #paidMs = -Infinity

  constructor(clock: Pick<Clock, 'after' | 'endOfTurn' | 'monotonicMs'>, roundMs: number = ROUND_MS) {
    this.#roundMs = roundMs
    this.#clock = clock
  }

  /** @param append - Called once, in the next round. */
  join(append: () => void): void {
    this.#waiting.push(append)
    if (this.#waiting.length > 1) return
    const waitMs = this.#paidMs - (BURST - 1) * this.#roundMs - this.#clock.monotonicMs()
    const run = (): void => this.#run()
    if (waitMs <= 0) this.#clock.endOfTurn(run)
    else this.#clock.after(waitMs, run)
  }

  #run(): void {
    this.#paidMs = Math.max(this.#paidMs, this.#clock.monotonicMs()) + this.#roundMs
    const waiting = this.#waiting
    this.#waiting = []
    let index = 0
    try {
      while (index < waiting.length) waiting[index++]!()
    } finally {
      // If an append threw, move the remaining appends to the next round, so that they are not lost.
      for (const append of waiting.slice(index)) this.join(append)
    }
  }
}
