/** One call of a queue's handler: its context, and whether the worker has interrupted it. */
import type { Cancel } from '../../env/index.ts'
import type { HookedContext } from './queue-options.ts'
import type { RecordLease } from './record-lease.ts'

export interface Interruption {
  /** `timeout`: `handlerTimeoutMs` has passed. `drain`: `drainTimeoutMs` has passed. `parent`: a stop has found it awaiting a result. `cancel`: a user has cancelled the job. */
  readonly cause: 'timeout' | 'drain' | 'parent' | 'cancel'
  /** The reason of the handler's signal. */
  readonly error: Error
}

export interface CallOwner {
  /** Whether a lease is still held. It checks the lock's expiry on the clock. */
  readonly isHeld: (lease: RecordLease) => boolean
  /** Called when a handler begins to await a job's result, and again if the handle of that job closes. */
  readonly onResultWait: (call: HandlerCall, isHopeless: boolean) => void
}

const callsBySignal = new WeakMap<AbortSignal, HandlerCall>()

/** The call of a handler that has got this signal from its context, if any. */
export function findCall(signal: AbortSignal | undefined): HandlerCall | undefined {
  return signal && callsBySignal.get(signal)
}

export class HandlerCall implements HookedContext {
  readonly lease: RecordLease
  /** On the monotonic clock. */
  readonly startMs: number
  interruption: Interruption | null = null
  cancelTimeout: Cancel | null = null
  cancelGrace: Cancel | null = null
  /** A new delivery of the same record, which waits for this call to end or to be abandoned. */
  retry: { readonly lease: RecordLease; readonly cancel: Cancel } | null = null
  readonly #owner: CallOwner
  #hasTakenSignal = false
  #isEnded = false
  #resultWaitCount = 0
  /** Whether the application's handler has returned without an interruption, and only its result remains to be stored. */
  #hasReturned = false

  constructor(lease: RecordLease, startMs: number, owner: CallOwner) {
    this.lease = lease
    this.startMs = startMs
    this.#owner = owner
  }

  get signal(): AbortSignal {
    if (!this.#hasTakenSignal && !this.#isEnded) callsBySignal.set(this.lease.signal, this)
    this.#hasTakenSignal = true
    return this.lease.signal
  }

  /** Whether the handler waits in `result()` with its own signal. */
  get awaitsResult(): boolean {
    return this.#resultWaitCount > 0 && !this.#hasReturned
  }

  beginResultWait(): void {
    this.#resultWaitCount++
    this.#owner.onResultWait(this, false)
  }

  /** Notes that an awaited result can no longer arrive. */
  failResultWait(): void {
    this.#owner.onResultWait(this, true)
  }

  endResultWait(): void {
    this.#resultWaitCount--
  }

  /**
   * Whether the interruption decides the record's verdict, whatever the handler does. A handler that never took its signal cannot
   * have noticed the end of a drain or a cancellation, so its own result counts.
   */
  get isOverruled(): boolean {
    if (this.interruption === null || this.#hasReturned) return false
    return (
      this.#hasTakenSignal || this.interruption.cause === 'timeout' || this.interruption.cause === 'parent'
    )
  }

  isHeld(): boolean {
    return !this.isOverruled && this.#owner.isHeld(this.lease)
  }

  endTimeout(): void {
    this.cancelTimeout?.()
    this.#hasReturned = !this.isOverruled
  }

  /** Called when the handler has ended. A signal that the application keeps must not keep the job in memory. */
  end(): void {
    this.#isEnded = true
    this.cancelTimeout?.()
    this.cancelGrace?.()
    if (this.#hasTakenSignal) callsBySignal.delete(this.lease.signal)
  }

  takeRetry(): RecordLease | null {
    const { retry } = this
    retry?.cancel()
    this.retry = null
    return retry?.lease ?? null
  }
}
