/**
 * Applies a group's pause and rate limit to one share partition. The permits come from the coordinator (rate-schedule.ts).
 *
 * Invariant: with a rate limit, every lock spends a permit, and only during the time slot (turn) for which the permit was
 * granted. Without a coordinator there are no permits.
 */
import { Alarm } from '../../../base/alarm.ts'
import type { Clock, Random } from '../../../env/index.ts'
import type { ShareConfig } from '../../../metadata/config-share.ts'
import type { PermitRequest } from '../delivery/rate-schedule.ts'

/** How long permits stay valid, in ms: long enough for a worker to fetch, but too short to save up a burst. */
const PERMIT_MS = 500
/** The pause after a request that got no permits, in ms. It is randomized, so that no partition always requests first. */
const RETRY_MS = { min: 250, spread: 500 }
/** How soon a waiting fetch notices that the group was resumed, in ms. */
const RESUME_CHECK_MS = 200

export interface GatePorts {
  readonly clock: Clock
  readonly random: Random
  readonly config: () => ShareConfig
  /** Requests permits from the coordinator. Never rejects. */
  readonly ask: (
    request: Pick<PermitRequest, 'count' | 'unusedCount' | 'cycleMs'>,
  ) => Promise<{ count: number; waitMs: number }>
  /** Called when the gate may have opened. */
  readonly wake: () => void
}

export class DeliveryGate {
  readonly #ports: GatePorts
  readonly #alarm: Alarm
  #permitCount = 0
  /** When the current permits become valid, or the next request for permits may be sent, on the monotonic clock. */
  #opensAtMs = -Infinity
  /** How long the last request for rate limit permits took, in ms. Null unless the request got fewer permits than it asked for. */
  #askedForMs: number | null = null
  #lastCycleMs = 0

  constructor(ports: GatePorts) {
    this.#ports = ports
    this.#alarm = new Alarm(ports.clock, ports.wake)
  }

  /** Whether the pause setting and the rate limit allow delivery now. */
  isOpen(): boolean {
    const { isPaused, rateLimit } = this.#ports.config()
    return !isPaused && (rateLimit === 0 || this.#ports.clock.monotonicMs() >= this.#opensAtMs)
  }

  /** Schedules a wake-up for when the gate may open. Called when a fetch begins to wait. */
  watch(): void {
    const { clock, config } = this.#ports
    if (config().isPaused) this.#alarm.set(clock.monotonicMs() + RESUME_CHECK_MS)
    else if (this.#opensAtMs > clock.monotonicMs()) this.#alarm.set(this.#opensAtMs)
  }

  /**
   * Obtains permits for a group with a rate limit. Calls must not overlap.
   *
   * @returns How many records may be locked now, at most `wantedCount`.
   */
  async take(wantedCount: number): Promise<number> {
    const { clock, random, ask } = this.#ports
    if (!this.isOpen() || wantedCount === 0) return 0
    if (this.#permitCount === 0 || clock.monotonicMs() >= this.#opensAtMs + PERMIT_MS) {
      const startMs = clock.monotonicMs()
      const cycleMs = this.#measureCycle(startMs)
      const { count, waitMs } = await ask({ count: wantedCount, unusedCount: this.#permitCount, cycleMs })
      this.#askedForMs = count > 0 && count < wantedCount ? clock.monotonicMs() - startMs : null
      this.#permitCount = count
      this.#opensAtMs =
        clock.monotonicMs() + (count > 0 ? waitMs : RETRY_MS.min + random.below(RETRY_MS.spread))
      // Schedule the wake-up for when delivery may resume. Other fetches may be waiting, and the current fetch may end before then.
      if (!this.isOpen()) this.#alarm.set(this.#opensAtMs)
    }
    return this.isOpen() ? Math.min(wantedCount, this.#permitCount) : 0
  }

  /**
   * Measures the time between two grants of permits while the rate limit holds jobs back. Returns the shorter of the last two
   * measurements: a longer time earns more permits, and a single pause must not cause a burst.
   */
  #measureCycle(nowMs: number): number {
    const before = this.#lastCycleMs
    this.#lastCycleMs =
      this.#askedForMs === null ? 0 : Math.min(PERMIT_MS, nowMs - this.#opensAtMs + this.#askedForMs)
    return Math.ceil(Math.min(before, this.#lastCycleMs))
  }

  spend(count: number): void {
    this.#permitCount = Math.max(0, this.#permitCount - count)
  }

  close(): void {
    this.#alarm.clear()
  }
}
