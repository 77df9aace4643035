/**
 * The abort signals that the handlers of one `run` or `transform` receive. Each partition has its own.
 */
import { onAbort } from '../../../base/on-abort.ts'
import { PartitionSignal } from './partition-signal.ts'
import type { TopicPartitionState } from '../commits/progress.ts'

/** How many levels of an error's causes are examined. The limit is needed because the causes may form a cycle. */
const CAUSES_MAX = 8

interface ThrownObject {
  readonly name?: unknown
  readonly code?: unknown
  readonly cause?: unknown
  readonly constructor?: { readonly name?: unknown }
}

interface Entry {
  readonly signals: PartitionSignal
  readonly lost: AbortController
  readonly forget: () => void
}

export class HandlerSignals {
  readonly #stopSignal: AbortSignal
  readonly #concurrency: number
  readonly #entries = new Map<TopicPartitionState, Entry>()

  /** @param concurrency - How many handlers may use the signal of one partition at a time. */
  constructor(stopSignal: AbortSignal, concurrency = 1) {
    this.#concurrency = concurrency
    this.#stopSignal = stopSignal
  }

  /** Returns the signal for the handler of a partition's next record. */
  of(owned: TopicPartitionState): AbortSignal {
    return this.sourceOf(owned).next(Infinity)
  }

  /**
   * Returns the source of a partition's signals. They are aborted in three cases: `run` or `transform` stops,
   * the partition is lost, or no heartbeat has succeeded for `sessionTimeoutMs`. An orderly revocation does not abort
   * them.
   */
  sourceOf(owned: TopicPartitionState): PartitionSignal {
    const known = this.#entries.get(owned)
    if (known?.lost === owned.lost) return known.signals
    known?.forget()
    this.#forget(({ isUnassigned }) => isUnassigned)
    const signals = new PartitionSignal(this.#concurrency)
    const listeners = [this.#stopSignal, owned.lost.signal].map((source) => {
      if (source.aborted) signals.abort(source.reason)
      return onAbort(source, () => signals.abort(source.reason))
    })
    const forget = (): void => {
      for (const remove of listeners) remove()
    }
    this.#entries.set(owned, { signals, lost: owned.lost, forget })
    return signals
  }

  close(): void {
    this.#forget(() => true)
  }

  #forget(isOver: (owned: TopicPartitionState) => boolean): void {
    for (const [owned, { forget }] of this.#entries) {
      if (!isOver(owned)) continue
      forget()
      this.#entries.delete(owned)
    }
  }
}

/**
 * Whether a handler threw because its signal was aborted. Libraries show that in three ways: `fetch` throws
 * `signal.reason` itself, Node's functions throw an error whose `cause` is that reason, and others only use an error
 * name or code such as `CanceledError`.
 */
export function isCausedByAbort(signal: AbortSignal, thrown: unknown): boolean {
  if (!signal.aborted) return false
  let error = thrown
  for (let depth = 0; depth < CAUSES_MAX; depth++) {
    if (error === signal.reason) return true
    if (typeof error !== 'object' || error === null) return false
    const { name, code, cause, constructor } = error as ThrownObject
    const labels = [name, code, constructor?.name]
    if (labels.some((label) => typeof label === 'string' && /abort|cancel/i.test(label))) return true
    error = cause
  }
  return false
}
