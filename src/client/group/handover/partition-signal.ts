/**
 * The abort signal for the handlers of one partition. A signal for each record would cost more than all other work for
 * that record. But one signal for all records collects what handlers attach to it: Node's `fetch` removes its listener
 * only after a garbage collection, and `AbortSignal.any` never removes its reference. So on Node the signal is replaced
 * from time to time.
 *
 * On Node, a handler's signal is `AbortSignal.any` of a private source. Node keeps such a signal alive while it has a listener, and
 * ties each signal that is combined from it to the source. A source without a live follower can therefore be forgotten.
 *
 * Invariant: `abort` reaches every listener of a replaced signal, and every signal that was combined from one.
 */
import type { SignalListeners } from '../../../env/signal-listeners.ts'
import { runtime } from '../../runtime.ts'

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
/** The fewest replaced sources at which those without followers are removed. For fewer, the scan is not worthwhile. */
const SWEEP_COUNT_MIN = 16

/** Keeps each signal's source alive. Node 24.16 reads `aborted` from the source, through a weak reference. */
const sources = new WeakMap<AbortSignal, AbortController>()

interface Replaced {
  readonly source: AbortController
  /**
   * The handlers' signal, until it has no listener and no other signal follows the source. Node 22 detaches a combined signal from the source when the
   * signal that it was combined from is collected.
   */
  signal: AbortSignal | null
}

export class PartitionSignal {
  /** Whether any of the signals has aborted. It is cheaper to read than `aborted` of a combined signal. */
  hasAborted = false
  #source = new AbortController()
  #signal = this.#follow()
  #leftCount = RECORDS_MIN
  #replaceAtMs = -Infinity
  /** The replaced signals whose sources may still have followers. */
  #replaced: Replaced[] = []
  #sweepAtCount = SWEEP_COUNT_MIN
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
    this.hasAborted = true
    this.#source.abort(reason)
    for (const { source } of this.#replaced) source.abort(reason)
  }

  /** Aborts one signal, and any that shares its source. Later records get a signal that has not aborted. */
  abortOne(signal: AbortSignal, reason: unknown): void {
    const source = sources.get(signal)!
    if (source.signal.aborted) return
    this.hasAborted = true
    if (source === this.#source) {
      this.#source = new AbortController()
      this.#signal = this.#follow()
      runtime.signalListeners?.setLimit(this.#signal, this.#listenersMax)
    }
    source.abort(reason)
    runtime.signalListeners?.removeAll(signal)
  }

  /** Call it when no further abort can come. Node 20 would keep a combined signal that has a listener until the process ends. */
  release(): void {
    for (const signal of [this.#signal, ...this.#replaced.map((one) => one.signal)])
      if (signal !== null) runtime.signalListeners?.removeAll(signal)
  }

  #follow(): AbortSignal {
    const signal =
      runtime.signalListeners === null ? this.#source.signal : AbortSignal.any([this.#source.signal])
    sources.set(signal, this.#source)
    return signal
  }

  #replace(nowMs: number): void {
    const listeners = runtime.signalListeners
    this.#leftCount = RECORDS_MIN
    if (listeners === null || nowMs < this.#replaceAtMs || this.#source.signal.aborted) return
    this.#replaceAtMs = nowMs + USE_MS_MIN
    // A runtime that does not reveal a source's followers keeps one source for all signals.
    if (listeners.countFollowers !== null) this.#replaceSource(listeners)
    this.#signal = this.#follow()
    listeners.setLimit(this.#signal, this.#listenersMax)
  }

  #replaceSource(listeners: SignalListeners): void {
    if (this.#replaced.length >= this.#sweepAtCount) {
      this.#replaced = this.#replaced.filter((one) => {
        const count = listeners.countFollowers!(one.source.signal)
        if (count === 1 && one.signal !== null && !listeners.hasAny(one.signal)) one.signal = null
        return count > 0
      })
      // Followers disappear only at a full garbage collection. If the count doubled, it would grow between any two collections.
      this.#sweepAtCount = Math.max(SWEEP_COUNT_MIN, 1.25 * this.#replaced.length)
    }
    this.#replaced.push({ source: this.#source, signal: this.#signal })
    this.#source = new AbortController()
  }
}
