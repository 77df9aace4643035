/**
 * The client of an event stream. Unlike `EventSource` it sends its token in a header, renews it, and reconnects after a proxy's
 * error or a silent connection. It imports nothing, to stay below 3 kB.
 */

/** A record. Bytes that are not UTF-8 are in the field whose name ends with `Base64` instead. */
export interface StreamRecord {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key?: string | null
  readonly keyBase64?: string
  readonly value?: string | null
  readonly valueBase64?: string
  readonly headers: readonly {
    readonly key: string
    readonly value?: string | null
    readonly valueBase64?: string
  }[]
}

/** A gap: the stream was at offset `from`, and continues at `to`. A deleted topic has neither, and no partition. */
export interface StreamReset {
  /** `records-deleted`, `compacted`, `log-truncated`, `topic-deleted`, `scan-limit` or `record-too-large`. */
  readonly reason: string
  readonly topic: string
  readonly partition?: number
  readonly from?: number
  readonly to?: number
}

/** Options of `follow`. The next event waits for a promise that a handler returns. */
export interface FollowOptions {
  /** Gets each record, and the ID from which a later stream can resume. */
  readonly onRecord: (record: StreamRecord, eventId: string) => unknown
  /**
   * Called for each gap in the stream, such as records that were deleted before they were read. Without this handler, a gap makes
   * `follow` reject.
   */
  readonly onReset?: ((reset: StreamReset) => unknown) | undefined
  /** Called each time the stream connects, once the broker has determined the offsets at which it starts. */
  readonly onReady?: (() => unknown) | undefined
  /** Called with the cause before each reconnection. */
  readonly onRetry?: ((cause: unknown) => unknown) | undefined
  /** Called for the first connection, and when the token has expired or is rejected. It is called again if it throws, unless the error has `retriable: false`. */
  readonly token?: (() => string | Promise<string>) | undefined
  /** Resumes after this event. */
  readonly lastEventId?: string | undefined
  /** Ends the stream. */
  readonly signal?: AbortSignal | undefined
}

const OPTIONS = ['onRecord', 'onReset', 'onReady', 'onRetry', 'token', 'lastEventId', 'signal']

/** How long a connection may be silent before it is reopened. This is more than two of the broker's keep-alive intervals. */
const SILENCE_MS = 60_000
const RETRY_MS_MIN = 250
const RETRY_MS_MAX = 5000

interface ServerEvent {
  readonly event?: string
  readonly data?: string
  readonly id?: string
}

/**
 * Follows a stream until `signal` aborts, and then resolves.
 *
 * @throws An error with the HTTP `status` if the first request is rejected, a broker rejects a later one, or a new token is
 * denied (statuses 5xx, 408 and 429 are retried instead). It also throws on a gap if there is no `onReset`, and rethrows any
 * error with `retriable: false` and what a handler throws.
 */
export async function follow(url: string | URL, options: FollowOptions): Promise<void> {
  const { onRecord, onReset, onReady, onRetry, signal } = options
  if (typeof onRecord !== 'function')
    throw new TypeError('Cannot follow a stream: onRecord must be a function')
  for (const [name, value] of Object.entries(options))
    if (value !== undefined && !OPTIONS.includes(name))
      throw new TypeError(`Cannot follow a stream: unknown option '${name}'`)
  // Throws for an invalid URL, which fetch would report like an outage.
  const target = new Request(url).url
  let id = options.lastEventId ?? ''
  let token: string | undefined
  let retryMs = RETRY_MS_MIN
  let wasOpen = false
  const isAborted = (): boolean => signal?.aborted === true
  const dispatch = ({ event, data }: ServerEvent): unknown => {
    if (data === undefined) return undefined
    const parsed = JSON.parse(data) as StreamRecord & StreamReset
    if (event === undefined) return onRecord(parsed, id)
    if (event === 'ready') return onReady?.()
    if (event !== 'reset') return undefined
    if (onReset === undefined) throw new Error(`Cannot follow a stream across a gap without onReset: ${data}`)
    return onReset(parsed)
  }
  while (!isAborted()) {
    const connection = new AbortController()
    const isNewToken = token === undefined
    let isFinal = false
    try {
      token ??= await within(SILENCE_MS, signal, options.token?.())
      // Reject text that cannot be a token, such as an error page, because `fetch` would throw for it on every attempt.
      if (/[^ -~]/.test(token?.trim() ?? '')) {
        token = undefined
        throw new Error('Cannot follow a stream: the token function returned no token')
      }
      const headers = {
        accept: 'text/event-stream',
        ...(token !== undefined && { authorization: `Bearer ${token}` }),
        ...(id !== '' && { 'last-event-id': id }),
      }
      const response = await within(SILENCE_MS, signal, fetch(target, { headers, signal: connection.signal }))
      const { status } = response
      if (response.headers.get('content-type')?.startsWith('text/event-stream') !== true) {
        const isDenied = status === 401 || status === 403
        if (isDenied) token = undefined
        const text = await within(SILENCE_MS, signal, response.text())
        // If the URL has worked before, treat this as a temporary outage: a proxy without a route, its maintenance page, or a
        // broker whose gateway is off.
        const isOutage = wasOpen && (status === 404 || !text.startsWith('{"error_code":'))
        isFinal = isDenied ? isNewToken : !isOutage && status < 500 && status !== 408 && status !== 429
        throw Object.assign(new Error(`Cannot follow a stream: HTTP ${status}: ${text.slice(0, 300)}`), {
          status,
        })
      }
      wasOpen = true
      for await (const event of eventsOf(response, signal)) {
        if (isAborted()) return
        id = event.id ?? id
        if (event.event === 'end') {
          const { reason, message } = JSON.parse(event.data!) as { reason: string; message: string }
          if (reason !== 'unavailable') token = undefined
          throw new Error(message)
        }
        retryMs = RETRY_MS_MIN
        isFinal = true
        await dispatch(event)
        isFinal = false
      }
    } catch (error) {
      if (isAborted()) return
      if (isFinal || (error as { retriable?: boolean } | null)?.retriable === false) throw error
      onRetry?.(error)
    } finally {
      connection.abort()
    }
    // Back off: wait on a promise that never settles, until the timeout or the signal.
    await within(retryMs * (1 + Math.random()), signal, new Promise(() => undefined)).catch(() => undefined)
    retryMs = Math.min(2 * retryMs, RETRY_MS_MAX)
  }
}

/** Parses the subset of the format that brokers write. An incomplete last event is dropped. */
async function* eventsOf(response: Response, signal: AbortSignal | undefined): AsyncGenerator<ServerEvent> {
  const reader = (response.body as ReadableStream<Uint8Array>).getReader()
  const decoder = new TextDecoder()
  for (let rest = ''; ;) {
    const { done, value } = await within(SILENCE_MS, signal, reader.read())
    if (done) throw new Error('Cannot follow a stream: the connection has closed')
    const blocks = (rest + decoder.decode(value, { stream: true })).split('\n\n')
    rest = blocks.pop()!
    for (const block of blocks)
      yield Object.fromEntries(block.split('\n').map((line) => line.split(/: (.*)/s))) as ServerEvent
  }
}

async function within<T>(ms: number, signal: AbortSignal | undefined, work: T | Promise<T>): Promise<T> {
  let stop!: () => void
  const stopped = new Promise<never>(
    (_, reject) => (stop = () => reject(new Error('Cannot follow a stream: timed out'))),
  )
  const timer = setTimeout(stop, signal?.aborted === true ? 0 : ms)
  signal?.addEventListener('abort', stop)
  try {
    return await Promise.race([work, stopped])
  } finally {
    clearTimeout(timer)
    signal?.removeEventListener('abort', stop)
  }
}
