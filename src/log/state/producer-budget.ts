/**
 * Bounds the producer state of a broker's logs without evicting a producer that may still retry
 * (docs/development/faults.md TX-5, X25).
 *
 * Every log may track `baseCount` producers, and takes any more from a shared budget. When a log or the budget nears
 * its limit, such logs evict the producers that have been idle for `RETRY_WINDOW_MS`. If that is not enough, leaders
 * reject new producers with a retriable error: evicting an active one would store its retry twice.
 */
import type { Clock, Logger } from '../../env/index.ts'
import type { ProducerState } from './producer-state.ts'

export interface ProducerLimits {
  readonly baseCount: number
  readonly logCountMax: number
  /** Producers beyond `baseCount`, of all logs together. */
  readonly sharedCountMax: number
}

/** A producer takes about 250 bytes of memory, and 55 bytes in each snapshot. */
const LIMITS: ProducerLimits = { baseCount: 10_000, logCountMax: 200_000, sharedCountMax: 500_000 }
/** More than twice the default `delivery.timeout.ms` of Kafka's Java client, and librdkafka's default. */
export const RETRY_WINDOW_MS = 300_000
/** Idle producers are evicted from this fraction of a limit, so that the limit itself is rarely reached. */
const TRIM_SHARE = 0.9
const WARNING_INTERVAL_MS = 60_000

export class ProducerBudget {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #limits: ProducerLimits
  /** As of the last `trim`, plus the producers that were admitted since. */
  #sharedCount = 0
  #warnedAtMs = -Infinity

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }, limits = LIMITS) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#limits = limits
  }

  /** Whether a leader may append the first batch of another producer. Counts the producer if so. */
  admit({ count }: ProducerState, directory: string): boolean {
    const { baseCount, logCountMax, sharedCountMax } = this.#limits
    if (count < baseCount) return true
    if (count < logCountMax && this.#sharedCount < sharedCountMax) {
      this.#sharedCount++
      return true
    }
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#warnedAtMs < WARNING_INTERVAL_MS) return false
    this.#warnedAtMs = nowMs
    this.#logger.warn(
      'Cannot accept new idempotent producers: too many have written recently. Reuse producers instead of creating one per record',
      { event: 'log.too_many_producers', directory, count },
    )
    return false
  }

  /** Call periodically with the state of every log. */
  trim(states: readonly ProducerState[]): void {
    const { baseCount, logCountMax, sharedCountMax } = this.#limits
    const large = states.filter(({ count }) => count > baseCount)
    const countShared = (): number =>
      large.reduce((sum, { count }) => sum + Math.max(0, count - baseCount), 0)
    const isSharedLow = countShared() >= sharedCountMax * TRIM_SHARE
    for (const state of large)
      if (isSharedLow || state.count >= logCountMax * TRIM_SHARE)
        state.expire(this.#clock.monotonicMs(), RETRY_WINDOW_MS)
    this.#sharedCount = countShared()
  }
}
