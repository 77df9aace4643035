/**
 * Keeps one restricted user (one limited by ACLs or a token's scope) from filling the fetch session cache. A user that exceeds
 * its share fetches without a session.
 */
import type { Clock } from '../../env/index.ts'
import type { FetchSession, FetchSessions } from '../../replication/fetch-sessions.ts'

/** A user's session is ended after this long without a request. The cache would also evict it then, to make space. */
const IDLE_MS = 120_000

export interface SessionShare {
  readonly sessionsMax: number
  readonly partitionsMax: number
}

export class FetchSessionShares {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #sessions: FetchSessions<FetchSession>
  readonly #share: SessionShare
  /** The user, last use and size of each session, by session ID. Ended sessions are removed when any session opens or grows. */
  readonly #uses = new Map<number, { readonly user: string; usedAtMs: number; size: number }>()

  constructor(clock: Pick<Clock, 'monotonicMs'>, sessions: FetchSessions<FetchSession>, share: SessionShare) {
    this.#clock = clock
    this.#sessions = sessions
    this.#share = share
  }

  /** Call it with each request of a session. Returns false, having ended the session, if the user is over its share. */
  keep(user: string, sessionId: number, { size }: FetchSession): boolean {
    const nowMs = this.#clock.monotonicMs()
    const known = this.#uses.get(sessionId)
    this.#uses.set(sessionId, { user, usedAtMs: nowMs, size })
    if (known !== undefined && size <= known.size) return true
    let sessionCount = 0
    let partitionCount = 0
    for (const [id, use] of this.#uses) {
      if (use.user === user && nowMs - use.usedAtMs >= IDLE_MS) this.#sessions.remove(id)
      if (this.#sessions.peek(id) === undefined) this.#uses.delete(id)
      else if (use.user === user) {
        sessionCount++
        partitionCount += use.size
      }
    }
    if (sessionCount <= this.#share.sessionsMax && partitionCount <= this.#share.partitionsMax) return true
    this.#sessions.remove(sessionId)
    return false
  }
}
