/** What is attached to an abort signal, which the Web API can neither list nor limit. */
export interface SignalListeners {
  /**
   * Counts the results of `AbortSignal.any` that follow `source` and have not been garbage-collected. Null on a runtime that does
   * not reveal them.
   */
  readonly countFollowers: ((source: AbortSignal) => number) | null
  hasAny(signal: AbortSignal): boolean
  removeAll(signal: AbortSignal): void
  /** Sets the number of listeners above which the runtime warns of a leak. */
  setLimit(signal: AbortSignal, count: number): void
}
