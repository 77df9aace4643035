/** The calls in progress of one object store. Each fails at its deadline or on `close`, even if its work never settles. */
import type { Clock } from '../../clock.ts'
import { storeError } from '../../object-names.ts'
import type { Random } from '../../random.ts'

export interface StorePorts {
  readonly clock: Clock
  readonly random: Random
}

export interface StoreCall {
  /** Aborted once the call has failed by its deadline or by `close`. */
  readonly signal: AbortSignal
  /** Restarts the deadline. */
  readonly progress: () => void
  /** The end of the timeout error message: which component did not respond, and what to check. */
  waitingFor: string
}

export class StoreCalls {
  readonly timeoutMs: number
  readonly #clock: Clock
  readonly #running = new Set<(reason: string) => void>()
  #isClosed = false

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock
    this.timeoutMs = timeoutMs
  }

  /** @param action - Such as `write s3://bucket/key`. */
  run<T>(action: string, work: (call: StoreCall) => Promise<T>): Promise<T> {
    if (this.#isClosed) return Promise.reject(storeError('STORE_UNAVAILABLE', action, 'the store is closed'))
    return new Promise((resolve, reject) => {
      const controller = new AbortController()
      let progressMs = this.#clock.monotonicMs()
      const progress = (): void => {
        progressMs = this.#clock.monotonicMs()
      }
      const call: StoreCall = { signal: controller.signal, progress, waitingFor: 'the store' }
      const end = (): void => {
        cancel()
        this.#running.delete(fail)
      }
      const fail = (reason: string): void => {
        const error = storeError('STORE_UNAVAILABLE', action, reason)
        end()
        controller.abort(error)
        reject(error)
      }
      const check = (): void => {
        const leftMs = progressMs + this.timeoutMs - this.#clock.monotonicMs()
        if (leftMs > 0) cancel = this.#clock.after(leftMs, check)
        else fail(`no progress for ${this.timeoutMs} ms while waiting for ${call.waitingFor}`)
      }
      let cancel = this.#clock.after(this.timeoutMs, check)
      this.#running.add(fail)
      work(call).finally(end).then(resolve, reject)
    })
  }

  close(): void {
    this.#isClosed = true
    for (const fail of this.#running) fail('the store is closed')
  }
}
