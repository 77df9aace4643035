/**
 * Decides how many records a worker acquires beyond its `concurrency`, in a queue with `adaptivePrefetch`. Each fetch
 * makes the broker sync a write to disk, which takes far longer than a 1 ms handler. With prefetching, many such
 * handlers share the cost of one fetch. A somewhat slower handler runs while the next record is fetched.
 *
 * Invariant: a prefetched record is released to other workers if its handler has not started within `HOLD_MS`. Only a
 * blocked event loop can delay that release.
 */
import type { Cancel, Clock } from '../../env/index.ts'

const RECORDS_MAX = 128
/**
 * If the handlers finish the records of a round within this many ms, the prefetch count grows from n to 2n + 1, up to
 * `RECORDS_MAX`. Otherwise it halves.
 */
const QUICK_MS = 10
/** After a handler of at most this many ms, at least one record is prefetched. A round then lasts up to three such handlers. */
const BRIEF_HANDLER_MS = 25
const HOLD_MS = 100
/** The longest time after a fetch for which a worker with many prefetched records sends no request, in ms. */
const REST_MS = 5

/** A measurement of how long the handlers take for the records that the worker holds. */
interface Round {
  /** When the oldest of the records was acquired. */
  readonly startMs: number
  /** How many handlers must still end. */
  leftCount: number
  /** When records were first acquired during the round; null if none were. */
  nextStartMs: number | null
  readonly cancel: Cancel
}

/** All times are on the monotonic clock. `heldCount` is the number of records that are running or wait for a slot. */
export class AdaptivePrefetch {
  readonly #clock: Clock
  readonly #returnWaiting: () => void
  #count = 0
  #countMin = 0
  #round: Round | null = null
  #acquiredMs = -Infinity
  /** Whether the last response of each fetching share session has allowed prefetching. */
  readonly #permissions = new Map<object, boolean>()
  #isEnabled = false

  constructor(clock: Clock, returnWaiting: () => void) {
    this.#clock = clock
    this.#returnWaiting = returnWaiting
  }

  /**
   * Notes what a session's broker allows. One that has a last attempt needs the slots to become free, whatever the others have.
   *
   * @param isAllowed - Null if the session does not fetch.
   */
  allow(session: object, isAllowed: boolean | null): void {
    if (isAllowed === null) this.#permissions.delete(session)
    else this.#permissions.set(session, isAllowed)
    this.#isEnabled = this.#permissions.size > 0 && ![...this.#permissions.values()].includes(false)
  }

  get count(): number {
    return this.#isEnabled ? Math.max(this.#count, this.#countMin) : 0
  }

  /**
   * Until when the next request may wait, so that more handlers share it. Without that, handlers that end a few at a time would
   * each cause a small fetch.
   *
   * @param spareCount - How many waiting records would be left after every slot has taken one.
   */
  restsUntilMs(spareCount: number): number {
    return spareCount > 0 ? this.#acquiredMs + REST_MS : -Infinity
  }

  noteAcquired(heldCount: number): void {
    if (!this.#isEnabled) return
    this.#acquiredMs = this.#clock.monotonicMs()
    if (this.#round === null) this.#startRound(this.#acquiredMs, heldCount)
    else this.#round.nextStartMs ??= this.#acquiredMs
  }

  noteHandled(durationMs: number, heldCount: number): void {
    const round = this.#round
    if (round === null) return
    this.#countMin = durationMs <= BRIEF_HANDLER_MS ? 1 : 0
    if (--round.leftCount > 0) return
    this.noteIdle()
    if (round.nextStartMs !== null && heldCount > 0) this.#startRound(round.nextStartMs, heldCount)
  }

  /** Ends the round. */
  noteIdle(): void {
    if (this.#round === null) return
    const isQuick = this.#clock.monotonicMs() - this.#round.startMs <= QUICK_MS
    this.#count = isQuick ? Math.min(RECORDS_MAX, 2 * this.#count + 1) : this.#count >> 1
    this.#round.cancel()
    this.#round = null
  }

  #startRound(startMs: number, leftCount: number): void {
    const cancel = this.#clock.after(Math.max(0, startMs + HOLD_MS - this.#clock.monotonicMs()), () => {
      this.#round = null
      this.#count = this.#countMin = 0
      this.#returnWaiting()
    })
    this.#round = { startMs, leftCount, nextStartMs: null, cancel }
  }
}
