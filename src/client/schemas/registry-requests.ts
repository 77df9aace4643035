/**
 * Sends REST requests to a schema registry: to the cluster's own inside Kafka requests, and to another over HTTP. A request is
 * retried until its deadline, except for a deletion that may have been applied. Control plane.
 */
import { toBase64 } from '../../base/base64.ts'
import { backoffMs } from '../../base/backoff.ts'
import { onAbort } from '../../base/on-abort.ts'
import { abortable, pause } from '../abortable-waits.ts'
import { checkOptions } from '../check-options.ts'
import { brokerError, ClientError, throwIfAborted, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { SchemaRegistryError } from './schema-registry-error.ts'
import type { SchemaCallOptions, SchemaRegistryOptions } from './schema-types.ts'

interface Attempt {
  readonly method: string
  readonly target: string
  readonly body: string | null
  readonly timeoutMs: number
  readonly signal: AbortSignal | undefined
}

interface Reply {
  readonly status: number
  readonly body: string
}

const OPTIONS: Readonly<Record<keyof SchemaRegistryOptions, true>> = {
  url: true,
  username: true,
  password: true,
  token: true,
  headers: true,
}
const MEDIA_TYPE = 'application/vnd.schemaregistry.v1+json'
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024
/** After this many ms without a leader, the request goes to the next broker. */
const ATTEMPT_MS = 5000
/** The extra time allowed for a response. It covers a registry job that starts just at the broker's deadline, and that job's commit. */
const GRACE_MS = 10_000
/** The registry's codes for "no leader" and "throttled": nothing was applied. */
const NOT_APPLIED = [50004, 42901]
const ATTEMPTED = 'Cannot reach the schema registry'

export class RegistryRequests {
  readonly cluster: Cluster
  readonly #remote: SchemaRegistryOptions | null
  /** A counter that selects the broker. It advances to the next broker after a failure. */
  #turn: number | undefined

  /** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
  constructor(cluster: Cluster, remote: SchemaRegistryOptions | undefined) {
    this.cluster = cluster
    this.#remote = remote === undefined ? null : checkRemote(remote)
  }

  /** Null for the cluster's own registry. @internal */
  get url(): string | null {
    return this.#remote?.url ?? null
  }

  /** Splits a URL that ends in `/contexts/NAME` into that context and a request sender for the whole registry. */
  splitContext(): { readonly context: string; readonly requests: RegistryRequests } {
    const [, url, name] =
      /^(.*?\/\/.+)\/contexts\/(?::|%3A)?\.?([\w.-]+)(?::|%3A)?$/i.exec(this.#remote?.url ?? '') ?? []
    return url === undefined || name === '.'
      ? { context: '', requests: this }
      : { context: `.${name!}`, requests: new RegistryRequests(this.cluster, { ...this.#remote, url }) }
  }

  /**
   * @param check - Whether the response has the expected shape.
   * @throws {SchemaRegistryError | ClientError}
   */
  async send<T>(
    method: string,
    target: string,
    body: object | null,
    options: SchemaCallOptions,
    check: (value: unknown) => value is T,
  ): Promise<T> {
    const { ports, config } = this.cluster
    const { signal, timeoutMs = config.requestTimeoutMs } = options
    // Serialize the body now, because it may contain the application's objects, which can change during a wait.
    const text = body && JSON.stringify(body)
    if (this.#remote === null) await this.cluster.connect(signal)
    const deadlineMs = ports.clock.monotonicMs() + timeoutMs
    for (let count = 1; ; count++) {
      const leftMs = Math.max(1, Math.ceil(deadlineMs - ports.clock.monotonicMs()))
      const attempt = { method, target, body: text, timeoutMs: leftMs, signal }
      const delayMs = backoffMs(config.backoff, count, ports.random)
      try {
        if (this.cluster.isClosed)
          throw new ClientError('CLIENT_CLOSED', `${ATTEMPTED}: the client is closed`)
        const reply = await (this.#remote === null
          ? this.#toBroker(attempt)
          : this.#overHttp(this.#remote, attempt))
        return parseReply(`${method} ${target}`, reply, check)
      } catch (error) {
        if (!(error instanceof ClientError) || !error.retriable) throw error
        if (this.#turn !== undefined) this.#turn++
        if (this.#remote === null) this.cluster.metadata.updateSoon('request failed')
        const isUnapplied =
          error instanceof SchemaRegistryError
            ? NOT_APPLIED.includes(error.errorCode)
            : error.code === 'CLIENT_CANNOT_CONNECT'
        if ((method === 'DELETE' && !isUnapplied) || ports.clock.monotonicMs() + delayMs >= deadlineMs)
          throw error
      }
      await pause(ports.clock, delayMs, ATTEMPTED, signal)
    }
  }

  async #toBroker({ method, target, body, timeoutMs: leftMs, signal }: Attempt): Promise<Reply> {
    const { cluster } = this
    const nodeIds = [...cluster.nodes.keys()]
    this.#turn ??= cluster.ports.random.below(2 ** 16)
    // Use a dedicated connection, because a request that waits for the registry's leader would block later requests on a shared one.
    const link =
      cluster.findLink(nodeIds[this.#turn % nodeIds.length] ?? -1, 'schemas') ??
      (await cluster.anyLink(signal))
    const ready = await link.unthrottled(ATTEMPTED, signal)
    const timeoutMs = Math.min(leftMs, ATTEMPT_MS)
    const request = { method, target, body: new TextEncoder().encode(body ?? ''), timeoutMs }
    const response = await ready.request('SchemaRegistry', request, {
      signal,
      timeoutMs: timeoutMs + GRACE_MS,
    })
    if (response.errorCode !== 0) throw brokerError(ATTEMPTED, response.errorCode, response.errorMessage)
    return { status: response.status, body: new TextDecoder().decode(response.body) }
  }

  async #overHttp(
    remote: SchemaRegistryOptions,
    { method, target, body, timeoutMs, signal }: Attempt,
  ): Promise<Reply> {
    const { clock, sendHttp } = this.cluster.ports
    const attempted = `${ATTEMPTED} at ${remote.url}`
    if (sendHttp === undefined)
      throw new ClientError(
        'CLIENT_BAD_ARGUMENT',
        `${attempted}: the client's environment has no sendHttp port`,
      )
    const ending = new AbortController()
    const end = (): void => ending.abort()
    throwIfAborted(signal, attempted)
    const cancels = [
      clock.after(timeoutMs, end),
      ...[signal, this.cluster.closeSignal].flatMap((one) => (one === undefined ? [] : [onAbort(one, end)])),
    ]
    try {
      const authorization = await abortable(authorizationOf(remote), attempted, ending.signal)
      const headers = {
        accept: `${MEDIA_TYPE}, application/json`,
        ...(body !== null && { 'content-type': MEDIA_TYPE }),
        ...authorization,
        ...remote.headers,
      }
      return await sendHttp({
        method,
        url: remote.url + target,
        headers,
        body,
        responseBytesMax: RESPONSE_BYTES_MAX,
        signal: ending.signal,
      })
    } catch (cause) {
      throwIfAborted(signal, attempted)
      if (ending.signal.aborted)
        throw new ClientError('CLIENT_TIMED_OUT', `${attempted}: no response in time`, { retriable: true })
      throw new ClientError('BROKER_NOT_AVAILABLE', `${attempted}: ${toError(cause).message}`, {
        cause,
        retriable: true,
      })
    } finally {
      for (const cancel of cancels) cancel()
    }
  }
}

/** Validates the options, and moves credentials out of the URL, because the URL appears in error messages. */
function checkRemote(options: SchemaRegistryOptions): SchemaRegistryOptions {
  checkOptions('the options of a schema registry', options, OPTIONS)
  const invalid = new ClientError(
    'CLIENT_BAD_ARGUMENT',
    "Cannot use the schema registry's url: expected one such as https://registry.example.com",
  )
  if (!/^https?:\/\//i.test(options.url)) throw invalid
  try {
    const { origin, pathname, username, password } = new URL(options.url)
    const login =
      username === ''
        ? {}
        : { username: decodeURIComponent(username), password: decodeURIComponent(password) }
    return { ...options, ...login, url: origin + pathname.replace(/\/+$/, '') }
  } catch {
    throw invalid
  }
}

async function authorizationOf({
  username,
  password = '',
  token,
}: SchemaRegistryOptions): Promise<{ authorization?: string }> {
  if (token !== undefined) {
    const value = (typeof token === 'function' ? await token() : token).trim()
    // Validate the token here, because the error from `fetch` would quote it.
    if (!/^[!-~]+$/.test(value)) throw new Error('the token has characters that a header cannot hold')
    return { authorization: `Bearer ${value}` }
  }
  if (username === undefined) return {}
  const login = new TextEncoder().encode(`${username}:${password}`)
  return { authorization: `Basic ${toBase64(login)}` }
}

function parseReply<T>(request: string, { status, body }: Reply, check: (value: unknown) => value is T): T {
  let value: unknown
  try {
    value = JSON.parse(body)
  } catch {
    value = undefined // The body is not JSON, such as a proxy's error page. The status is enough.
  }
  if (status >= 200 && status < 300) {
    if (check(value)) return value
    throw new ClientError(
      'CLIENT_PROTOCOL_VIOLATED',
      `Cannot complete ${request}: the response is not that of a schema registry`,
    )
  }
  const { error_code: code, message } = (value ?? {}) as { error_code?: unknown; message?: unknown }
  const cause = typeof message === 'string' ? message : `HTTP status ${status}`
  const errorCode = typeof code === 'number' ? code : status
  throw new SchemaRegistryError(
    cause.startsWith('Cannot ') ? cause : `Cannot complete ${request}: ${cause}`,
    status,
    errorCode,
  )
}
