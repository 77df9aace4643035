/** One watch as an async iterator: the events of one revision at a time, with a bounded buffer. */
import { Deque } from '../../base/deque.ts'
import { onAbort } from '../../base/on-abort.ts'
import { ClientError, toError } from '../client-error.ts'
import type { PolledWatch, WatchPoller, WireEvent } from './watch-poller.ts'

/** Beyond this the watch waits for its reader, and the broker's history holds the rest. */
const BUFFER_BYTES_MAX = 1024 * 1024
const EVENT_BYTES = 256

/** The events of one revision. Never empty. */
export type Revision = readonly WireEvent[]

export class RevisionStream<T> implements PolledWatch, AsyncIterableIterator<T> {
  readonly prefix: string
  revision = 0
  readonly #poller: WatchPoller
  readonly #convert: (events: Revision) => T
  readonly #isWanted: (event: WireEvent) => boolean
  readonly #buffer = new Deque<Revision>()
  readonly #readers = new Deque<() => void>()
  readonly #forgetSignal: () => void
  #bytes = 0
  #remove: () => void = () => undefined
  /** Null while it runs. An error is thrown once, after the buffered revisions. */
  #end: Error | 'done' | null = null

  /** @param start - The revision after which the watch begins. */
  constructor(
    poller: WatchPoller,
    prefix: string,
    start: Promise<number>,
    signal: AbortSignal | undefined,
    convert: (events: Revision) => T,
    isWanted: (event: WireEvent) => boolean = () => true,
  ) {
    this.#poller = poller
    this.prefix = prefix
    this.#convert = convert
    this.#isWanted = isWanted
    this.#forgetSignal = onAbort(signal, () => void this.return())
    if (signal?.aborted === true) void this.return()
    start
      .then((revision) => {
        this.revision = revision
        if (this.#end === null) this.#remove = poller.add(this)
      })
      .catch((error: unknown) => this.fail(toError(error)))
  }

  get isFull(): boolean {
    return this.#bytes > BUFFER_BYTES_MAX
  }

  /** Whether `next` has a revision at once. */
  get hasNext(): boolean {
    return this.#buffer.count > 0
  }

  deliver(all: readonly WireEvent[]): void {
    const events = all.filter(this.#isWanted)
    for (let start = 0, end = 1; start < events.length; end++) {
      if (events[end]?.revision === events[start]!.revision) continue
      this.#buffer.push(events.slice(start, end))
      start = end
    }
    this.#bytes += sizeOf(events)
    this.#wake()
  }

  fail(error: Error): void {
    // Closing the client ends an iteration as it ends a consumer's.
    this.#end ??= error instanceof ClientError && error.code === 'CLIENT_CLOSED' ? 'done' : error
    this.#forgetSignal()
    this.#wake()
  }

  async next(): Promise<IteratorResult<T, undefined>> {
    while (this.#buffer.count === 0 && this.#end === null)
      await new Promise<void>((resolve) => this.#readers.push(resolve))
    const events = this.#buffer.shift()
    if (events === undefined) {
      const end = this.#end
      this.#end = 'done'
      if (end instanceof Error) throw end
      return { done: true, value: undefined }
    }
    const wasFull = this.isFull
    this.#bytes -= sizeOf(events)
    if (this.isFull !== wasFull) this.#poller.refresh()
    try {
      return { done: false, value: this.#convert(events) }
    } catch (error) {
      void this.return()
      throw error
    }
  }

  return(): Promise<IteratorResult<T, undefined>> {
    this.#end = 'done'
    this.#buffer.clear()
    this.#remove()
    this.#forgetSignal()
    this.#wake()
    return Promise.resolve({ done: true, value: undefined })
  }

  [Symbol.asyncIterator](): this {
    return this
  }

  #wake(): void {
    for (let reader = this.#readers.shift(); reader !== undefined; reader = this.#readers.shift()) reader()
  }
}

function sizeOf(events: readonly WireEvent[]): number {
  return events.reduce(
    (sum, { key, entry }) => sum + EVENT_BYTES + key.length + (entry?.value.length ?? 0),
    0,
  )
}
