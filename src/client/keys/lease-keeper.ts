/**
 * Keeps a client's leases alive, with one renewal request for all that are due.
 *
 * Invariant (docs/development/faults.md K3): a lease's signal aborts before the broker can let it expire. The broker
 * counts the TTL from the arrival of a renewal. The client counts from when it sent the renewal, and ends the lease a
 * tenth earlier, to allow for clock drift and late timers.
 */
import { Alarm } from '../../base/alarm.ts'
import type { Cancel } from '../../env/index.ts'
import { REQUEST_ITEMS_MAX } from '../../protocol/key-limits.ts'
import { ClientError, toError } from '../client-error.ts'
import { CoordinationError } from './coordination-error.ts'
import { isTransient, type KeyLink } from './key-link.ts'
import type { Lease } from './key-types.ts'
import { Revocations } from './revocations.ts'

const TRUSTED_SHARE = 0.9
/**
 * The fraction of the TTL after which a lease is renewed. With the default TTL, that leaves 10.5 s for the renewal, and a hung
 * broker is replaced in 9 s.
 */
const RENEWAL_SHARE = 0.2
const RENEWAL_MS_MAX = 5000
/** The pause, in ms, after a renewal call has used up its retries and before the next call. */
const RETRY_MS = 50

export class KeptLease implements Lease {
  readonly id: number
  readonly ttlMs: number
  /** The monotonic time at which the last confirmed renewal, or the grant, was sent. */
  renewedAtMs = -Infinity
  /**
   * Identifies the cluster that granted the lease: the value of `Cluster.generation`, which counts the client's switches to
   * another cluster.
   */
  readonly #generation: number
  readonly #keeper: LeaseKeeper
  readonly #ending = new AbortController()
  #cancelExpiry: Cancel = () => undefined
  readonly #name: string | null
  #waitForRelease: (() => Promise<void>) | null = null

  constructor(keeper: LeaseKeeper, id: number, ttlMs: number, name: string | null) {
    this.#keeper = keeper
    this.#generation = keeper.generation
    this.#name = name
    this.id = id
    this.ttlMs = ttlMs
  }

  get signal(): AbortSignal {
    return this.#ending.signal
  }

  /** @internal */
  get isOfPreviousCluster(): boolean {
    return this.#generation !== this.#keeper.generation
  }

  /** Whether the lease has ended. It checks the clock itself, because the expiry timer can be late, as after a process suspension. */
  hasEnded(): boolean {
    if (this.#generation !== this.#keeper.generation) {
      const message = `Cannot keep lease ${this.id}: the client has moved to another cluster`
      this.end(new CoordinationError('LEASE_EXPIRED', message))
    } else if (this.#leftMs() <= 0) this.#expire()
    return this.signal.aborted
  }

  renewed(sentAtMs: number): void {
    if (this.signal.aborted) return
    this.renewedAtMs = sentAtMs
    this.#cancelExpiry()
    this.#cancelExpiry = this.#keeper.clock.after(Math.max(0, this.#leftMs()), () => this.#expire())
  }

  /** Stops the renewals. */
  end(reason: Error): void {
    if (this.signal.aborted) return
    this.#cancelExpiry()
    this.#keeper.forget(this)
    this.#ending.abort(reason)
  }

  /** Revokes the lease in the background. @internal */
  release(): void {
    this.end(REVOKED)
    this.#waitForRelease ??= this.#keeper.revocations.revoke(
      this.id,
      this.ttlMs,
      this.#name,
      this.#generation,
    )
  }

  revoke(): Promise<void> {
    this.release()
    return this.#waitForRelease!()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.revoke()
  }

  #leftMs(): number {
    return this.renewedAtMs + this.ttlMs * TRUSTED_SHARE - this.#keeper.clock.monotonicMs()
  }

  #expire(): void {
    const message = `Cannot keep lease ${this.id}: no renewal was confirmed within its ${this.ttlMs} ms`
    this.end(new CoordinationError('LEASE_EXPIRED', message))
  }
}

/** The abort reason of a revoked lease. One instance is shared, to avoid creating an error for every release of a lock. */
const REVOKED = new CoordinationError('LEASE_EXPIRED', 'Cannot keep the lease: its holder has revoked it')

export class LeaseKeeper {
  /** @internal */
  readonly revocations: Revocations
  readonly #link: KeyLink
  readonly #leases = new Set<KeptLease>()
  readonly #alarm: Alarm
  #isRenewing = false
  #isClosed = false

  constructor(link: KeyLink) {
    this.#link = link
    this.revocations = new Revocations(link)
    this.#alarm = new Alarm(this.clock, () => void this.#renew())
  }

  get clock(): KeyLink['cluster']['ports']['clock'] {
    return this.#link.cluster.ports.clock
  }

  /** @internal */
  get generation(): number {
    return this.#link.cluster.generation
  }

  /**
   * Starts renewing a lease that was just granted.
   * @param sentAtMs - A monotonic time no later than when the request that granted the lease was sent.
   * @param name - The name of the lease's lock or service.
   */
  async keep(id: number, ttlMs: number, sentAtMs: number, name: string | null = null): Promise<KeptLease> {
    // Renew at once if the grant was delayed, for example by a failover. Otherwise the lease could end before its first renewal.
    const isLate = this.clock.monotonicMs() - sentAtMs > ttlMs * RENEWAL_SHARE && !this.#isClosed
    const lease = new KeptLease(this, id, ttlMs, name)
    const renewedAtMs = isLate ? ((await this.#renewNew(id, ttlMs)) ?? sentAtMs) : sentAtMs
    this.#leases.add(lease)
    lease.renewed(renewedAtMs)
    if (this.#isClosed) lease.end(closedError())
    else if (!this.#isRenewing) this.#alarm.set(dueAtMs(lease))
    return lease
  }

  forget(lease: KeptLease): void {
    this.#leases.delete(lease)
    if (this.#leases.size === 0) this.#alarm.clear()
  }

  /**
   * Aborts the signal of every lease, and then revokes the leases.
   *
   * @param inUse - Leases of locks whose work still runs. They expire instead.
   */
  close(inUse: ReadonlySet<KeptLease>): void {
    this.#isClosed = true
    const leases = [...this.#leases]
    for (const lease of leases) lease.end(closedError())
    for (const lease of leases) if (!inUse.has(lease)) lease.release()
  }

  /** Renews a just-granted lease. @returns When the renewal was sent, or null if it failed. The next regular renewal reports the failure. */
  async #renewNew(id: number, ttlMs: number): Promise<number | null> {
    const sentAtMs = this.clock.monotonicMs()
    const timeoutMs = Math.min(ttlMs, RENEWAL_MS_MAX)
    const call = { attempted: 'Cannot renew a lease', timeoutMs, generation: this.generation }
    const response = await this.#link.call('RenewLeases', { leaseIds: [id] }, call).catch(() => null)
    return response?.endedIds.length === 0 ? sentAtMs : null
  }

  async #renew(): Promise<void> {
    const sentAtMs = this.clock.monotonicMs()
    // Also renew leases that are halfway to being due, so that many leases converge on few requests.
    const due = [...this.#leases]
      .filter((lease) => sentAtMs >= (lease.renewedAtMs + dueAtMs(lease)) / 2 && !lease.hasEnded())
      .sort((a, b) => dueAtMs(a) - dueAtMs(b))
      .slice(0, REQUEST_ITEMS_MAX)
    let notBeforeMs = 0
    this.#isRenewing = true
    try {
      if (due.length > 0) await this.#send(due, sentAtMs)
    } catch (error) {
      notBeforeMs = this.clock.monotonicMs() + RETRY_MS
      if (!isTransient(error)) for (const lease of due) lease.end(toError(error))
    }
    this.#isRenewing = false
    let nextMs = Infinity
    for (const lease of this.#leases) nextMs = Math.min(nextMs, dueAtMs(lease))
    this.#alarm.set(Math.max(nextMs, notBeforeMs))
  }

  async #send(due: readonly KeptLease[], sentAtMs: number): Promise<void> {
    let ttlMs = Infinity
    for (const lease of this.#leases) ttlMs = Math.min(ttlMs, lease.ttlMs)
    // Limit the call's duration. A renewal extends the lease only from the time of the call's first attempt, so a new call gains
    // more time than a late retry. The same limit replaces a stalled connection while the lease can still be saved.
    const timeoutMs = Math.ceil(Math.min(ttlMs / 3, RENEWAL_MS_MAX))
    const { endedIds } = await this.#link.call(
      'RenewLeases',
      { leaseIds: due.map(({ id }) => id) },
      {
        attempted: 'Cannot renew leases',
        purpose: 'fetches leases',
        timeoutMs,
        silenceMsMax: timeoutMs,
        generation: this.generation,
      },
    )
    const ended = new Set(endedIds)
    for (const lease of due) {
      if (!ended.has(lease.id)) lease.renewed(sentAtMs)
      else
        lease.end(
          new CoordinationError(
            'LEASE_EXPIRED',
            `Cannot keep lease ${lease.id}: it has expired or was revoked`,
          ),
        )
    }
  }
}

function dueAtMs({ renewedAtMs, ttlMs }: KeptLease): number {
  return renewedAtMs + ttlMs * RENEWAL_SHARE
}

export function closedError(): ClientError {
  return new ClientError('CLIENT_CLOSED', 'Cannot use the key store: the client is closed')
}
