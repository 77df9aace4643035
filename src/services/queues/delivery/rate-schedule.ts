/**
 * The rate limit of one share group, on its coordinator: grants evenly spaced time slots (turns) to the leaders of its
 * partitions, in the order in which they ask. Dividing the rate among the partitions would need no call, but would leave the
 * share of an idle partition unused.
 *
 * While due or new jobs of a priority are behind their share, a leader without those gets no turn behind another leader's. So the
 * shares hold across the partitions, and one leader is always left to use the rate.
 *
 * Nothing is stored, so after a failover each partition may get one extra turn. Synchronous.
 */
import type { ShareConfig } from '../../../metadata/config-share.ts'
import { SideDebts, SIDES } from '../../../queue-model/side-debts.ts'

/**
 * The default length of a turn (a time slot for which a partition leader gets rate limit permits), in ms. A turn carries the
 * permits for that much time, and at least one. A late turn may also catch up by this much.
 */
const TURN_MS = 50
/**
 * The maximum length of a turn (a time slot for which a partition leader gets rate limit permits), in ms. A leader whose workers
 * have high latency needs longer turns to reach the rate limit.
 */
const TURN_MS_MAX = 500
/**
 * How far in the future rate limit permits may be granted, in ms. Grants made under an old limit, or to a leader that has gone
 * away, thus matter only briefly.
 */
const HORIZON_MS = 1000
/** How long a side counts as ready after a leader has reported it, in ms. A leader that still has it asks again sooner. */
const SIDE_MS = 2 * HORIZON_MS

export interface PermitRequest {
  readonly ownerId: string
  readonly count: number
  readonly unusedCount: number
  readonly cycleMs: number
  readonly readySides: number
  readonly urgency: number
}

/** The two sides of one priority, and when each was last reported ready, on the monotonic clock. */
interface Sides {
  readonly debts: SideDebts
  dueMs: number
  newMs: number
}

export class RateSchedule {
  /**
   * The last granted time slot (turn), on the monotonic clock. The next slot begins when this slot's permits would be used up at
   * the rate limit.
   */
  #last = { ownerId: '', startMs: -Infinity, count: 0, cycleMs: 0 }
  /** By the index of the priority. */
  readonly #sides = new Map<number, Sides>()

  /**
   * Grants the next turn: a number of permits, and the time until they become valid.
   *
   * @returns A count of 0 if the leader must request again.
   */
  take(
    { ownerId, count: wantedCount, unusedCount, cycleMs, readySides, urgency }: PermitRequest,
    { rateLimit, rateLimitIntervalMs }: Pick<ShareConfig, 'rateLimit' | 'rateLimitIntervalMs'>,
    nowMs: number,
  ): { count: number; waitMs: number } {
    // This broker sees no rate limit for the group, so its metadata differs from that of the requesting leader. Grant nothing.
    if (rateLimit === 0) return { count: 0, waitMs: 0 }
    const spacingMs = rateLimitIntervalMs / rateLimit
    const turnCount = (ms: number): number =>
      ms > TURN_MS
        ? Math.ceil(Math.min(ms, TURN_MS_MAX) / spacingMs)
        : Math.max(1, Math.floor(TURN_MS / spacingMs))
    const last = this.#last
    // Take back unused permits only if the requester got the last turn (time slot). The time of an earlier turn cannot be reused,
    // because later turns are already granted.
    if (last.ownerId === ownerId) last.count = Math.max(0, last.count - unusedCount)
    // Compute when the next turn (time slot) starts. Cap the number of permits counted for the last turn, because that turn may
    // have been granted under a higher rate limit.
    const startMs = Math.max(
      nowMs - TURN_MS,
      last.startMs + Math.min(last.count, turnCount(last.cycleMs)) * spacingMs,
    )
    const sides = this.#noteSides(urgency, readySides, nowMs)
    const behind = sides.debts.findBehind(
      (sides.dueMs > nowMs - SIDE_MS ? SIDES.due : 0) | (sides.newMs > nowMs - SIDE_MS ? SIDES.new : 0),
    )
    const lacksSide = behind !== SIDES.none && readySides !== SIDES.none && (readySides & behind) === 0
    if (startMs > nowMs + (lacksSide && last.ownerId !== ownerId ? 0 : HORIZON_MS))
      return { count: 0, waitMs: 0 }
    const count = Math.min(wantedCount, turnCount(cycleMs))
    // A partition with both sides gives each half.
    const dueCount = readySides === SIDES.due ? count : readySides === SIDES.new ? 0 : count / 2
    sides.debts.noteServed(dueCount, count - dueCount)
    this.#last = { ownerId, startMs, count, cycleMs }
    return { count, waitMs: Math.max(0, Math.ceil(startMs - nowMs)) }
  }

  #noteSides(urgency: number, readySides: number, nowMs: number): Sides {
    const sides = this.#sides.get(urgency) ?? { debts: new SideDebts(), dueMs: -Infinity, newMs: -Infinity }
    this.#sides.set(urgency, sides)
    if ((readySides & SIDES.due) !== 0) sides.dueMs = nowMs
    if ((readySides & SIDES.new) !== 0) sides.newMs = nowMs
    return sides
  }
}
