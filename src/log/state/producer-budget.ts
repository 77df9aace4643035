/**
 * Bounds the producer state of a broker's logs without evicting a producer that may still retry
 * (docs/development/faults.md TX-5, X25).
 *
 * Every log is guaranteed a few producers, and further ones count against a shared budget. When a log or the budget nears its
 * limit, logs above the guaranteed count evict the producers that have been idle for `RETRY_WINDOW_MS`. If that is not enough,
 * their leaders reject new producers with a retriable error: if an active producer were evicted, its retry would be stored twice.
 */
import type { Clock, Logger } from '../../env/index.ts'
import type { ProducerState } from './producer-state.ts'

export interface ProducerLimits {
  readonly baseCount: number
  readonly logCountMax: number
  /** The limit on the producers beyond each log's `baseCount`, summed over all logs. */
  readonly sharedCountMax: number
}

/** The heap that one producer takes in one log: 270 bytes with one batch, 420 with five. It also takes 55 bytes in each snapshot. */
export const PRODUCER_BYTES = 300
/** The default limits. A broker replaces `sharedCountMax` with the number that fits into `memory.producers.max.bytes`. */
const LIMITS: ProducerLimits = { baseCount: 8, logCountMax: 200_000, sharedCountMax: 4_000_000 }
/**
 * The fraction of the shared producer budget that is divided evenly among the logs and guaranteed to them, even when the budget
 * is used up. A flood of producers therefore blocks only the logs that it writes to.
 */
const ASSURED_SHARE = 0.1
/**
 * How long a producer may still retry after its last append. This equals librdkafka's default `delivery.timeout.ms`, and is more
 * than twice the Java client's.
 */
export const RETRY_WINDOW_MS = 300_000
/** Eviction of idle producers starts at this fraction of a limit, so that the limit itself is rarely reached. */
const TRIM_SHARE = 0.9
/**
 * The fraction of the budget that is kept free for new producers after startup. Producers restored from disk cannot be evicted for
 * `RETRY_WINDOW_MS`, because their idle time is unknown. The total is capped at `STARTUP_FACTOR_MAX` times the budget, even after
 * repeated restarts.
 */
const STARTUP_FREE_SHARE = 0.25
const STARTUP_FACTOR_MAX = 3
const WARNING_INTERVAL_MS = 60_000

export class ProducerBudget {
  readonly #clock: Clock
  readonly #logger: Logger
  #limits: ProducerLimits
  /** The number of logs when idle producers were last checked for eviction (`trim`). */
  #logCount = Infinity
  /**
   * The number of producers that count against the budget shared by all logs: the count at the last eviction check (`trim`), plus
   * the producers accepted since.
   */
  #sharedCount = 0
  #startedAtMs = -Infinity
  #startupExtraCount = 0
  #overdraftCount = 0
  #warnedAtMs = -Infinity

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, limits = LIMITS) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#limits = limits
  }

  /**
   * @internal Sets the memory budget. Call it at startup, with the producer state of every log.
   * @param overdraftBytes - What active producers may take beyond the budget before new ones are rejected.
   */
  limitTo(bytes: number, loaded: readonly ProducerState[], overdraftBytes = 0): void {
    const countMax = Math.floor(bytes / PRODUCER_BYTES)
    this.#overdraftCount = Math.floor(overdraftBytes / PRODUCER_BYTES)
    const loadedCount = loaded.reduce((sum, { count }) => sum + count, 0)
    const neededCount = Math.min(loadedCount + countMax * STARTUP_FREE_SHARE, countMax * STARTUP_FACTOR_MAX)
    this.#limits = { ...this.#limits, sharedCountMax: countMax }
    this.#startedAtMs = this.#clock.monotonicMs()
    this.#startupExtraCount = Math.max(0, Math.floor(neededCount - countMax))
  }

  /** @internal How many extra producers the budget allows after startup, while the producers restored from disk cannot be evicted yet. */
  get startupExtraCount(): number {
    return this.#startupExtraCount
  }

  /** @internal The number of producers that each log may have, regardless of how many the other logs have. */
  get assuredCount(): number {
    const { baseCount, sharedCountMax } = this.#limits
    return Math.max(baseCount, Math.floor((sharedCountMax * ASSURED_SHARE) / this.#logCount))
  }

  /** Whether a leader may append the first batch of another producer. Counts the producer if so. */
  admit({ count }: ProducerState, directory: string): boolean {
    const { baseCount, logCountMax, sharedCountMax } = this.#limits
    if (count < baseCount) return true
    const hasRoom =
      this.#sharedCount < sharedCountMax + Math.max(this.#startupExtraCount, this.#overdraftCount)
    if (count < logCountMax && (hasRoom || count < this.assuredCount)) {
      this.#sharedCount++
      return true
    }
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return false
    this.#warnedAtMs = nowMs
    this.#logger.warn(
      'Cannot accept new idempotent producers: too many have written recently. Reuse producers instead of creating one per record, or raise memory.producers.max.bytes',
      { event: 'log.too_many_producers', directory, count },
    )
    return false
  }

  /**
   * Evicts idle producers where a limit is near. Call it periodically with the state of every log.
   *
   * @param isNeeded - Whether to evict idle producers although the budget is not low.
   */
  trim(states: readonly ProducerState[], isNeeded = false): void {
    const { baseCount, logCountMax, sharedCountMax } = this.#limits
    this.#logCount = states.length || Infinity
    const countShared = (): number =>
      states.reduce((sum, { count }) => sum + Math.max(0, count - baseCount), 0)
    const isSharedLow = isNeeded || countShared() >= sharedCountMax * TRIM_SHARE
    const { assuredCount } = this
    const nowMs = this.#clock.monotonicMs()
    for (const state of states)
      if ((isSharedLow && state.count > assuredCount) || state.count >= logCountMax * TRIM_SHARE)
        state.expire(nowMs, RETRY_WINDOW_MS)
    this.#sharedCount = countShared()
    if (nowMs - this.#startedAtMs >= RETRY_WINDOW_MS) this.#startupExtraCount = 0
  }
}
