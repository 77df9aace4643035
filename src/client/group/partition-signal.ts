/**
 * The abort signal for the handlers of one partition. A signal for each record would cost more than all other work for
 * that record. But one signal for all records collects what handlers attach to it: Node's `fetch` removes its listener
 * only after a garbage collection, and `AbortSignal.any` never removes its reference. So on Node the signal is replaced
 * from time to time.
 *
 * Invariant: `abort` also reaches a replaced signal that the application still holds.
 */
import { IterableWeakMap } from '../../env/iterable-weak-map.ts'
import { runtime } from '../runtime.ts'

/**
 * The minimum number of records that share one abort signal before it is replaced. A signal also lasts at least `USE_MS_MIN`, so
 * that replacing signals costs little.
 */
const RECORDS_MIN = 100
/**
 * The minimum time before a partition's abort signal is replaced, in ms. In that time, a handler cannot start `LISTENERS_MAX`
 * requests that each add a listener.
 */
const USE_MS_MIN = 50
/**
 * The listener limit of a signal, equal to the limit that `fetch` sets. A partition's first signal keeps Node's default, so that
 * a handler's own listener leak still causes one warning.
 */
const LISTENERS_MAX = 1500
/** The additional listeners allowed for each further handler that shares a signal. It equals Node's default limit. */
const LISTENERS_PER_HANDLER = 10
/** The most abort signals that are kept alive after their replacement because they still have listeners. The oldest are kept. */
const LISTENED_MAX = 100

export class PartitionSignal {
  #controller = new AbortController()
  #signal = this.#controller.signal
  #leftCount = RECORDS_MIN
  #replaceAtMs = -Infinity
  #replaced: IterableWeakMap<AbortSignal, AbortController> | null = null
  /** The replaced signals that have listeners. A listener must be called even if nothing else refers to its signal. */
  #listened: AbortSignal[] = []
  readonly #listenersMax: number

  constructor(concurrency: number) {
    this.#listenersMax = LISTENERS_MAX + LISTENERS_PER_HANDLER * (concurrency - 1)
    if (concurrency > 1) runtime.signalListeners?.setLimit(this.#signal, this.#listenersMax)
  }

  /**
   * Returns the signal for the next record. Hot path.
   *
   * @param nowMs - The time on the monotonic clock, or Infinity to replace the signal by the number of records alone.
   */
  next(nowMs: number): AbortSignal {
    if (--this.#leftCount < 0) this.#replace(nowMs)
    return this.#signal
  }

  abort(reason: unknown): void {
    this.#controller.abort(reason)
    for (const [, controller] of this.#replaced ?? []) controller.abort(reason)
  }

  #replace(nowMs: number): void {
    const listeners = runtime.signalListeners
    this.#leftCount = RECORDS_MIN
    if (listeners === null || nowMs < this.#replaceAtMs || this.#signal.aborted) return
    this.#replaceAtMs = nowMs + USE_MS_MIN
    ;(this.#replaced ??= new IterableWeakMap()).set(this.#signal, this.#controller)
    this.#listened = [...this.#listened, this.#signal]
      .filter((signal) => listeners.hasAny(signal))
      .slice(0, LISTENED_MAX)
    this.#controller = new AbortController()
    this.#signal = this.#controller.signal
    listeners.setLimit(this.#signal, this.#listenersMax)
  }
}
