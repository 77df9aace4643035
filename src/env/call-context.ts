/** The port through which the client finds out whether a callback of the application is its caller. */

export interface CallContext<T> {
  /** `get` returns `value` in `work` and in every asynchronous call that it starts, at least until `work` has settled. */
  run<R>(value: T, work: () => R | Promise<R>): Promise<R>
  /** As `run`, but `isAwaited` does not look for this work. */
  runUnmarked<R>(value: T, work: () => Promise<R>): Promise<R>
  get(): T | undefined
  /**
   * Whether some `work` is seen to await the caller, which must await this directly. False in a callback that it only registered.
   *
   * @param functionName - Looks for an async function of this name in place of `work`.
   */
  isAwaited(functionName?: string): Promise<boolean>
}
