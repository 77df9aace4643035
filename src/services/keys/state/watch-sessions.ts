/**
 * The watches and awaited claims that the coordinator remembers for each client, so that a poll names only those that have
 * changed. Like a fetch session (KIP-227) it is a cache: a client whose session is gone sends everything again.
 *
 * A session holds no progress. Each poll says from which revision it reads, so a response may be lost or late.
 */
import { PrefixIndex } from '../../../base/prefix-index.ts'
import type { Clock } from '../../../env/index.ts'
import type { RequestOf } from '../../../protocol/apis.ts'
import { NO_SESSION, REQUEST_ITEMS_MAX } from '../../../protocol/key-limits.ts'
import { DeadlineQueue } from '../../../coordinator/deadline-queue.ts'

/** The maximum age of a session. The client must then send all its watches again, so they are authorized again. */
const AGE_MS_MAX = 30_000
/** The memory limit for all sessions together: about 70,000 short prefixes. Clients that do not fit send all their watches in each poll. */
const BYTES_MAX = 64 * 1024 * 1024
/** The estimated heap size of a session, and of one item in its sets and indexes, excluding the item's text. */
const SESSION_BYTES = 2048
const ITEM_BYTES = 768

export interface WatchSession {
  readonly pollId: string
  /** When the session started, on the monotonic clock. */
  readonly startedAtMs: number
  /** The sequence number of the last poll that was applied. */
  sequence: number
  bytes: number
  /** The watched prefixes, and the keys with which the client waits for locks (its claims). */
  readonly items: Set<string>
  /** An index of the watched prefixes. Each prefix is stored with itself as the value. */
  readonly prefixes: PrefixIndex<string>
  readonly claims: Set<string>
  /**
   * The client's lock claims (keys with which it waits for a lock) whose state may have changed. They stay in this set until the
   * client removes them.
   */
  readonly wokenClaims: Set<string>
}

export class WatchSessions {
  readonly #clock: Clock
  readonly #lifetimeMs: number
  readonly #byId = new Map<string, WatchSession>()
  readonly #byItem = new PrefixIndex<WatchSession>()
  readonly #expiries: DeadlineQueue
  #bytes = 0

  /** @param waitMsMax - The longest wait of a poll, which its session must outlast. */
  constructor(clock: Clock, waitMsMax: number) {
    this.#clock = clock
    this.#lifetimeMs = 2 * AGE_MS_MAX + waitMsMax
    this.#expiries = new DeadlineQueue(clock, (pollId) => this.drop(pollId))
  }

  /**
   * Updates the watches that the broker remembers for a client (its session) from a WatchKeys request, or poll. A poll carries
   * all changes since its base sequence number, so repeating or skipping a poll is harmless.
   *
   * @returns Null if the poll wants no session, or cannot have it.
   */
  update({ pollId, sequence, session: asked, watches, claims }: RequestOf<'WatchKeys'>): WatchSession | null {
    const known = this.#byId.get(pollId)
    if (asked.baseSequence === NO_SESSION || (known !== undefined && known.sequence > sequence)) return null
    const continues =
      known !== undefined &&
      asked.baseSequence > 0 &&
      known.sequence >= asked.baseSequence &&
      this.#clock.monotonicMs() - known.startedAtMs < AGE_MS_MAX
    if (!continues) this.drop(pollId)
    if (!continues && asked.baseSequence !== 0) return null
    const session = continues ? known : this.#create(pollId)
    session.sequence = sequence
    for (const item of asked.removed) this.#remove(session, item)
    for (const { prefix } of watches) {
      this.#add(session, prefix)
      session.prefixes.add(prefix, prefix)
    }
    for (const key of claims) {
      this.#add(session, key)
      session.claims.add(key)
    }
    if (session.items.size <= REQUEST_ITEMS_MAX && this.#bytes <= BYTES_MAX) return session
    this.drop(pollId)
    return null
  }

  /** Notes that this key has changed. @returns The client sessions that watch the key, or wait for a lock with it. */
  wake(key: string): WatchSession[] {
    const sessions = this.#byItem.matching(key)
    for (const { claims, wokenClaims } of sessions) if (claims.has(key)) wokenClaims.add(key)
    return sessions
  }

  has(session: WatchSession): boolean {
    return this.#byId.get(session.pollId) === session
  }

  drop(pollId: string): void {
    const session = this.#byId.get(pollId)
    if (session === undefined) return
    for (const item of session.items) this.#byItem.delete(item, session)
    this.#bytes -= session.bytes
    this.#byId.delete(pollId)
    this.#expiries.drop(pollId)
  }

  clear(): void {
    for (const pollId of [...this.#byId.keys()]) this.drop(pollId)
    this.#expiries.clear()
  }

  #create(pollId: string): WatchSession {
    const session: WatchSession = {
      pollId,
      startedAtMs: this.#clock.monotonicMs(),
      sequence: 0,
      bytes: 0,
      items: new Set(),
      prefixes: new PrefixIndex(),
      claims: new Set(),
      wokenClaims: new Set(),
    }
    this.#byId.set(pollId, session)
    this.#expiries.set(pollId, this.#lifetimeMs)
    this.#charge(session, SESSION_BYTES)
    return session
  }

  #add(session: WatchSession, item: string): void {
    if (session.items.has(item)) return
    session.items.add(item)
    this.#byItem.add(item, session)
    this.#charge(session, itemBytes(item))
  }

  #remove(session: WatchSession, item: string): void {
    if (!session.items.delete(item)) return
    session.prefixes.delete(item, item)
    session.claims.delete(item)
    session.wokenClaims.delete(item)
    this.#byItem.delete(item, session)
    this.#charge(session, -itemBytes(item))
  }

  #charge(session: WatchSession, bytes: number): void {
    session.bytes += bytes
    this.#bytes += bytes
  }
}

function itemBytes(item: string): number {
  return ITEM_BYTES + 2 * item.length
}
