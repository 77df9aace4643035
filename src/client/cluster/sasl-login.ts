/** Authenticates one connection, and re-authenticates it before its session expires (KIP-368). */
import { cryptographyOf, hasWebCrypto } from '../../env/crypto.ts'
import type { Cancel } from '../../env/index.ts'
import { errorByCode } from '../../protocol/errors.ts'
import type { ClientChannel } from '../../rpc/client-channel.ts'
import {
  bearerClient,
  plainClient,
  scramClient,
  type ClientMechanism,
} from '../../security/sasl/client-mechanisms.ts'
import { SaslError } from '../../security/sasl/mechanism.ts'
import { SCRAM } from '../../security/sasl/scram.ts'
import { brokerError, ClientError, toError } from '../client-error.ts'
import type { ClientPorts } from '../client-options.ts'
import { callForCredential } from '../credential-functions.ts'
import {
  checkPassword,
  checkToken,
  type SaslFunction,
  type CheckedSasl,
  type SaslTokenOptions,
} from '../security-options.ts'

/**
 * The version of SaslHandshake to send. With version 1, the SASL messages that follow are wrapped in SaslAuthenticate
 * requests.
 */
const HANDSHAKE_VERSION = 1

/** The fraction of the remaining session lifetime after which the client re-authenticates. */
const RENEWAL_SHARE = 0.7

/** The minimum delay before a re-authentication, in ms. Kafka rejects more than one per second. */
const RENEWAL_MS_MIN = 1000

export interface LoginOptions {
  readonly sasl: CheckedSasl | SaslFunction
  /** The broker's address, for error messages. */
  readonly label: string
  /** The version of SaslAuthenticate to send. */
  readonly version: number
  readonly timeoutMs: number
}

export class SaslLogin {
  readonly #ports: ClientPorts
  readonly #channel: ClientChannel
  readonly #options: LoginOptions
  /**
   * The name of the SASL mechanism. If the application supplies a `getSasl` function, the name is null until that
   * function has first returned.
   */
  #mechanismName: CheckedSasl['mechanism'] | null
  readonly #stopping = new AbortController()
  #expiresAtMs = Infinity
  #renewing: Promise<void> | null = null
  #cancelRenewal: Cancel = () => undefined

  constructor(ports: ClientPorts, channel: ClientChannel, options: LoginOptions) {
    this.#ports = ports
    this.#channel = channel
    this.#options = options
    this.#mechanismName = options.sasl.mechanism
  }

  get #attempted(): string {
    const method = this.#mechanismName === null ? '' : ` with ${this.#mechanismName}`
    return `Cannot authenticate to ${this.#options.label}${method}`
  }

  /**
   * Authenticates the connection for the first time.
   *
   * @throws {ClientError | ChannelError} The caller must then close the channel.
   */
  async start(): Promise<void> {
    await this.#authenticate(await this.#mechanism())
  }

  /** Cancels all timers. Call it when the channel closes. */
  stop(): void {
    this.#cancelRenewal()
    this.#stopping.abort()
  }

  /**
   * Re-authenticates with a new token now, and holds other requests meanwhile. Never rejects: after a failure, either
   * the old session continues or the channel closes.
   */
  renewNow(): Promise<void> {
    this.#channel.hold()
    return this.#renew()
  }

  async #authenticate(mechanism: ClientMechanism): Promise<void> {
    const { version, timeoutMs } = this.#options
    await this.#handshake()
    try {
      await mechanism(async (authBytes) => {
        const response = await this.#channel.call('SaslAuthenticate', version, { authBytes }, { timeoutMs })
        if (response.errorCode !== 0) {
          const cause = response.errorMessage?.replace(/^Authentication failed: /, '')
          throw brokerError(this.#attempted, response.errorCode, cause)
        }
        const lifetimeMs = response.sessionLifetimeMs > 0 ? response.sessionLifetimeMs : Infinity
        this.#expiresAtMs = this.#ports.clock.monotonicMs() + lifetimeMs
        return response.authBytes
      })
    } catch (error) {
      if (!(error instanceof SaslError)) throw error
      throw new ClientError('SASL_AUTHENTICATION_FAILED', `${this.#attempted}: ${error.message}`)
    }
    this.#scheduleRenewal()
  }

  async #handshake(): Promise<void> {
    const mechanism = this.#mechanismName!
    // Extend the timeout by the time that the requests in flight may still take. The broker responds to them first, and they may be long
    // polls.
    const timeoutMs = this.#channel.remainingMs + this.#options.timeoutMs
    const { errorCode, mechanisms } = await this.#channel.call(
      'SaslHandshake',
      HANDSHAKE_VERSION,
      { mechanism },
      { timeoutMs },
    )
    if (errorCode === 0) return
    const cause =
      mechanisms.length > 0
        ? `the listener offers ${mechanisms.join(', ')}`
        : 'the listener does not use SASL'
    throw brokerError(this.#attempted, errorCode, cause)
  }

  #scheduleRenewal(): void {
    const { clock } = this.#ports
    if (this.#expiresAtMs === Infinity || this.#channel.isClosed) return
    const delayMs = Math.max(RENEWAL_MS_MIN, (this.#expiresAtMs - clock.monotonicMs()) * RENEWAL_SHARE)
    this.#cancelRenewal = clock.after(delayMs, () => void this.#renew())
  }

  #renew(): Promise<void> {
    this.#cancelRenewal()
    return (this.#renewing ??= this.#reauthenticate().finally(() => (this.#renewing = null)))
  }

  async #reauthenticate(): Promise<void> {
    const channel = this.#channel
    let mechanism: ClientMechanism | undefined
    try {
      mechanism = await this.#mechanism()
      channel.hold()
      await this.#authenticate(mechanism)
      channel.release()
    } catch (thrown) {
      if (channel.isClosed) return
      const error = toError(thrown)
      this.#ports.logger.warn('Cannot re-authenticate', { event: 'client.reauthentication_failed', error })
      // If only the application's credential function failed, the session is still valid, so try again later. Otherwise
      // close the connection; the next connection attempt reports the cause.
      if (mechanism === undefined && this.#ports.clock.monotonicMs() < this.#expiresAtMs) {
        channel.release()
        this.#scheduleRenewal()
      } else channel.close('re-authentication failed')
    }
  }

  async #mechanism(): Promise<ClientMechanism> {
    const given = this.#options.sasl
    const sasl = given.mechanism === null ? await this.#call('getSasl', given.get, checkPassword) : given
    this.#mechanismName = sasl.mechanism
    if (sasl.mechanism === 'OAUTHBEARER') return bearerClient(await this.#token(sasl), sasl.extensions ?? {})
    if (sasl.mechanism === 'PLAIN') return plainClient(sasl)
    if (!hasWebCrypto())
      throw new ClientError(
        'UNSUPPORTED_SASL_MECHANISM',
        `${this.#attempted}: Web Crypto is unavailable; serve the page over HTTPS`,
      )
    return scramClient(
      cryptographyOf(this.#ports),
      SCRAM[sasl.mechanism].hash,
      sasl,
      this.#ports.random.uuid(),
    )
  }

  async #token({ token }: SaslTokenOptions): Promise<string> {
    if (typeof token === 'string') return token.trim()
    return this.#call('the token function', token, checkToken)
  }

  #call<T, Checked>(
    name: string,
    get: () => T | Promise<T>,
    check: (result: T) => Checked,
  ): Promise<Checked> {
    return callForCredential(get, check, {
      clock: this.#ports.clock,
      timeoutMs: this.#options.timeoutMs,
      signal: this.#stopping.signal,
      failure: `${this.#attempted}: ${name} failed`,
      finalCode: 'SASL_AUTHENTICATION_FAILED',
    })
  }
}

/**
 * Throws if the listener requires SASL. A client without credentials calls this function to explain a lost connection.
 *
 * A SASL listener disconnects such a client without an error code, which looks like a network fault. To tell the two
 * causes apart, this function sends SaslHandshake with an empty mechanism name. Only a SASL listener responds with a
 * list of mechanisms.
 *
 * @throws {ClientError} `SASL_AUTHENTICATION_FAILED` if the listener requires SASL.
 */
export async function checkSaslNotRequired(
  channel: ClientChannel,
  label: string,
  timeoutMs: number,
): Promise<void> {
  const { errorCode, mechanisms } = await channel.call(
    'SaslHandshake',
    HANDSHAKE_VERSION,
    { mechanism: '' },
    { timeoutMs },
  )
  if (errorByCode(errorCode).name !== 'UNSUPPORTED_SASL_MECHANISM' || mechanisms.length === 0) return
  throw new ClientError(
    'SASL_AUTHENTICATION_FAILED',
    `Cannot connect to ${label}: the listener requires SASL (${mechanisms.join(', ')}), but no credentials were given`,
  )
}
