/** Verifies the bearer tokens of one listener: scoped tokens by shared secret, OAuth tokens by the provider's cached keys. */
import { sleep } from '../../base/wait.ts'
import type { Env } from '../../env/index.ts'
import type { KeySet, VerifiedToken } from '../../security/jwt.ts'
import { SaslError, SaslUnavailableError } from '../../security/sasl/mechanism.ts'
import type { SaslSettings } from '../config/sasl-settings.ts'

/** The minimum time between two loads of the provider's keys, so that tokens with unknown key IDs cannot flood the provider. */
const RELOAD_INTERVAL_MS_MIN = 1000

type Ports = Pick<Env, 'clock' | 'logger' | 'readUrl'>

export class TokenVerifier {
  readonly #ports: Ports
  readonly #settings: SaslSettings
  #keys: KeySet | null = null
  #loadedAtMs = -Infinity
  #attemptedAtMs = -Infinity
  #hasFailed = false
  #loading: Promise<void> | null = null

  constructor(ports: Ports, settings: SaslSettings) {
    this.#ports = ports
    this.#settings = settings
  }

  /** @throws {SaslError | SaslUnavailableError} */
  async verify(token: string): Promise<VerifiedToken> {
    const { isScopedToken, verifyScopedToken } = await import('../../security/jwt.ts')
    const verified = isScopedToken(token)
      ? await verifyScopedToken(token, this.#settings.saslTokenSecrets, this.#ports.clock.wallTimeMs())
      : await this.#verifyOAuth(token)
    if (verified === null) throw new SaslError('the token is not signed with a trusted key')
    return verified
  }

  async #verifyOAuth(token: string): Promise<VerifiedToken | null> {
    const { oauthJwksUrl, oauthJwksRefreshMs } = this.#settings
    if (oauthJwksUrl === '') return null
    const isStale = this.#ports.clock.monotonicMs() - this.#loadedAtMs >= oauthJwksRefreshMs
    // Try the cached keys first if they are fresh or their last reload failed, so that logins do not wait for an OAuth provider
    // that is down.
    if (!isStale || this.#hasFailed) {
      if (isStale && this.#reloadDelayMs() <= 0) void this.#reload()
      const verified = await this.#verifyWithCachedKeys(token)
      if (verified !== null) return verified
    }
    await this.#reload()
    const verified = await this.#verifyWithCachedKeys(token)
    if (verified === null && this.#hasFailed)
      throw new SaslUnavailableError("the OAuth provider's keys are unavailable")
    return verified
  }

  async #verifyWithCachedKeys(token: string): Promise<VerifiedToken | null> {
    const { verifyOAuthToken } = await import('../../security/jwt.ts')
    if (this.#keys === null) return null
    return verifyOAuthToken(token, this.#keys, this.#settings, this.#ports.clock.wallTimeMs())
  }

  #reloadDelayMs(): number {
    return this.#attemptedAtMs + RELOAD_INTERVAL_MS_MIN - this.#ports.clock.monotonicMs()
  }

  #reload(): Promise<void> {
    this.#loading ??= this.#load().finally(() => (this.#loading = null))
    return this.#loading
  }

  async #load(): Promise<void> {
    const { clock, logger, readUrl } = this.#ports
    const url = this.#settings.oauthJwksUrl
    const delayMs = this.#reloadDelayMs()
    if (delayMs > 0) await sleep(clock, delayMs)
    this.#attemptedAtMs = clock.monotonicMs()
    try {
      if (readUrl === undefined) throw new Error('this environment cannot read URLs')
      const { parseKeySet } = await import('../../security/jwt.ts')
      this.#keys = parseKeySet(await readUrl(url))
      this.#loadedAtMs = clock.monotonicMs()
      this.#hasFailed = false
    } catch (error) {
      this.#hasFailed = true
      logger.warn("Cannot load the OAuth provider's keys; cached keys remain in use", {
        event: 'sasl.jwks_load_failed',
        url,
        reason: error instanceof Error ? error.message : String(error),
      })
    }
  }
}
