/** The port through which the client publishes to tracing tools. Callers check `hasSubscribers` before they build a message. */

export interface Diagnostics {
  readonly send: TraceChannel
  readonly process: TraceChannel
  readonly processBatch: TraceChannel
  channel(name: string): MessageChannel
}

export interface MessageChannel {
  readonly hasSubscribers: boolean
  publish(message: object): void
}

export interface TraceChannel {
  readonly hasSubscribers: boolean
  /** Publishes `message` before `operation` starts and after it settles. */
  tracePromise<T>(operation: () => Promise<T>, message: object): Promise<T>
}
