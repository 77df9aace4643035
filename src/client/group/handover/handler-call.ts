/**
 * One call of a handler, and its abort signal. Hot path: a signal costs more than all other work for a record, so it is created only
 * when the handler takes it.
 *
 * Invariant: the signal aborts only while its call runs, and nothing refers to it afterwards.
 */
import { onAbort } from '../../../base/on-abort.ts'

/** A handler's second argument. */
export interface HandlerContext {
  /**
   * Aborts when a stop's grace is over, when the call exceeds `handlerTimeoutMs`, or when its partition is or may be lost. It belongs to
   * this call, and does not abort once the call has ended. A call that has taken it and returns after its abort is unfinished.
   */
  readonly signal: AbortSignal
}

/** A getter of a class would be lost in `{ ...context }`, and an own getter costs several times as much as this proxy. */
const CONTEXT: ProxyHandler<HandlerCall> = {
  get: (call, key): unknown =>
    key === 'signal' ? (call.signal ??= call.takeSignal()) : Reflect.get(call, key),
  // A frozen context could not store its signal later.
  preventExtensions(call): boolean {
    call.signal ??= call.takeSignal()
    return Reflect.preventExtensions(call)
  },
}

export class HandlerCall {
  /** The property that the handler sees, and may assign. */
  signal: AbortSignal | undefined = undefined
  readonly #aborted: AbortSignal
  readonly #lost: AbortSignal
  #controller: AbortController | null = null
  #listeners: (() => void)[] | null = null
  #timeout: Error | null = null
  #isEnded = false

  /** @param aborted - Aborts at the end of a stop's grace. @param lost - The partition's `lost` signal. */
  constructor(aborted: AbortSignal, lost: AbortSignal) {
    this.#aborted = aborted
    this.#lost = lost
  }

  createContext(): HandlerContext {
    return new Proxy(this, CONTEXT) as HandlerContext
  }

  /** Whether a return finishes the call's records: the member still owns them, and the handler had no reason to return early. */
  isFinishing(): boolean {
    return !this.#lost.aborted && this.#controller?.signal.aborted !== true
  }

  takeSignal(): AbortSignal {
    if (this.#controller !== null) return this.#controller.signal
    const controller = (this.#controller = new AbortController())
    if (this.#isEnded) return controller.signal
    if (this.#timeout !== null) controller.abort(this.#timeout)
    this.#listeners = [this.#lost, this.#aborted].map((source) => {
      if (source.aborted) controller.abort(source.reason)
      return onAbort(source, () => controller.abort(source.reason))
    })
    return controller.signal
  }

  timeOut(reason: Error): void {
    this.#timeout = reason
    this.#controller?.abort(reason)
  }

  end(): void {
    this.#isEnded = true
    if (this.#listeners !== null) for (const remove of this.#listeners.splice(0)) remove()
  }
}
