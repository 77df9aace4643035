/** A call context on Node's `AsyncLocalStorage`. */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { CallContext } from '../call-context.ts'

export class NodeCallContext<T> implements CallContext<T> {
  readonly #storage = new AsyncLocalStorage<T>()
  #runningCount = 0

  async run<R>(value: T, work: () => R | Promise<R>): Promise<R> {
    this.#runningCount++
    try {
      return await this.#storage.run(value, work)
    } finally {
      // Before Node 24, an enabled storage adds a hook to every promise of the process. Other runtimes may lack `disable`.
      if (--this.#runningCount === 0) (this.#storage as { disable?: () => void }).disable?.()
    }
  }

  get(): T | undefined {
    return this.#storage.getStore()
  }
}
