/** The port through which the client detects that it is being called from within one of the application's own callbacks. */

export interface CallContext<T> {
  /** Runs `work`. `get` returns `value` within `work` and every asynchronous call that it starts, at least until `work` has settled. */
  run<R>(value: T, work: () => R | Promise<R>): Promise<R>
  /** As `run`, but `isAwaited` returns false within this work. */
  runUnmarked<R>(value: T, work: () => Promise<R>): Promise<R>
  get(): T | undefined
  /**
   * Whether the caller is in a chain of `await`s that starts in a `work` passed to `run`. False in a callback that the work only
   * registered. The caller must await the result directly.
   *
   * @param functionName - Looks for an async function of this name in place of `work`.
   */
  isAwaited(functionName?: string): Promise<boolean>
}
