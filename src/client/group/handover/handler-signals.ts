/**
 * The abort signals that the handlers of one `run` or `transform` receive. Each partition has its own.
 */
import { onAbort } from '../../../base/on-abort.ts'
import { PartitionSignal } from './partition-signal.ts'
import type { TopicPartitionState } from '../commits/progress.ts'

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
      signals.release()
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
