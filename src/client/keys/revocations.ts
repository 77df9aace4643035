/**
 * Revokes leases that the client has abandoned, and retries until the client closes. A new coordinator gives every
 * lease a full TTL, so an abandoned lease does not expire during an outage. Callers wait for a limited time only.
 */
import { pause } from '../abortable-waits.ts'
import { toError } from '../client-error.ts'
import { isTransient, type KeyLink } from './key-link.ts'

const RETRY_MS = 250
/** The minimum time that a closing client waits for pending revocations, even those that are older than their TTL. */
const LAST_WAIT_MS = 1000

interface Revocation {
  /** The name of the lock or service, or null for a plain lease. */
  readonly name: string | null
  /** The monotonic time at which the lease expires unless its coordinator changes. No caller waits beyond this time. */
  readonly expiresAtMs: number
  readonly done: Promise<void>
}

export class Revocations {
  readonly #link: KeyLink
  readonly #pending = new Set<Revocation>()

  constructor(link: KeyLink) {
    this.#link = link
  }

  /** @returns A function that waits for the revocation. The wait ends after the TTL or the close timeout at the latest and never rejects. */
  revoke(leaseId: number, ttlMs: number, name: string | null, generation: number): () => Promise<void> {
    const done = this.#start(name, ttlMs, leaseId, () => this.#revoke(leaseId, ttlMs, generation))
    return () => this.#link.cluster.closeTimer.waitFor(done, ttlMs)
  }

  /** Revokes the lease of a key whose creation had an unknown outcome, if it exists. */
  revokeKey(key: string, ttlMs: number, name: string): void {
    void this.#start(name, ttlMs, null, async () => {
      const { entry } = await this.#link.call(
        'GetKey',
        { key },
        { attempted: 'Cannot find an abandoned key' },
      )
      if (entry !== null) await this.#revoke(entry.leaseId, ttlMs, this.#link.cluster.generation)
    })
  }

  /** Returns a promise that resolves when this client's earlier keys of a lock or service are deleted. Undefined if none are pending. */
  findPending(name: string): Promise<unknown> | undefined {
    const own = [...this.#pending].filter((one) => one.name === name)
    return own.length === 0 ? undefined : Promise.all(own.map(({ done }) => done))
  }

  /** Waits for the pending revocations, within the close timeout. */
  async close(): Promise<void> {
    if (this.#pending.size === 0) return
    const nowMs = this.#link.cluster.ports.clock.monotonicMs()
    let limitMs = LAST_WAIT_MS
    for (const { expiresAtMs } of this.#pending) limitMs = Math.max(limitMs, expiresAtMs - nowMs)
    await this.#link.cluster.closeTimer.waitFor(
      Promise.all(Array.from(this.#pending, ({ done }) => done)),
      limitMs,
    )
  }

  #start(
    name: string | null,
    ttlMs: number,
    leaseId: number | null,
    attempt: () => Promise<void>,
  ): Promise<void> {
    const done = this.#repeat(leaseId, attempt).finally(() => this.#pending.delete(revocation))
    const revocation = { name, expiresAtMs: this.#link.cluster.ports.clock.monotonicMs() + ttlMs, done }
    this.#pending.add(revocation)
    return done
  }

  async #revoke(leaseId: number, ttlMs: number, generation: number): Promise<void> {
    const timeoutMs = Math.min(ttlMs, this.#link.cluster.config.requestTimeoutMs)
    const call = {
      attempted: `Cannot revoke lease ${leaseId}`,
      write: 'repeatable',
      timeoutMs,
      generation,
    } as const
    await this.#link.call('RevokeLease', { leaseId }, call)
  }

  async #repeat(leaseId: number | null, attempt: () => Promise<void>): Promise<void> {
    const { cluster } = this.#link
    for (;;) {
      try {
        await attempt()
        return
      } catch (error) {
        if (cluster.isClosed) return
        const isFinal = !isTransient(error)
        const log = isFinal ? cluster.ports.logger : cluster.outageLog
        log.warn(`Cannot revoke a lease; ${isFinal ? 'it will expire' : 'retrying'}`, {
          event: 'client.lease_not_revoked',
          leaseId,
          error: toError(error),
        })
        if (isFinal) return
        // Ignore an interrupted pause. The next attempt reports that the client has closed.
        await pause(cluster.ports.clock, RETRY_MS, 'Cannot retry', cluster.closeSignal).catch(() => undefined)
      }
    }
  }
}
