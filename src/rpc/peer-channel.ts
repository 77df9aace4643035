/**
 * Sends requests to one node for one purpose, reconnecting as needed.
 *
 * Invariants:
 * - Requests are sent in call order, and never twice. A call whose connection breaks fails; only the caller knows
 *   whether a retry is safe.
 * - A call made while disconnected waits for one connection attempt and no longer. The link's backoff thus paces a
 *   caller that retries at once, and other callers learn quickly that they should try another node.
 */
import { onAbort } from '../base/on-abort.ts'
import type { Cancel, Clock } from '../env/index.ts'
import type { ApiName, RequestInputOf, ResponseOf } from '../protocol/apis.ts'
import { ChannelError, ClientChannel, type CallOptions } from './client-channel.ts'
import type { PeerLink } from './peer-link.ts'
import type { PeerLimits, PeerSession } from './peer-limits.ts'
import { PeerVersions, UnsupportedByPeerError } from './peer-versions.ts'

const STOPPING = 'this node is stopping'

export interface PeerCallOptions extends CallOptions {
  /** The exact version to send. Default: the highest that both nodes support. */
  readonly version?: number | undefined
}

export interface PeerChannel {
  readonly nodeId: number
  readonly isConnected: boolean

  /**
   * Sends a request in a version that the peer supports. Its bytes must not change until the response arrives.
   * @throws {UnsupportedByPeerError} If there is no such version.
   * @throws {ChannelError} As `ClientChannel.call`; `wasSent` shows whether the node may have acted on the request. If
   *   the connection attempt failed, the code is `CHANNEL_CLOSED` and the cause is the `PeerError`.
   */
  call<A extends ApiName>(api: A, body: RequestInputOf<A>, options: PeerCallOptions): Promise<ResponseOf<A>>

  /** Closes the current connection because the node misbehaved; the next call opens another. */
  disconnect(reason: string): void
}

export class LinkedChannel implements PeerChannel {
  readonly #clock: Clock
  readonly #link: PeerLink
  readonly #limits: PeerLimits
  readonly #clientId: string
  #channel: ClientChannel | null = null
  /** The API versions that were negotiated on the connection of `#channel`. */
  #versions: PeerVersions | null = null
  /** Calls that wait for a connection, oldest first. */
  readonly #waiting = new Set<WaitingCall>()
  #isClosed = false

  constructor(clock: Clock, link: PeerLink, limits: PeerLimits, clientId: string) {
    this.#clock = clock
    this.#link = link
    this.#limits = limits
    this.#clientId = clientId
  }

  get nodeId(): number {
    return this.#link.nodeId
  }

  get isConnected(): boolean {
    return this.#channel !== null
  }

  call<A extends ApiName>(api: A, body: RequestInputOf<A>, options: PeerCallOptions): Promise<ResponseOf<A>> {
    const channel = this.#channel
    if (channel !== null && !channel.isClosed) return this.#send(channel, api, body, options)
    const { signal, timeoutMs } = options
    return new Promise((resolve, reject) => {
      const fail = (code: ChannelError['code'], reason: string, cause?: unknown): void => {
        const message = `Cannot send ${api} to node ${this.nodeId}: ${reason}`
        reject(new ChannelError(code, message, false, { cause }))
      }
      if (signal?.aborted === true) {
        fail('CHANNEL_ABORTED', 'aborted by the caller', signal.reason)
        return
      }
      if (this.#isClosed) {
        fail('CHANNEL_CLOSED', STOPPING)
        return
      }
      if (this.#waiting.size >= this.#limits.callsWaitingMax) {
        fail(
          'CHANNEL_CLOSED',
          `${this.#limits.callsWaitingMax} requests are already waiting for a connection`,
        )
        return
      }
      const deadlineMs = this.#clock.monotonicMs() + timeoutMs
      const settle = (outcome: () => void): void => {
        this.#waiting.delete(waiting)
        waiting.cancelTimer()
        unwatchAbort()
        outcome()
      }
      const waiting: WaitingCall = {
        cancelTimer: this.#clock.after(timeoutMs, () =>
          settle(() => fail('CHANNEL_TIMED_OUT', `no connection within ${timeoutMs} ms`)),
        ),
        send: (opened) =>
          settle(() => {
            const leftMs = Math.max(0, deadlineMs - this.#clock.monotonicMs())
            resolve(this.#send(opened, api, body, { ...options, timeoutMs: leftMs }))
          }),
        fail: (reason, cause) => settle(() => fail('CHANNEL_CLOSED', reason, cause)),
      }
      const unwatchAbort = onAbort(signal, () =>
        settle(() => fail('CHANNEL_ABORTED', 'aborted by the caller', signal?.reason)),
      )
      this.#waiting.add(waiting)
      this.#link.ensureConnected()
    })
  }

  disconnect(reason: string): void {
    if (this.#channel !== null && !this.#channel.isClosed) this.#channel.close(reason)
  }

  /** Adopts a session that the link opened. @param onClose - Called when the session ends. */
  opened({ connection, peer }: PeerSession, onClose: (reason: string) => void): void {
    const channel = new ClientChannel(connection, this.#clock, {
      clientId: this.#clientId,
      sendHighWaterBytes: this.#limits.sendHighWaterBytes,
      onClose: (reason) => {
        if (this.#channel === channel) this.#channel = null
        onClose(reason)
        // Reconnect for the calls that arrived while the connection was closing.
        if (this.#waiting.size > 0) this.#link.ensureConnected()
      },
    })
    this.#channel = channel
    this.#versions = new PeerVersions(peer.apis ?? [])
    for (const call of [...this.#waiting]) call.send(channel)
  }

  /** Fails the waiting calls, because a connection attempt failed or the channel is closing. */
  failed(error: Error): void {
    for (const call of [...this.#waiting]) call.fail(error.message, error)
  }

  /** Flushes buffered requests and fails the calls in flight. */
  close(): void {
    this.#isClosed = true
    this.#channel?.close()
    this.failed(new Error(STOPPING))
  }

  #send<A extends ApiName>(
    channel: ClientChannel,
    api: A,
    body: RequestInputOf<A>,
    options: PeerCallOptions,
  ): Promise<ResponseOf<A>> {
    const version = this.#versions?.choose(api, options.version) ?? null
    if (version === null) return Promise.reject(new UnsupportedByPeerError(api, this.nodeId, options.version))
    return channel.call(api, version, body, options)
  }
}

interface WaitingCall {
  readonly cancelTimer: Cancel
  readonly send: (channel: ClientChannel) => void
  readonly fail: (reason: string, cause: unknown) => void
}
