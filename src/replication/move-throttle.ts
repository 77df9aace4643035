/**
 * Throttles the copy of a partition that the balancer is moving. Only the backlog counts toward the broker's rate limit. If new
 * records counted too, a partition that is written faster than the limit could never be copied.
 */
import type { RateLimiter } from './rate-limiter.ts'

export class MoveThrottle {
  readonly limiter: RateLimiter
  /** The leader's high watermark in the last fetch response that had records. */
  #highWatermark: number | null = null
  /**
   * The number of offsets that may be fetched without counting toward the rate. It grows as the leader's high
   * watermark advances, and fetches use it up.
   */
  #freeOffsets = 0

  constructor(limiter: RateLimiter) {
    this.limiter = limiter
  }

  /** Counts a response whose `bytes` have advanced this replica by `offsetCount`. */
  take(bytes: number, offsetCount: number, highWatermark: number): void {
    this.#freeOffsets += Math.max(0, highWatermark - (this.#highWatermark ?? highWatermark))
    this.#highWatermark = highWatermark
    const free = Math.max(0, Math.min(offsetCount, this.#freeOffsets))
    this.#freeOffsets -= free
    this.limiter.take(free === 0 ? bytes : bytes * (1 - free / offsetCount))
  }
}
