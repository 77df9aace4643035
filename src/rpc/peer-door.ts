/**
 * Authenticates inbound and outbound peer connections by running the handshake. No other code creates a peer session.
 *
 * A rejection, including one for a timeout, is sent to the peer before the connection closes. At most `handshakesMax`
 * inbound handshakes are in progress; one more aborts the oldest. Until the peer is authenticated, a frame has at most
 * `HANDSHAKE_BYTES_MAX` bytes.
 */
import type { Cancel, Clock, Connection, Logger, Network, Random } from '../env/index.ts'
import { PeerError } from './peer-error.ts'
import { AcceptorHandshake, DiallerHandshake } from './peer-handshake.ts'
import type { Handshake, HandshakeContext, HandshakeStep, PeerIdentity, PeerSelf } from './peer-handshake.ts'
import type { PeerLimits, PeerSession } from './peer-limits.ts'
import { encodePeerMessage, HANDSHAKE_BYTES_MAX, refusalMessage } from './peer-messages.ts'
import type { PeerPurpose, RefusalReason } from './peer-messages.ts'

export interface PeerPorts {
  readonly clock: Clock
  readonly random: Random
  readonly network: Network
  readonly logger: Logger
}

export interface PeerDoorOptions {
  readonly self: PeerSelf
  readonly limits: PeerLimits
  /** As `HandshakeContext.admits`. */
  readonly admits: (peer: PeerIdentity) => string | null
  /** Receives an inbound session, synchronously when it is authenticated. */
  readonly onSession: (session: PeerSession) => void
}

/** Receives the outcome of a connection attempt. Exactly one method is called, once. */
export interface DialOutcome {
  /** Called synchronously on authentication, so that the session receives the connection's next frame. */
  readonly opened: (session: PeerSession) => void
  readonly failed: (error: PeerError) => void
}

/** The minimum interval between warnings with the same code, because a rejected peer keeps retrying. */
const WARN_PAUSE_MS = 10_000

export class PeerDoor {
  readonly #ports: PeerPorts
  readonly #options: PeerDoorOptions
  /** Inbound handshakes in progress, oldest first. */
  readonly #accepted = new Set<Greeting>()
  readonly #warnedAtMs = new Map<string, number>()
  #isClosed = false

  constructor(ports: PeerPorts, options: PeerDoorOptions) {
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
    const greeting = new Greeting(this.#ports, limits, connection, {
      handshake: new AcceptorHandshake(self, this.#contextOf(connection)),
      opened: (peer, purpose) => {
        this.#accepted.delete(greeting)
        onSession({ connection, peer, purpose, isDialled: false })
      },
      failed: (error) => {
        this.#accepted.delete(greeting)
        this.#warn('Rejected a peer connection', error, connection.remote)
      },
    })
    this.#accepted.add(greeting)
    if (this.#accepted.size <= limits.handshakesMax) return
    const [oldest] = this.#accepted
    oldest?.refuse({ code: 'PEER_BUSY', reason: 'too many handshakes are in progress' })
  }

  /** @returns Cancels the attempt; `outcome` is then not called. */
  dial(url: string, toNodeId: number, purpose: PeerPurpose, outcome: DialOutcome): Cancel {
    const { limits } = this.#options
    const giveUp = new AbortController()
    let greeting: Greeting | null = null
    const attempt = this.#ports.network.connect(url, {
      timeoutMs: limits.handshakeMs,
      messageBytesMax: limits.messageBytesMax,
      sendHighWaterBytes: limits.sendHighWaterBytes,
      subprotocol: 'millrace-peer',
      signal: giveUp.signal,
    })
    const onConnected = (connection: Connection): void => {
      if (giveUp.signal.aborted) connection.close()
      else greeting = this.#greet(connection, toNodeId, purpose, outcome)
    }
    const onFailed = (cause: unknown): void => {
      if (giveUp.signal.aborted) return
      const why = cause instanceof Error ? cause.message : String(cause)
      const attempt = `Cannot connect to node ${toNodeId} for ${purpose}`
      outcome.failed(new PeerError('PEER_UNREACHABLE', why, { cause, attempt }))
    }
    attempt.then(onConnected, onFailed)
    return () => {
      giveUp.abort()
      greeting?.abandon()
    }
  }

  /** Aborts the inbound handshakes in progress and closes new connections. */
  close(): void {
    this.#isClosed = true
    for (const greeting of [...this.#accepted]) greeting.abandon()
    this.#accepted.clear()
  }

  #greet(connection: Connection, toNodeId: number, purpose: PeerPurpose, outcome: DialOutcome): Greeting {
    const { self, limits } = this.#options
    const handshake = new DiallerHandshake(self, this.#contextOf(connection), toNodeId, purpose)
    const greeting = new Greeting(this.#ports, limits, connection, {
      handshake,
      opened: (peer) => outcome.opened({ connection, peer, purpose, isDialled: true }),
      failed: (error) => {
        const { code, cause, reason } = error
        const attempt = `Cannot connect to node ${toNodeId} for ${purpose}`
        outcome.failed(new PeerError(code, reason, { cause, attempt }))
      },
    })
    greeting.go(handshake.start())
    return greeting
  }

  #contextOf({ isLoopback }: Connection): HandshakeContext {
    return { isLoopback, nonce: this.#ports.random.uuid(), admits: this.#options.admits }
  }

  #warn(what: string, error: PeerError, remote: string): void {
    const nowMs = this.#ports.clock.monotonicMs()
    const isFresh = nowMs - (this.#warnedAtMs.get(error.code) ?? -Infinity) >= WARN_PAUSE_MS
    if (isFresh) this.#warnedAtMs.set(error.code, nowMs)
    this.#ports.logger[isFresh ? 'warn' : 'debug'](what, {
      event: 'peer.rejected',
      remote,
      code: error.code,
      reason: error.message,
    })
  }
}

interface GreetingOptions {
  readonly handshake: Handshake
  readonly opened: (peer: PeerIdentity, purpose: PeerPurpose) => void
  readonly failed: (error: PeerError) => void
}

/** Drives the handshake on one connection. It ends once: with `opened`, with `failed`, or by `abandon`. */
class Greeting {
  readonly #limits: PeerLimits
  readonly #connection: Connection
  readonly #options: GreetingOptions
  readonly #cancelDeadline: Cancel
  #isOver = false

  constructor(ports: PeerPorts, limits: PeerLimits, connection: Connection, options: GreetingOptions) {
    this.#limits = limits
    this.#connection = connection
    this.#options = options
    connection.setBounds({ messageBytesMax: HANDSHAKE_BYTES_MAX })
    connection.onMessage = (frame) => this.go(options.handshake.receive(frame))
    connection.onClose = (reason) =>
      this.#fail('PEER_LOST', `the connection closed during the handshake: ${reason}`)
    this.#cancelDeadline = ports.clock.after(limits.handshakeMs, () =>
      this.refuse({
        code: 'PEER_HANDSHAKE_TIMED_OUT',
        reason: `the handshake timed out after ${limits.handshakeMs} ms`,
      }),
    )
  }

  go(step: HandshakeStep): void {
    if (this.#isOver) return
    switch (step.kind) {
      case 'say':
        this.#connection.send([step.frame])
        return
      case 'refuse':
        this.refuse(step.refusal)
        return
      case 'refused':
        this.#connection.close()
        this.#fail(step.refusal.code, `the peer rejected the handshake: ${step.refusal.reason}`)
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
  refuse(refusal: RefusalReason): void {
    if (this.#isOver) return
    this.#connection.send([encodePeerMessage(refusalMessage(refusal))])
    this.#connection.close()
    this.#fail(refusal.code, refusal.reason)
  }

  abandon(): void {
    if (this.#isOver) return
    this.#end()
    this.#connection.close()
  }

  #fail(code: PeerError['code'], why: string): void {
    if (this.#isOver) return
    this.#end()
    const { claimed } = this.#options.handshake
    const who = claimed === null ? '' : ` (claims to be node ${claimed.nodeId})`
    this.#options.failed(new PeerError(code, `${why}${who}`))
  }

  #end(): void {
    this.#isOver = true
    this.#cancelDeadline()
    this.#connection.onMessage = () => undefined
    this.#connection.onClose = () => undefined
  }
}
