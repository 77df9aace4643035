/** Gives an HTTP service a listener's authentication and connection limits for one request, so that the service can apply them itself. */

import { ANONYMOUS, principalText, type Principal } from '../../security/principal.ts'
import type { Authenticator, Login } from '../authentication/authenticator.ts'
import { authenticateHttp } from '../authentication/http-authentication.ts'
import { restrictedUser } from '../authorization/restricted-user.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { AddressQuotas } from '../quotas/address-quotas.ts'
import type { ConnectionQuota } from './connection-quota.ts'

interface GatedListener {
  readonly name: string
  readonly config: BrokerConfig
  /** Undefined without SASL. */
  readonly authenticator: Authenticator | undefined
  readonly quota: ConnectionQuota
  readonly addressQuotas: AddressQuotas
}

export class HttpGate {
  readonly address: string
  readonly #listener: GatedListener
  readonly #principal: Principal

  /** @param principal - The client's principal if the listener does not use SASL. */
  constructor(listener: GatedListener, address: string, principal: Principal) {
    this.#listener = listener
    this.address = address
    this.#principal = principal
  }

  get listenerName(): string {
    return this.#listener.name
  }

  get usesSasl(): boolean {
    return this.#listener.authenticator !== undefined
  }

  /** Whether the client has neither a SASL login nor a certificate. */
  get isAnonymous(): boolean {
    return !this.usesSasl && this.#principal.name === ANONYMOUS.name
  }

  /** As `authenticateHttp`. The login also expires after `connections.max.reauth.ms`. */
  async logIn(
    authorization: string | undefined,
    enforcesKeys: boolean,
  ): Promise<Login | null | 'unavailable'> {
    const { authenticator } = this.#listener
    if (authenticator === undefined)
      return {
        principal: this.#principal,
        expiresAtMs: Infinity,
        issuedAtMs: Infinity,
        startedAtMs: Infinity,
      }
    const login = await authenticateHttp(authenticator, authorization, this.address, enforcesKeys)
    if (login === null || login === 'unavailable') return login
    const { audit, ports, settings } = authenticator
    audit.write('login', { principal: principalText(login.principal), host: this.address, mechanism: 'HTTP' })
    const sessionEndMs = ports.clock.wallTimeMs() + (settings.saslSessionMsMax || Infinity)
    return { ...login, expiresAtMs: Math.min(login.expiresAtMs, sessionEndMs) }
  }

  /** Why the login is no longer valid, or null. */
  findRevocation(login: Login): string | null {
    return this.#listener.authenticator?.findRevocation(login) ?? null
  }

  /**
   * Counts the connection as a visitor's (a scoped-token client or an event stream) until `whenEnded`. @returns The limit that
   * rejects the connection, or null if it is admitted.
   */
  admitVisitor(principal: Principal, whenEnded: Promise<void>): string | null {
    const { config, quota, addressQuotas } = this.#listener
    const { address } = this
    const limit = addressQuotas.admit(address)
      ? (quota.findVisitorLimit(address) ?? quota.admit(address))
      : 'connection_creation_rate'
    if (limit !== null) return limit
    const user = restrictedUser(config, principal)
    if (user === null || quota.admitUser(user, config.userConnectionsMax)) {
      quota.addVisitor(address)
      void whenEnded.then(() => quota.release(address, user, true))
      return null
    }
    quota.release(address)
    return 'max.connections.per.user'
  }
}
