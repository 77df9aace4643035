/**
 * The cache of fetch sessions (KIP-227), which let a fetch request list only the partitions that changed. The cache
 * manages session IDs, epochs and eviction; the owner of a session manages its contents.
 *
 *   request epoch   0                  1, 2, … (int32, wraps to 1)     -1
 *   meaning         create a session   the session's next request      no session; close the given one
 *
 * Invariants:
 * - There are at most `sessionsMax` sessions, and at most `partitionsMax` partitions in all consumer sessions. A
 *   consumer that does not fit is served without a session.
 * - A follower's session is never evicted: without one, the follower would list all its partitions in every fetch. A
 *   consumer's session is evicted when a new one needs the capacity and it has been idle for `IDLE_MS`.
 * - IDs are random, so that a client does not hit another client's session by accident.
 */
import type { Clock, Random } from '../env/index.ts'

/** The session epoch that requests a full fetch and creates a session. It is never the next epoch of an existing session. */
export const INITIAL_EPOCH = 0
/** The session epoch that requests a full fetch without a session. */
export const FINAL_EPOCH = -1
export const NO_SESSION = 0

/** A session that has been idle this long may be evicted, as in Kafka. */
const IDLE_MS = 120_000
const ID_MAX = 2 ** 31 - 1
const EPOCH_MAX = 2 ** 31 - 1

export type SessionError = 'FETCH_SESSION_ID_NOT_FOUND' | 'INVALID_FETCH_SESSION_EPOCH'

export interface FetchSession {
  /** The number of cached partitions. */
  readonly size: number
  /** True for a follower's session, which is never evicted. */
  readonly isPrivileged: boolean
  /** Called once, when it is evicted or removed. */
  ended(): void
}

export interface FetchSessionsOptions {
  readonly sessionsMax: number
  readonly partitionsMax: number
}

interface Slot<S> {
  readonly session: S
  nextEpoch: number
  usedMs: number
}

export class FetchSessions<S extends FetchSession> {
  readonly #clock: Clock
  readonly #random: Random
  readonly #options: FetchSessionsOptions
  /** By session ID, least recently used first. A follower's session counts as used only when it is created. */
  readonly #slots = new Map<number, Slot<S>>()
  /** An upper bound on the partitions in all consumer sessions. Recounted only when it would exceed the limit. */
  #partitionCountMax = 0

  constructor(ports: { readonly clock: Clock; readonly random: Random }, options: FetchSessionsOptions) {
    this.#clock = ports.clock
    this.#random = ports.random
    this.#options = options
  }

  get count(): number {
    return this.#slots.size
  }

  /** Adds a session whose next request has epoch 1. @returns Its ID, or `NO_SESSION` if the cache is full. */
  create(session: S): number {
    if (!session.isPrivileged && !this.#evictIdle(session.size)) return NO_SESSION
    let id = NO_SESSION
    do id = 1 + this.#random.below(ID_MAX)
    while (this.#slots.has(id))
    this.#slots.set(id, { session, nextEpoch: 1, usedMs: this.#clock.monotonicMs() })
    return id
  }

  /** Looks up a session without advancing its epoch. */
  peek(id: number): S | undefined {
    return this.#slots.get(id)?.session
  }

  /** Validates the epoch of a session's request and advances it. */
  next(id: number, epoch: number): S | SessionError {
    const slot = this.#slots.get(id)
    if (slot === undefined) return 'FETCH_SESSION_ID_NOT_FOUND'
    if (slot.nextEpoch !== epoch) return 'INVALID_FETCH_SESSION_EPOCH'
    slot.nextEpoch = epoch === EPOCH_MAX ? 1 : epoch + 1
    if (slot.session.isPrivileged) return slot.session
    slot.usedMs = this.#clock.monotonicMs()
    this.#slots.delete(id)
    this.#slots.set(id, slot)
    return slot.session
  }

  /** Reserves capacity for `count` more partitions. @returns Whether they fit. */
  tryReserve(count: number): boolean {
    const { partitionsMax } = this.#options
    if (this.#partitionCountMax + count > partitionsMax) {
      this.#partitionCountMax = 0
      for (const { session } of this.#slots.values())
        if (!session.isPrivileged) this.#partitionCountMax += session.size
    }
    if (this.#partitionCountMax + count > partitionsMax) return false
    this.#partitionCountMax += count
    return true
  }

  /** @returns The removed session, if there was one. */
  remove(id: number): S | null {
    const slot = this.#slots.get(id)
    this.#slots.delete(id)
    slot?.session.ended()
    return slot?.session ?? null
  }

  /** Evicts idle consumer sessions, least recently used first, until a session of `size` partitions fits. */
  #evictIdle(size: number): boolean {
    const idleSinceMs = this.#clock.monotonicMs() - IDLE_MS
    for (const [id, { session, usedMs }] of this.#slots) {
      if (this.#hasCapacity(size) || usedMs > idleSinceMs) break
      if (session.isPrivileged) continue
      this.remove(id)
    }
    return this.#hasCapacity(size)
  }

  #hasCapacity(size: number): boolean {
    return this.#slots.size < this.#options.sessionsMax && this.tryReserve(size)
  }
}
