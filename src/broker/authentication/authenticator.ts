/** The mechanisms, settings and credentials of one SASL listener. Its connections and HTTP requests share them. */
import { cryptographyOf } from '../../env/crypto.ts'
import type { Env } from '../../env/index.ts'
import { ConfigError } from '../../metadata/config-table.ts'
import type { VerifiedToken } from '../../security/jwt.ts'
import type { AuditLog } from '../../security/audit.ts'
import { principalText, type Principal } from '../../security/principal.ts'
import {
  checkAuthorizationId,
  invalidCredentials,
  SaslError,
  type SaslMechanism,
} from '../../security/sasl/mechanism.ts'
import { parseBearer, parsePlain } from '../../security/sasl/messages.ts'
import { SCRAM, SCRAM_VARIANTS } from '../../security/sasl/scram.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { listenerSettings } from '../config/listener-settings.ts'
import { findSaslProblem, saslSettingsShape, type SaslSettings } from '../config/sasl-settings.ts'
import { CredentialStore, type CredentialStoreOptions, type LoginClient } from './credential-store.ts'
import type { Revocations } from './revocations.ts'
import { scramServer } from './scram-server.ts'
import { EMPTY_REPLY, type SaslStep } from './server-mechanism.ts'
import { TokenVerifier } from './token-verifier.ts'

export type AuthenticatorPorts = Pick<Env, 'clock' | 'random' | 'logger' | 'cryptography' | 'readUrl'>

/** The authentication dependencies that all listeners of a broker share: the audit log, the password queue and the user lookups. */
export interface SharedAuthentication extends Pick<
  CredentialStoreOptions,
  'queue' | 'findStored' | 'allowsBootstrapUsers'
> {
  readonly audit: AuditLog
  readonly revocations: Revocations
}

/** A successful login. For a password, `issuedAtMs` and `expiresAtMs` are Infinity. */
export interface Login extends VerifiedToken {
  /** When the check of the credentials began, on the monotonic clock. */
  readonly startedAtMs: number
}

export class Authenticator {
  readonly audit: AuditLog
  readonly ports: AuthenticatorPorts
  readonly settings: SaslSettings
  /** The enabled mechanisms, each with its own overrides applied. */
  readonly mechanisms: ReadonlyMap<SaslMechanism, SaslSettings>
  readonly #credentials: CredentialStore
  readonly #tokens: TokenVerifier | null
  readonly #revocations: Revocations

  /** @throws {ConfigError} If the listener's settings are incomplete. */
  static async create(
    ports: AuthenticatorPorts,
    config: BrokerConfig,
    listenerName: string,
    shared: SharedAuthentication,
  ): Promise<Authenticator> {
    const settings = listenerSettings(config, listenerName, saslSettingsShape)
    const mechanisms = new Map<SaslMechanism, SaslSettings>()
    for (const name of settings.saslMechanisms) {
      if (name === 'GSSAPI')
        ports.logger.warn('Cannot enable GSSAPI: it is not implemented', {
          event: 'sasl.mechanism_ignored',
          listener: listenerName,
        })
      else mechanisms.set(name, listenerSettings(config, listenerName, saslSettingsShape, name.toLowerCase()))
    }
    const problem = findSaslProblem(mechanisms)
    if (problem !== null)
      throw new ConfigError(
        'CONFIG_INVALID',
        'sasl.enabled.mechanisms',
        `Cannot enable SASL on listener ${listenerName}: ${problem}`,
      )
    const credentials = await CredentialStore.create({
      ...shared,
      cryptography: cryptographyOf(ports),
      bootstrapUsers: settings.saslBootstrapUsers,
      listedUsers: mechanisms.get('PLAIN')?.saslPlainUsers,
      isRetired: (user, fingerprint) => shared.revocations.isRetired(user, fingerprint),
      saltSecret: config.clusterSecret ?? ports.random.uuid(),
    })

    return new Authenticator(ports, settings, mechanisms, credentials, shared)
  }

  private constructor(
    ports: AuthenticatorPorts,
    settings: SaslSettings,
    mechanisms: ReadonlyMap<SaslMechanism, SaslSettings>,
    credentials: CredentialStore,
    shared: SharedAuthentication,
  ) {
    this.audit = shared.audit
    this.#revocations = shared.revocations

    this.ports = ports
    this.settings = settings
    this.mechanisms = mechanisms
    this.#credentials = credentials
    const bearerSettings = mechanisms.get('OAUTHBEARER')
    this.#tokens = bearerSettings === undefined ? null : new TokenVerifier(ports, bearerSettings)
  }

  /** Returns the first step of a login. */
  begin(mechanism: SaslMechanism, client: LoginClient): SaslStep {
    switch (mechanism) {
      case 'PLAIN':
        return async (message) => {
          const { user, password } = parsePlain(message)
          return { reply: EMPTY_REPLY, principal: await this.verifyPassword(user, password, client) }
        }
      case 'OAUTHBEARER':
        return async (message) => {
          const { authorizationId, token } = parseBearer(message)
          const verified = await this.verifyToken(token)
          checkAuthorizationId(authorizationId, verified.principal.name)
          return { reply: EMPTY_REPLY, ...verified }
        }
      case 'SCRAM-SHA-256':
      case 'SCRAM-SHA-512':
        return scramServer(
          cryptographyOf(this.ports),
          this.#credentials,
          SCRAM[mechanism],
          this.ports.random.uuid(),
        )
    }
  }

  /** @throws {SaslError | SaslUnavailableError} */
  async verifyPassword(user: string, password: string, client: LoginClient): Promise<Principal> {
    const plainUsers = this.mechanisms.get('PLAIN')?.saslPlainUsers
    // If the listener has a JAAS user list, a stored credential counts only when its SCRAM mechanism is enabled too.
    const variants = SCRAM_VARIANTS.filter(({ name }) => plainUsers?.size === 0 || this.mechanisms.has(name))
    if (await this.#credentials.isPasswordValid(user, password, variants, client)) return { name: user }
    throw invalidCredentials(user)
  }

  /**
   * @param enforcesKeys - Whether the caller filters records by the record keys that the token's scope allows.
   * @throws {SaslError | SaslUnavailableError}
   */
  async verifyToken(token: string, enforcesKeys = false): Promise<VerifiedToken> {
    if (this.#tokens === null) throw new SaslError('OAUTHBEARER is not enabled')
    const verified = await this.#tokens.verify(token)
    const { principal } = verified
    const revocation = this.findRevocation({ ...verified, startedAtMs: Infinity })
    if (revocation !== null) throw new SaslError(revocation, principal.name)

    if (principal.scope?.keys !== undefined && !enforcesKeys)
      throw new SaslError('the token is limited to keys, so it can only open event streams', principal.name)
    return verified
  }

  /** Why the login is no longer valid, or null. */
  findRevocation(login: Omit<Login, 'expiresAtMs'>): string | null {
    return this.#revocations.find(login)
  }

  /** @param user - The name that the client claimed, if known. */
  auditFailure(user: string | null, host: string, mechanism: string | null, reason: string): void {
    const principal = user === null ? null : principalText({ name: user })
    this.audit.write('login_failed', { principal, host, mechanism, reason })
  }

  /**
   * Returns how long to delay the response to a failed login. The delay counts from the start of the check, so the client cannot
   * measure how long the check took.
   */
  failureDelayMs(startedAtMs: number): number {
    return Math.max(0, startedAtMs + this.settings.saslFailureDelayMs - this.ports.clock.monotonicMs())
  }
}
