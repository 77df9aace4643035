/** Serves WatchKeys: waits for a change that concerns a poll, and builds its response (docs/development/faults.md K4). */
import type { Clock } from '../../../env/index.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { ANY_REVISION } from '../../../protocol/key-limits.ts'
import type { KeyHistory } from './key-history.ts'
import { POLL_WAIT_MS_MAX, WaitingPolls, type PollConnection } from './waiting-polls.ts'
import { scanHistory } from './watch-scan.ts'
import { WatchSessions, type WatchSession } from './watch-sessions.ts'

/** Whether the client may read a key. */
export type Visibility = (key: string) => boolean
export type ClaimState = 'held' | 'waiting' | 'lost'

export interface WatchedStore {
  readonly history: KeyHistory
  readonly revision: () => number
  readonly claimState: (key: string) => ClaimState
}

type Request = RequestOf<'WatchKeys'>
type Response = ResponseInputOf<'WatchKeys'>

export class KeyWatches {
  readonly #store: WatchedStore
  readonly #polls: WaitingPolls
  readonly #sessions: WatchSessions

  constructor(clock: Clock, store: WatchedStore) {
    this.#store = store
    this.#polls = new WaitingPolls(clock, store.revision)
    this.#sessions = new WatchSessions(clock, POLL_WAIT_MS_MAX)
  }

  get watchCount(): number {
    return this.#polls.watchCount
  }

  /** Handles a WatchKeys poll. The response reflects the state when the poll ends, which may not be committed yet. */
  async serve(request: Request, isVisible: Visibility, connection: PollConnection): Promise<Response> {
    const isNewest = this.#polls.supersede(request)
    const session = isNewest ? this.#sessions.update(request) : null
    const first = this.#poll(request, session, 0, isVisible)
    if (first.hasNews || !isNewest || request.maxWaitMs <= 0 || connection.isEnding) return first.response
    const quietRevision = await this.#polls.wait(request, session?.items.size ?? null, connection)
    return this.#poll(request, session, quietRevision, isVisible).response
  }

  /** Wakes the polls that watch this key, which the newest revision has changed. */
  wake(key: string): void {
    for (const { pollId } of this.#sessions.wake(key)) this.#polls.wakePoll(pollId)
    this.#polls.wake(key)
  }

  /**
   * Ends every waiting WatchKeys request, and drops the watches that were remembered between requests. The watches' revisions do
   * not advance.
   */
  wakeAll(): void {
    this.#sessions.clear()
    this.#polls.wakeAll()
  }

  /**
   * Builds the response to a WatchKeys request.
   * @param quietRevision - No change up to this revision affects the request's watches.
   */
  #poll(
    { watches, claims, session: asked }: Request,
    session: WatchSession | null,
    quietRevision: number,
    isVisible: Visibility,
  ): { readonly response: Response; readonly hasNews: boolean } {
    const { history, claimState } = this.#store
    const newestRevision = this.#store.revision()
    // If no change up to `quietRevision` affected the waiting watches, they have missed nothing, even if the history has since
    // dropped the revisions at which they started.
    const isCovered = quietRevision >= history.oldestRevision && quietRevision > 0
    const oldestRevision = isCovered ? 0 : history.oldestRevision
    const isValid = ({ afterRevision }: { readonly afterRevision: number }): boolean =>
      afterRevision >= oldestRevision && afterRevision <= newestRevision
    const valid = watches
      .filter(isValid)
      .map(({ prefix, afterRevision }) => ({ prefix, afterRevision: Math.max(afterRevision, quietRevision) }))
    const kept =
      session !== null && isValid(asked)
        ? { prefixes: session.prefixes, afterRevision: Math.max(asked.afterRevision, quietRevision) }
        : null
    const { events, revision, isDenied } = scanHistory(history, newestRevision, valid, kept, isVisible)
    // If access is denied, drop the session (the watches that the broker remembers between requests). The client then sends all
    // its watches again, and learns which one is denied.
    if (isDenied && this.#sessions.has(session!)) this.#sessions.drop(session!.pollId)
    const heldClaims: number[] = []
    const lostClaims: number[] = []
    for (const [index, key] of claims.entries()) {
      const state = claimState(key)
      if (state !== 'waiting') (state === 'held' ? heldClaims : lostClaims).push(index)
    }
    const settledClaims = [...(session?.wokenClaims ?? [])].flatMap((key) => {
      const state = isVisible(key) ? claimState(key) : 'lost'
      return state === 'waiting' ? [] : { key, isHeld: state === 'held' }
    })
    const isKept = session !== null && !isDenied && (this.#sessions.has(session) || quietRevision > 0)
    const isRefused = (asked.baseSequence > 0 && !isKept) || (asked.afterRevision !== ANY_REVISION && !kept)
    const newsCount = events.length + heldClaims.length + lostClaims.length + settledClaims.length
    return {
      response: {
        revision,
        events,
        oldestRevision,
        newestRevision,
        heldClaims,
        lostClaims,
        hasSession: isKept,
        settledClaims,
      },
      hasNews: newsCount > 0 || valid.length < watches.length || revision < newestRevision || isRefused,
    }
  }
}
