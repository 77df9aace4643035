/** The port through which the client finds out whether a callback of the application is its caller. */

export interface CallContext<T> {
  /** `get` returns `value` in `work` and in every asynchronous call that it starts, at least until `work` has settled. */
  run<R>(value: T, work: () => R | Promise<R>): Promise<R>
  get(): T | undefined
}
