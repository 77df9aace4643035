/**
 * The authentication state of one connection on a SASL listener. Every request passes here before the dispatcher.
 *
 *   initial ─ SaslHandshake ─▶ challenged ⇄ verifying ─▶ authenticated ─ SaslHandshake v1 ─▶ challenged …
 *
 * Any failure leads to `closed`. Invariants (docs/development/faults.md):
 * - A1: apart from ApiVersions before the first handshake, a request is dispatched only in an unexpired session.
 * - A2: a connection never changes its user or mechanism.
 * - A3: a connection that is not authenticated is bounded in time, request size and request count.
 */
import { DecodeError } from '../../bytes/decode-error.ts'
import type { Cancel } from '../../env/index.ts'
import { apis } from '../../protocol/apis.ts'
import { errorCode, type ErrorName } from '../../protocol/errors.ts'
import { decodeRequest, encodeResponse, type RequestFrame, type RequestHeader } from '../../protocol/frame.ts'
import type { Exchange, ServerChannel } from '../../rpc/server-channel.ts'
import { ANONYMOUS, principalText, type Principal } from '../../security/principal.ts'
import { SaslError, SaslUnavailableError, type SaslMechanism } from '../../security/sasl/mechanism.ts'
import type { Authenticator, Login } from './authenticator.ts'
import { EMPTY_REPLY, type SaslStep, type SaslSuccess } from './server-mechanism.ts'

/** The maximum number of ApiVersions requests before authentication: enough to negotiate the version of ApiVersions itself. */
const API_VERSIONS_REQUESTS_MAX = 4

/**
 * The limit on requests in flight before authentication. A login needs only one. The second keeps the broker reading the socket, so that
 * a disconnect is noticed.
 */
const IN_FLIGHT_MAX = 2

/** A connection that re-authenticates sooner than this is delayed. */
const RENEWAL_INTERVAL_MS_MIN = 50

/** The longest session lifetime, 24 days. A longer one would overflow in clients that convert it to nanoseconds or use a 32-bit timer. */
const LIFETIME_MS_MAX = 2 ** 31 - 1

const DELETION_GRACE_MS = 1000

interface Challenged {
  readonly kind: 'challenged'
  readonly step: SaslStep
  /** True after SaslHandshake v0, whose SASL messages are sent without a Kafka request header. */
  readonly isBare: boolean
}

type State = { readonly kind: 'initial' | 'verifying' | 'authenticated' | 'closed' } | Challenged

export interface SaslGateOptions {
  /** The client's address, for the audit log. */
  readonly host: string
  /** The request size limit after authentication. */
  readonly messageBytesMax: number
  /** Called at each login. False if the user may not have another connection. */
  readonly admit: (principal: Principal) => boolean
  /** Called at the first login with a scoped token. Returns the connection limit that rejects it, or null. */
  readonly admitVisitor?: () => string | null
  readonly dispatch: (exchange: Exchange, principal: Principal) => void
}

export class SaslGate {
  readonly #authenticator: Authenticator
  readonly #channel: ServerChannel
  readonly #options: SaslGateOptions
  #state: State = { kind: 'initial' }
  #mechanism: SaslMechanism | null = null
  #principal: Principal | null = null
  /** When the session expires, on the monotonic clock. */
  #expiresAtMs = Infinity
  #loggedInAtMs = -Infinity
  #login: Omit<Login, 'expiresAtMs'> | null = null
  #apiVersionsCount = 0
  #cancelTimer: Cancel = () => undefined

  constructor(authenticator: Authenticator, channel: ServerChannel, options: SaslGateOptions) {
    this.#authenticator = authenticator
    this.#channel = channel
    this.#options = options
    channel.connection.setBounds({ messageBytesMax: authenticator.settings.saslMessageBytesMax })
    channel.limitInFlight(IN_FLIGHT_MAX)
    this.#startDeadline()
  }

  receive(exchange: Exchange): void {
    const state = this.#state
    const { frame } = exchange
    const apiKey = frame.length < 2 ? -1 : (frame[0]! << 8) | frame[1]!
    if (state.kind === 'authenticated' && apiKey !== apis.SaslHandshake.key) {
      if (this.#isExpired()) this.#expire()
      else this.#options.dispatch(exchange, this.#principal!)
    } else if (state.kind === 'initial' && apiKey === apis.ApiVersions.key) {
      this.#apiVersionsCount++
      if (this.#apiVersionsCount > API_VERSIONS_REQUESTS_MAX) this.#abort('too many ApiVersions requests')
      else this.#options.dispatch(exchange, ANONYMOUS)
    } else if (state.kind !== 'closed') this.#negotiate(exchange, apiKey)
  }

  /** Closes the connection if its token has been revoked, or its user deleted. */
  endIfRevoked(): void {
    const revocation = this.#login && this.#authenticator.findRevocation(this.#login)
    if (revocation === null || this.#isClosed()) return
    if (this.#login!.issuedAtMs !== Infinity) {
      this.#abort(revocation)
      return
    }
    // Accept no further request, but let those in progress finish: one of them may be the user's own deletion.
    this.#fail(revocation, this.#principal!.name)
    this.#channel.closeWhenIdle()
    this.#setTimer(DELETION_GRACE_MS, () => this.#channel.close(revocation))
  }

  /** Call it when the connection has closed. */
  closed(): void {
    this.#state = { kind: 'closed' }
    this.#cancelTimer()
  }

  #negotiate(exchange: Exchange, apiKey: number): void {
    const state = this.#state
    const { frame } = exchange
    if (frame.length > this.#authenticator.settings.saslMessageBytesMax) {
      this.#abort('the request exceeds sasl.server.max.receive.size')
      return
    }
    if (state.kind === 'challenged' && state.isBare) {
      void this.#verify(exchange, null, state.step, frame)
      return
    }
    const request = decodeSaslRequest(frame, apiKey)
    if (request?.name === 'SaslHandshake') this.#handshake(exchange, request.header, request.body.mechanism)
    else if (request?.name === 'SaslAuthenticate' && state.kind === 'challenged')
      void this.#verify(exchange, request.header, state.step, request.body.authBytes)
    else if (request?.name === 'ApiVersions') this.#rejectApiVersions(exchange, request.header)
    else this.#abort(`unexpected request with API key ${apiKey} before authentication`)
  }

  #rejectApiVersions(exchange: Exchange, { apiVersion, correlationId }: RequestHeader): void {
    const body = { errorCode: errorCode('ILLEGAL_SASL_STATE'), apiKeys: [] }
    const response = encodeResponse('ApiVersions', apiVersion, correlationId, body)
    this.#reject(exchange, new SaslError('unexpected ApiVersions'), response, 0)
  }

  #handshake(exchange: Exchange, { apiVersion, correlationId }: RequestHeader, requested: string): void {
    const mechanisms = [...this.#authenticator.mechanisms.keys()]
    const response = (error: ErrorName): readonly Uint8Array[] =>
      encodeResponse('SaslHandshake', apiVersion, correlationId, { errorCode: errorCode(error), mechanisms })
    const mechanism = mechanisms.find((name) => name === requested)
    const isBare = apiVersion === 0
    const isRenewal = this.#state.kind === 'authenticated' && !isBare && mechanism === this.#mechanism
    if (this.#state.kind !== 'initial' && !isRenewal) {
      this.#reject(exchange, new SaslError('unexpected SaslHandshake'), response('ILLEGAL_SASL_STATE'), 0)
    } else if (mechanism === undefined) {
      this.#reject(
        exchange,
        new SaslError('the mechanism is not enabled'),
        response('UNSUPPORTED_SASL_MECHANISM'),
        0,
      )
    } else {
      if (isRenewal) this.#startRenewal()
      this.#mechanism = mechanism
      const step = this.#authenticator.begin(mechanism, {
        host: this.#options.host,
        isAbandoned: () => this.#isClosed(),
        sessionUser: this.#principal?.name,
      })
      this.#state = { kind: 'challenged', step, isBare }
      exchange.respond(response('NONE'))
    }
  }

  /** @param header - Null after SaslHandshake v0, whose SASL messages have no Kafka request header. */
  async #verify(
    exchange: Exchange,
    header: RequestHeader | null,
    step: SaslStep,
    message: Uint8Array,
  ): Promise<void> {
    const startedAtMs = this.#authenticator.ports.clock.monotonicMs()
    this.#state = { kind: 'verifying' }
    try {
      const result = await step(message)
      if (this.#isClosed()) return
      let lifetimeMs = 0
      if ('next' in result) this.#state = { kind: 'challenged', step: result.next, isBare: header === null }
      else lifetimeMs = this.#startSession(result, startedAtMs)
      exchange.respond(successResponse(header, result.reply, lifetimeMs))
    } catch (error) {
      if (error instanceof SaslError) {
        this.#reject(
          exchange,
          error,
          failureResponse(header, error),
          this.#authenticator.failureDelayMs(startedAtMs),
        )
      } else if (error instanceof SaslUnavailableError) {
        // Disconnect instead of responding: clients treat every error response as final, but retry after a disconnect.
        this.#abort(error.message)
      } else {
        this.#authenticator.ports.logger.error('Cannot authenticate a client: unexpected error', {
          event: 'sasl.unexpected_error',
          error: error instanceof Error ? error : String(error),
        })
        this.#abort('unexpected error')
      }
    }
  }

  /** Returns the session's lifetime in ms, or 0 if it is unlimited. */
  #startSession(
    { principal, expiresAtMs = Infinity, issuedAtMs = Infinity }: SaslSuccess,
    startedAtMs: number,
  ): number {
    const { clock } = this.#authenticator.ports
    const mechanism = this.#mechanism!
    if (this.#principal !== null && this.#principal.name !== principal.name)
      throw new SaslError('the user cannot change during re-authentication', principal.name)
    // The user may have been deleted during the check. A disconnect makes the client try again.
    const login = { principal, issuedAtMs, startedAtMs }
    const revocation = this.#authenticator.findRevocation(login)
    if (revocation !== null) throw new SaslUnavailableError(revocation)
    if (this.#principal === null && principal.scope !== undefined) {
      const limit = this.#options.admitVisitor?.() ?? null
      if (limit !== null) throw new SaslUnavailableError(`${limit} is reached`)
    }
    if (!this.#options.admit(principal))
      throw new SaslError('the user has reached max.connections.per.user', principal.name)
    const { saslSessionMsMax } = this.#authenticator.mechanisms.get(mechanism)!
    const limitMs = Math.min(saslSessionMsMax || Infinity, expiresAtMs - clock.wallTimeMs())
    const lifetimeMs = limitMs === Infinity ? 0 : Math.min(Math.max(1, Math.floor(limitMs)), LIFETIME_MS_MAX)
    this.#authenticator.audit.write('login', {
      principal: principalText(principal),
      host: this.#options.host,
      mechanism,
      isReauthentication: this.#principal !== null,
    })
    this.#state = { kind: 'authenticated' }
    this.#principal = principal
    this.#login = login
    this.#loggedInAtMs = clock.monotonicMs()
    this.#expiresAtMs = lifetimeMs === 0 ? Infinity : clock.monotonicMs() + lifetimeMs
    this.#cancelTimer()
    // End the session of a scoped token with a timer, so that a long poll cannot outlive the token. Kafka checks expiry only when
    // a request arrives.
    if (principal.scope !== undefined) this.#setTimer(lifetimeMs, () => this.#expire())
    this.#channel.connection.setBounds({ messageBytesMax: this.#options.messageBytesMax })
    this.#channel.limitInFlight(Infinity)
    return lifetimeMs
  }

  #isClosed(): boolean {
    return this.#state.kind === 'closed'
  }

  #isExpired(): boolean {
    return (
      this.#expiresAtMs !== Infinity && this.#authenticator.ports.clock.monotonicMs() >= this.#expiresAtMs
    )
  }

  #expire(): void {
    this.#authenticator.ports.logger.info('SASL session expired; closing the connection', {
      event: 'sasl.session_expired',
      principal: principalText(this.#principal!),
      host: this.#options.host,
    })
    this.closed()
    this.#channel.close('the SASL session expired')
  }

  /** Sends an error response after a delay, then closes. */
  #reject(
    exchange: Exchange,
    error: SaslError,
    response: readonly Uint8Array[] | null,
    delayMs: number,
  ): void {
    if (this.#isClosed()) return
    this.#fail(error.message, error.user)
    this.#setTimer(delayMs, () => {
      this.#channel.closeWhenIdle()
      exchange.respond(response)
    })
  }

  /** Closes without a response. */
  #abort(reason: string): void {
    if (this.#isClosed()) return
    this.#fail(reason, this.#principal?.name ?? null)
    this.#channel.close(`Cannot authenticate: ${reason}`)
  }

  #fail(reason: string, user: string | null): void {
    this.closed()
    this.#authenticator.auditFailure(user, this.#options.host, this.#mechanism, reason)
  }

  #startRenewal(): void {
    const { clock } = this.#authenticator.ports
    const delayMs = this.#loggedInAtMs + RENEWAL_INTERVAL_MS_MIN - clock.monotonicMs()
    if (delayMs > 0) this.#channel.mute(clock, delayMs)
    this.#startDeadline()
  }

  /**
   * Starts the authentication timeout. It is extended by the time that the connection's requests spend waiting for the broker to
   * schedule them.
   */
  #startDeadline(delayMs = this.#authenticator.settings.saslTimeoutMs): void {
    const waitedMs = this.#channel.turnWaitMs
    this.#setTimer(delayMs, () => {
      const owedMs = this.#channel.turnWaitMs - waitedMs
      if (owedMs > 0) this.#startDeadline(owedMs)
      else this.#abort('sasl.authentication.timeout.ms has passed')
    })
  }

  #setTimer(delayMs: number, task: () => void): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#authenticator.ports.clock.after(delayMs, task)
  }
}

/** Returns null for a malformed request, and for any other API without decoding it. */
function decodeSaslRequest(
  frame: Uint8Array,
  apiKey: number,
): Exclude<RequestFrame, { kind: 'unserved' }> | null {
  if (![apis.SaslHandshake, apis.SaslAuthenticate, apis.ApiVersions].some(({ key }) => key === apiKey))
    return null
  try {
    const request = decodeRequest(frame)
    return request.kind === 'unserved' ? null : request
  } catch (error) {
    if (error instanceof DecodeError) return null
    throw error
  }
}

function successResponse(
  header: RequestHeader | null,
  authBytes: Uint8Array,
  sessionLifetimeMs: number,
): readonly Uint8Array[] {
  if (header === null) return [authBytes]
  return encodeResponse('SaslAuthenticate', header.apiVersion, header.correlationId, {
    errorCode: 0,
    errorMessage: null,
    authBytes,
    sessionLifetimeMs,
  })
}

/** Encodes the response to a failed login. Returns null after SaslHandshake v0, whose headerless messages cannot carry an error. */
function failureResponse(header: RequestHeader | null, error: SaslError): readonly Uint8Array[] | null {
  if (header === null) return null
  return encodeResponse('SaslAuthenticate', header.apiVersion, header.correlationId, {
    errorCode: errorCode('SASL_AUTHENTICATION_FAILED'),
    errorMessage: `Authentication failed: ${error.message}`,
    authBytes: EMPTY_REPLY,
  })
}
