/** The listeners of an abort signal, which the Web API can neither count nor limit. */
export interface SignalListeners {
  hasAny(signal: AbortSignal): boolean
  /** Sets the number of listeners above which the runtime warns of a leak. */
  setLimit(signal: AbortSignal, count: number): void
}
