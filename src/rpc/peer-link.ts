/**
 * This node's outbound connection to one node for one purpose. It connects on demand, and reconnects on demand after an
 * exponential backoff. The address is looked up for each attempt (peer-addresses.ts).
 *
 *   idle -> waiting (backoff) -> dialling -> up -> idle          any state -> closed, which is final
 */
import { backoffMs } from '../base/backoff.ts'
import { isTlsFailure, type Cancel } from '../env/index.ts'
import type { PeerAddresses } from './peer-addresses.ts'
import type { PeerAuthenticator, PeerPorts } from './peer-authenticator.ts'
import { PeerError } from './peer-error.ts'
import type { PeerLimits, PeerSession } from './peer-limits.ts'
import type { PeerPurpose } from './peer-messages.ts'

export interface PeerLinkOptions {
  readonly nodeId: number
  readonly purpose: PeerPurpose
  readonly limits: PeerLimits
  readonly addresses: PeerAddresses
  /** Called synchronously when the session is authenticated. */
  readonly onUp: (session: PeerSession, url: string) => void
  /** An attempt failed. The next one starts at the next `ensureConnected`. */
  readonly onFailed: (error: PeerError) => void
}

type LinkState =
  | { readonly kind: 'idle' }
  | { readonly kind: 'waiting'; readonly cancel: Cancel }
  | { readonly kind: 'dialling'; readonly cancel: Cancel }
  | { readonly kind: 'up'; readonly session: PeerSession; readonly sinceMs: number }
  | { readonly kind: 'closed' }

export class PeerLink {
  readonly nodeId: number
  readonly purpose: PeerPurpose
  readonly #ports: Pick<PeerPorts, 'clock' | 'random' | 'logger'>
  readonly #authenticator: PeerAuthenticator
  readonly #options: PeerLinkOptions
  #state: LinkState = { kind: 'idle' }
  /** The number of consecutive failures. A session that was shorter than the longest backoff counts as a failure. */
  #failureCount = 0
  /** Earliest time of the next attempt. */
  #notBeforeMs = 0
  /** The failure that was logged last, so that repeats are logged at debug level only. */
  #loggedCode: string | null = null

  constructor(
    ports: Pick<PeerPorts, 'clock' | 'random' | 'logger'>,
    authenticator: PeerAuthenticator,
    options: PeerLinkOptions,
  ) {
    this.#ports = ports
    this.#authenticator = authenticator
    this.#options = options
    this.nodeId = options.nodeId
    this.purpose = options.purpose
  }

  get isDialling(): boolean {
    return this.#state.kind === 'dialling'
  }

  /** Starts a connection attempt, unless the link is up or an attempt is in progress or scheduled. */
  ensureConnected(): void {
    if (this.#state.kind !== 'idle') return
    const pauseMs = this.#notBeforeMs - this.#ports.clock.monotonicMs()
    if (pauseMs <= 0) this.#dial()
    else this.#state = { kind: 'waiting', cancel: this.#ports.clock.after(pauseMs, () => this.#dial()) }
  }

  /** Lets the next attempt start at once. The caller must limit the rate. */
  endBackoff(): void {
    this.#notBeforeMs = 0
    if (this.#state.kind !== 'waiting') return
    this.#state.cancel()
    this.#state = { kind: 'idle' }
  }

  /** The session has ended. */
  lost(session: PeerSession): void {
    if (this.#state.kind !== 'up' || this.#state.session !== session) return
    const nowMs = this.#ports.clock.monotonicMs()
    if (nowMs - this.#state.sinceMs >= this.#options.limits.retryMaxMs) this.#failureCount = 0
    this.#backOff(nowMs)
  }

  close(): void {
    const state = this.#state
    this.#state = { kind: 'closed' }
    if (state.kind === 'waiting' || state.kind === 'dialling') state.cancel()
  }

  #dial(): void {
    const { addresses, onUp } = this.#options
    const url = addresses.next(this.nodeId)
    if (url === null) {
      const attempt = `Cannot connect to node ${this.nodeId} for ${this.purpose}`
      this.#failed(new PeerError('PEER_ADDRESS_UNKNOWN', 'its address is not known', { attempt }))
      return
    }
    const cancel = this.#authenticator.dial(url, this.nodeId, this.purpose, {
      opened: (session) => {
        this.#state = { kind: 'up', session, sinceMs: this.#ports.clock.monotonicMs() }
        this.#loggedCode = null
        onUp(session, url)
      },
      failed: (error) => {
        addresses.failed(this.nodeId, url)
        this.#failed(error)
      },
    })
    this.#state = { kind: 'dialling', cancel }
  }

  #failed(error: PeerError): void {
    this.#backOff(this.#ports.clock.monotonicMs())
    this.#logFailure(error)
    this.#options.onFailed(error)
  }

  #backOff(nowMs: number): void {
    const { retryFirstMs, retryMaxMs } = this.#options.limits
    this.#failureCount++
    const pause = { initialMs: retryFirstMs, maxMs: retryMaxMs }
    this.#notBeforeMs = nowMs + backoffMs(pause, this.#failureCount, this.#ports.random)
    this.#state = { kind: 'idle' }
  }

  /**
   * Logs a failed attempt. A node that is down is logged once at info level. A rejection is logged as an error, because an
   * operator must fix it.
   */
  #logFailure(error: PeerError): void {
    const kind = isTlsFailure(error.message) ? 'TLS' : error.code
    const isLogged = this.#loggedCode === kind
    this.#loggedCode = kind
    const isTransient = ['PEER_UNREACHABLE', 'PEER_LOST', 'PEER_ADDRESS_UNKNOWN', 'PEER_BUSY'].includes(kind)
    // Do not log a transient failure of a forwarding link again. There is one such link per connection, and the node's other
    // links already log that it is down.
    const isNew = !isLogged && !(isTransient && this.purpose === 'forward')
    const level = !isNew ? 'debug' : isTransient ? 'info' : 'error'
    this.#ports.logger[level](error.message, {
      event: 'peer.connect_failed',
      nodeId: this.nodeId,
      purpose: this.purpose,
      code: error.code,
    })
  }
}
