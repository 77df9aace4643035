/**
 * Authenticates inbound and outbound peer connections by running the handshake. No other code creates a peer session.
 *
 * A rejection, including one for a timeout, is sent to the peer before the connection closes. At most `handshakesMax`
 * inbound handshakes are in progress; one more aborts the oldest. Until the peer is authenticated, a frame of an inbound connection has at most
 * `HANDSHAKE_BYTES_MAX` bytes.
 */
import type { Cancel, Clock, Connection, Logger, Network, Random } from '../env/index.ts'
import type { MovedNodes } from './moved-nodes.ts'
import { PeerError } from './peer-error.ts'
import {
  AcceptorHandshake,
  DIALLED_ITSELF,
  DiallerHandshake,
  type Handshake,
  type HandshakeContext,
  type HandshakeStep,
  type PeerIdentity,
  type PeerSelf,
} from './peer-handshake.ts'
import type { PeerLimits, PeerSession } from './peer-limits.ts'
import {
  encodePeerMessage,
  HANDSHAKE_BYTES_MAX,
  rejectionMessage,
  WELCOME_BYTES_MAX,
  type PeerPurpose,
  type RejectionReason,
} from './peer-messages.ts'
import { VerifiedAddresses } from './verified-addresses.ts'

export interface PeerPorts {
  readonly clock: Clock
  readonly random: Random
  readonly network: Network
  readonly logger: Logger
}

export interface PeerAuthenticatorOptions {
  readonly self: PeerSelf
  readonly limits: PeerLimits
  /** Returns why the peer conflicts with a node that is already connected, or null. The connection is null if this node dialled. */
  readonly admits: (peer: PeerIdentity, inbound: Connection | null) => string | null
  readonly lacksDescriptor: NonNullable<HandshakeContext['lacksDescriptor']>
  /** Receives an inbound session, synchronously when it is authenticated. */
  readonly onSession: (session: PeerSession) => void
  readonly moved?: Pick<MovedNodes, 'find' | 'forget'>
}

/** Receives the outcome of a connection attempt. Exactly one method is called, once. */
export interface DialOutcome {
  /** Called synchronously on authentication, so that the session receives the connection's next frame. */
  readonly opened: (session: PeerSession) => void
  readonly failed: (error: PeerError) => void
}

/** The minimum interval between warnings with the same code, because a rejected peer keeps retrying. */
const WARN_INTERVAL_MS = 10_000

export class PeerAuthenticator {
  readonly #ports: PeerPorts
  readonly #options: PeerAuthenticatorOptions
  /** Inbound handshakes in progress, oldest first. */
  readonly #accepted = new Set<HandshakeDriver>()
  readonly #verified = new VerifiedAddresses()
  readonly #warnedAtMs = new Map<string, number>()
  #isClosed = false

  constructor(ports: PeerPorts, options: PeerAuthenticatorOptions) {
    this.#ports = ports
    this.#options = options
  }

  /** Call synchronously when a connection with the subprotocol `millrace-peer` is accepted. */
  accept(connection: Connection): void {
    const { self, limits, onSession } = this.#options
    if (this.#isClosed) {
      connection.close()
      return
    }
    const driver = new HandshakeDriver(this.#ports, limits, connection, {
      handshake: new AcceptorHandshake(self, this.#contextOf(connection, connection)),
      opened: (peer, purpose) => {
        this.#accepted.delete(driver)
        onSession({ connection, peer, purpose, isDialled: false })
      },
      failed: (error) => {
        this.#accepted.delete(driver)
        if (error.reason !== DIALLED_ITSELF)
          this.#warn('Rejected a peer connection', error, connection.remote)
      },
    })
    this.#accepted.add(driver)
    if (this.#accepted.size <= limits.handshakesMax) return
    const [oldest] = this.#accepted
    oldest?.reject({ code: 'PEER_BUSY', reason: 'too many handshakes are in progress' })
  }

  /** @returns Cancels the attempt; `outcome` is then not called. */
  dial(url: string, toNodeId: number, purpose: PeerPurpose, outcome: DialOutcome): Cancel {
    const { moved } = this.#options
    const address = moved?.find(toNodeId, url)
    const failed = (error: PeerError): void => {
      if (address !== undefined) moved!.forget(toNodeId, address)
      outcome.failed(error)
    }
    return this.dialAt({ url, address }, toNodeId, purpose, { opened: outcome.opened, failed })
  }

  /** Like `dial`, but connects to the given IP address, if there is one, instead of resolving the URL's host name. */
  dialAt(
    { url, address }: { readonly url: string; readonly address: string | undefined },
    toNodeId: number,
    purpose: PeerPurpose,
    outcome: DialOutcome,
  ): Cancel {
    const { limits } = this.#options
    const abort = new AbortController()
    let driver: HandshakeDriver | null = null
    const attempt = this.#ports.network.connect(url, {
      timeoutMs: limits.handshakeMs,
      messageBytesMax: limits.messageBytesMax,
      sendHighWaterBytes: limits.sendHighWaterBytes,
      subprotocol: 'millrace-peer',
      signal: abort.signal,
      fallbackAddress: this.#verified.find(url),
      address,
    })
    const onConnected = (connection: Connection): void => {
      if (abort.signal.aborted) connection.close()
      else driver = this.#startHandshake(connection, toNodeId, purpose, { ...outcome, opened })
    }
    const opened = (session: PeerSession): void => {
      this.#verified.record(url, session.connection.remote)
      outcome.opened(session)
    }
    const onFailed = (cause: unknown): void => {
      if (abort.signal.aborted) return
      const reason = cause instanceof Error ? cause.message : String(cause)
      const attempt = `Cannot connect to node ${toNodeId} for ${purpose}`
      outcome.failed(new PeerError('PEER_UNREACHABLE', reason, { cause, attempt }))
    }
    attempt.then(onConnected, onFailed)
    return () => {
      abort.abort()
      driver?.abandon()
    }
  }

  /** Aborts the inbound handshakes in progress and closes new connections. */
  close(): void {
    this.#isClosed = true
    for (const driver of [...this.#accepted]) driver.abandon()
    this.#accepted.clear()
  }

  #startHandshake(
    connection: Connection,
    toNodeId: number,
    purpose: PeerPurpose,
    outcome: DialOutcome,
  ): HandshakeDriver {
    const { self, limits } = this.#options
    const handshake = new DiallerHandshake(self, this.#contextOf(connection, null), toNodeId, purpose)
    const driver = new HandshakeDriver(this.#ports, limits, connection, {
      handshake,
      opened: (peer) => outcome.opened({ connection, peer, purpose, isDialled: true }),
      failed: (error) => {
        const { code, cause, reason } = error
        const attempt = `Cannot connect to node ${toNodeId} for ${purpose}`
        outcome.failed(new PeerError(code, reason, { cause, attempt }))
      },
    })
    driver.advance(handshake.start())
    return driver
  }

  #contextOf({ isLoopback }: Connection, inbound: Connection | null): HandshakeContext {
    return {
      isLoopback,
      nonce: this.#ports.random.uuid(),
      admits: (peer) => this.#options.admits(peer, inbound),
      lacksDescriptor: this.#options.lacksDescriptor,
    }
  }

  #warn(message: string, error: PeerError, remote: string): void {
    const nowMs = this.#ports.clock.monotonicMs()
    const isFresh = nowMs - (this.#warnedAtMs.get(error.code) ?? -Infinity) >= WARN_INTERVAL_MS
    if (isFresh) this.#warnedAtMs.set(error.code, nowMs)
    this.#ports.logger[isFresh ? 'warn' : 'debug'](message, {
      event: 'peer.rejected',
      remote,
      code: error.code,
      reason: error.message,
    })
  }
}

interface HandshakeDriverOptions {
  readonly handshake: Handshake
  readonly opened: (peer: PeerIdentity, purpose: PeerPurpose) => void
  readonly failed: (error: PeerError) => void
}

/** Drives the handshake on one connection. It ends once: with `opened`, with `failed`, or by `abandon`. */
class HandshakeDriver {
  readonly #limits: PeerLimits
  readonly #connection: Connection
  readonly #options: HandshakeDriverOptions
  readonly #cancelDeadline: Cancel
  #isOver = false

  constructor(ports: PeerPorts, limits: PeerLimits, connection: Connection, options: HandshakeDriverOptions) {
    this.#limits = limits
    this.#connection = connection
    this.#options = options
    connection.setBounds({
      messageBytesMax:
        options.handshake instanceof DiallerHandshake ? WELCOME_BYTES_MAX : HANDSHAKE_BYTES_MAX,
    })
    connection.onMessage = (frame) => this.advance(options.handshake.receive(frame))
    connection.onClose = (reason) =>
      this.#fail('PEER_LOST', `the connection closed during the handshake: ${reason}`)
    this.#cancelDeadline = ports.clock.after(limits.handshakeMs, () =>
      this.reject({
        code: 'PEER_HANDSHAKE_TIMED_OUT',
        reason: `the handshake timed out after ${limits.handshakeMs} ms`,
      }),
    )
  }

  advance(step: HandshakeStep): void {
    if (this.#isOver) return
    switch (step.kind) {
      case 'send':
        this.#connection.send([step.frame])
        return
      case 'reject':
        this.reject(step.rejection)
        return
      case 'rejected':
        this.#connection.close()
        this.#fail(step.rejection.code, `the peer rejected the handshake: ${step.rejection.reason}`)
        return
      case 'done':
        if (step.frame !== null) this.#connection.send([step.frame])
        this.#end()
        this.#connection.setBounds({
          messageBytesMax: this.#limits.messageBytesMax,
          idleMs: this.#limits.idleMs,
          isTrusted: true,
        })
        this.#options.opened(step.peer, step.purpose)
    }
  }

  /** Sends the reason to the peer, then closes. */
  reject(rejection: RejectionReason): void {
    if (this.#isOver) return
    this.#connection.send([encodePeerMessage(rejectionMessage(rejection))])
    this.#connection.close()
    this.#fail(rejection.code, rejection.reason)
  }

  abandon(): void {
    if (this.#isOver) return
    this.#end()
    this.#connection.close()
  }

  #fail(code: PeerError['code'], reason: string): void {
    if (this.#isOver) return
    this.#end()
    const { claimed } = this.#options.handshake
    const claim = claimed === null ? '' : ` (claims to be node ${claimed.nodeId})`
    this.#options.failed(new PeerError(code, `${reason}${claim}`))
  }

  #end(): void {
    this.#isOver = true
    this.#cancelDeadline()
    this.#connection.onMessage = () => undefined
    this.#connection.onClose = () => undefined
  }
}
