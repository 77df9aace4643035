/**
 * The rate limit of one share group, on its coordinator: hands out evenly spaced turns to the leaders of its partitions, in the order in
 * which they ask. Dividing the rate among the partitions would need no call, but would leave the share of an idle partition unused.
 *
 * Nothing is stored, so a new coordinator can add one turn for each partition to those of its predecessor. Synchronous.
 */
import type { ShareConfig } from '../../metadata/config-share.ts'

/** A turn has the permits of this time, and at least one. It is also the time that a late turn may catch up. In ms. */
const TURN_MS = 50
/** A leader with distant workers gets longer turns, up to this, or it could not reach the limit. In ms. */
const TURN_MS_MAX = 500
/** No turn is promised further ahead, so that a change of the limit, or a leader that has gone, matters only briefly. In ms. */
const HORIZON_MS = 1000

export interface PermitRequest {
  readonly ownerId: string
  readonly count: number
  readonly unusedCount: number
  readonly cycleMs: number
}

export class RateSchedule {
  /** The latest turn, on the monotonic clock. The next one begins when its permits have had their time. */
  #last = { ownerId: '', startMs: -Infinity, count: 0, cycleMs: 0 }

  /** @returns A count of 0 if the leader must ask again. */
  take(
    { ownerId, count: wantedCount, unusedCount, cycleMs }: PermitRequest,
    { rateLimit, rateLimitIntervalMs }: Pick<ShareConfig, 'rateLimit' | 'rateLimitIntervalMs'>,
    nowMs: number,
  ): { count: number; waitMs: number } {
    // The leader's metadata is ahead or behind.
    if (rateLimit === 0) return { count: 0, waitMs: 0 }
    const spacingMs = rateLimitIntervalMs / rateLimit
    const turnCount = (ms: number): number =>
      ms > TURN_MS
        ? Math.ceil(Math.min(ms, TURN_MS_MAX) / spacingMs)
        : Math.max(1, Math.floor(TURN_MS / spacingMs))
    const last = this.#last
    // The time of an earlier turn cannot be given away again, because later ones are already promised.
    if (last.ownerId === ownerId) last.count = Math.max(0, last.count - unusedCount)
    // The last turn may have been granted under a higher limit.
    const startMs = Math.max(
      nowMs - TURN_MS,
      last.startMs + Math.min(last.count, turnCount(last.cycleMs)) * spacingMs,
    )
    if (startMs > nowMs + HORIZON_MS) return { count: 0, waitMs: 0 }
    const count = Math.min(wantedCount, turnCount(cycleMs))
    this.#last = { ownerId, startMs, count, cycleMs }
    return { count, waitMs: Math.max(0, Math.ceil(startMs - nowMs)) }
  }
}
