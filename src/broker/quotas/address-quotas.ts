/** Enforces `connection_creation_rate` across the listeners of a broker (KIP-612). Other nodes are never charged. */
import type { Clock } from '../../env/index.ts'
import { canonicalAddress } from '../../metadata/config-limits.ts'
import { EMPTY_SECURITY, type SecurityImage } from '../../metadata/security-image.ts'
import { CONNECTION_RATE } from '../../security/quota.ts'
import { RateAccounts } from '../../security/rate-accounts.ts'
import type { BrokerConfig } from '../config/broker-config.ts'

export class AddressQuotas {
  readonly #accounts: RateAccounts
  /** Connections per second by canonical address; null is the default. */
  readonly #limits = new Map<string | null, number>()
  #quotas = EMPTY_SECURITY.quotas

  constructor(clock: Clock, { quotaWindowCount, quotaWindowSeconds }: BrokerConfig) {
    this.#accounts = new RateAccounts(clock, Math.max(1, quotaWindowCount - 1) * quotaWindowSeconds)
  }

  update(quotas: SecurityImage['quotas']): void {
    if (quotas === this.#quotas) return
    this.#quotas = quotas
    this.#limits.clear()
    for (const { entity, values } of quotas.values()) {
      const limit = values.get(CONNECTION_RATE)
      if (limit === undefined) continue
      const name = entity[0]?.entityName ?? null
      const address = name === null ? null : (canonicalAddress(name) ?? name)
      this.#limits.set(address, Math.min(limit, this.#limits.get(address) ?? limit))
    }
  }

  /**
   * Charges a new connection to its address, and returns false if the rate is exceeded. A rejected connection is not charged, so
   * a client that keeps retrying still gets its rate.
   */
  admit(address: string): boolean {
    if (this.#limits.size === 0) return true
    const account = canonicalAddress(address) ?? address
    const perSecond = this.#limits.get(account) ?? this.#limits.get(null)
    if (perSecond === undefined) return true
    const rate = { account, overflowAccount: `overflow ${perSecond}`, perSecond }
    if (this.#accounts.charge(rate, 1) === 0) return true
    this.#accounts.charge(rate, -1)
    return false
  }
}
