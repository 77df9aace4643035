/**
 * The WatchKeys requests that wait for a change.
 *
 * A client has one such request (a poll) for all its watches. To change the watches, it sends a new poll on another connection,
 * because responses on one connection are ordered. The new poll ends the earlier poll, which frees the first connection.
 */
import { PrefixIndex } from '../../../base/prefix-index.ts'
import type { Clock } from '../../../env/index.ts'
import type { RequestOf } from '../../../protocol/apis.ts'

/**
 * The longest that a poll waits, whatever the client requests. With longer waits, a client would learn late that its coordinator
 * was replaced.
 */
export const POLL_WAIT_MS_MAX = 30_000

export interface PollConnection {
  readonly isEnding: boolean
  watchEnd(watcher: () => void): void
  unwatchEnd(watcher: () => void): void
}

interface Poll {
  readonly sequence: number
  readonly end: (quietRevision: number) => void
}

export class WaitingPolls {
  readonly #clock: Clock
  readonly #revision: () => number
  readonly #byId = new Map<string, Poll>()
  readonly #byPrefix = new PrefixIndex<Poll>()
  #watchCount = 0

  constructor(clock: Clock, revision: () => number) {
    this.#clock = clock
    this.#revision = revision
  }

  /** The number of key watches and lock claims in the WatchKeys requests that are waiting. */
  get watchCount(): number {
    return this.#watchCount
  }

  /**
   * Ends the same client's earlier poll, which this poll replaces.
   * @returns False if a poll with a higher sequence number has already arrived.
   */
  supersede({ pollId, sequence }: RequestOf<'WatchKeys'>): boolean {
    const known = this.#byId.get(pollId)
    if (known !== undefined && known.sequence > sequence) return false
    known?.end(this.#revision())
    return true
  }

  /**
   * Waits for a change that affects a WatchKeys request. Call it after `supersede`, in the same event-loop turn.
   *
   * @param sessionSize - If the broker remembers the client's watches and lock claims between requests (a session), their number.
   * Changes to them arrive through `wakePoll`. Null without a session.
   * @returns A revision such that no change up to it affects the request.
   */
  wait(
    request: RequestOf<'WatchKeys'>,
    sessionSize: number | null,
    connection: PollConnection,
  ): Promise<number> {
    const { pollId, sequence, maxWaitMs, watches, claims } = request
    const prefixes = sessionSize === null ? [...watches.map(({ prefix }) => prefix), ...claims] : []
    const count = sessionSize ?? prefixes.length
    return new Promise((resolve) => {
      const expire = (): void => poll.end(this.#revision())
      const cancelTimer = this.#clock.after(Math.min(maxWaitMs, POLL_WAIT_MS_MAX), expire)
      const poll: Poll = {
        sequence,
        end: (quietRevision) => {
          if (this.#byId.get(pollId) !== poll) return
          this.#byId.delete(pollId)
          for (const prefix of prefixes) this.#byPrefix.delete(prefix, poll)
          this.#watchCount -= count
          cancelTimer()
          connection.unwatchEnd(expire)
          resolve(quietRevision)
        },
      }
      this.#byId.set(pollId, poll)
      for (const prefix of prefixes) this.#byPrefix.add(prefix, poll)
      this.#watchCount += count
      connection.watchEnd(expire)
    })
  }

  /** Wakes the polls that watch this key, which the newest revision has changed. */
  wake(key: string): void {
    if (this.#byId.size === 0) return
    for (const poll of this.#byPrefix.matching(key)) this.#wake(poll)
  }

  /** Wakes this client's waiting WatchKeys request, because the newest revision affects a watch that the broker remembers for the client. */
  wakePoll(pollId: string): void {
    const poll = this.#byId.get(pollId)
    if (poll !== undefined) this.#wake(poll)
  }

  /** Ends every waiting WatchKeys request, without advancing the revisions of its watches. */
  wakeAll(): void {
    for (const poll of [...this.#byId.values()]) poll.end(0)
  }

  #wake(poll: Poll): void {
    poll.end(this.#revision() - 1)
  }
}
