/** Token buckets for client quotas. Usage is charged afterwards, so an account can go into debt. */
import type { Clock } from '../env/index.ts'

/** Clients choose their ids, so the number of accounts needs a bound (docs/development/faults.md X25). */
export const ACCOUNTS_MAX = 50_000
const SWEEP_INTERVAL_MS = 10_000
/** The longest throttle time, because `throttle_time_ms` is an int32. */
const THROTTLE_MS_MAX = 2 ** 31 - 1

export interface Rate {
  readonly account: string
  /** The shared account to use while the table is too full for a new one. Accounts are not evicted, because that would forgive their debt. */
  readonly overflowAccount: string
  readonly perSecond: number
}

interface Account {
  used: number
  perSecond: number
  updatedMs: number
}

export class RateAccounts {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #burstSeconds: number
  readonly #accounts = new Map<string, Account>()
  #sweptMs = 0

  /** @param burstSeconds - How many seconds of its rate an idle account can use at once. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, burstSeconds: number) {
    this.#clock = clock
    this.#burstSeconds = burstSeconds
  }

  burstOf(rate: Rate): number {
    return rate.perSecond * this.#burstSeconds
  }

  /** A negative amount is a refund. @returns The time until the account is out of debt, in whole ms. */
  charge(rate: Rate, amount: number): number {
    const nowMs = this.#clock.monotonicMs()
    const account = this.#accounts.get(rate.account) ?? this.#open(rate, nowMs)
    account.used = Math.max(0, usedAt(account, nowMs) + amount)
    account.perSecond = rate.perSecond
    account.updatedMs = nowMs
    const debt = Math.max(0, account.used - this.burstOf(rate))
    return Math.min(Math.round((debt / rate.perSecond) * 1000), THROTTLE_MS_MAX)
  }

  #open(rate: Rate, nowMs: number): Account {
    if (nowMs - this.#sweptMs >= SWEEP_INTERVAL_MS) {
      this.#sweptMs = nowMs
      for (const [key, account] of this.#accounts)
        if (usedAt(account, nowMs) === 0) this.#accounts.delete(key)
    }
    const key = this.#accounts.size < ACCOUNTS_MAX ? rate.account : rate.overflowAccount
    const account = this.#accounts.get(key) ?? { used: 0, perSecond: rate.perSecond, updatedMs: nowMs }
    this.#accounts.set(key, account)
    return account
  }
}

function usedAt({ used, perSecond, updatedMs }: Account, nowMs: number): number {
  return Math.max(0, used - ((nowMs - updatedMs) / 1000) * perSecond)
}
