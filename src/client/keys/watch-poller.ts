/**
 * One long poll for all watches and lock waiters of a client. A poll lists only the items that the coordinator's session does not
 * already keep (polled-items.ts).
 *
 * When an item is added, the next poll is sent on another connection, and the broker ends the earlier poll. Even a late response
 * is safe to apply: each watch takes only the events after its own revision.
 *
 * Invariant (docs/development/faults.md K4): a watch's `revision` advances only together with all its events up to it.
 */
import { sleep } from '../../base/wait.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import { ANY_REVISION, REQUEST_ITEMS_MAX } from '../../protocol/key-limits.ts'
import { show } from '../check-options.ts'
import { brokerError, toError } from '../client-error.ts'
import { CoordinationError } from './coordination-error.ts'
import { badArgument } from './key-checks.ts'
import { isTransient, type KeyLink } from './key-link.ts'
import {
  PolledItems,
  type PolledClaim,
  type PolledItem,
  type PolledWatch,
  type PollSession,
  type WireEvent,
} from './polled-items.ts'

/** How long a poll waits at the broker. It also bounds how soon a hung coordinator is noticed. */
const WAIT_MS = 5000
/** Polls in flight: the current one, and earlier ones that the broker is about to end. */
const CONNECTIONS_MAX = 3
const RETRY_MS = 250

type Response = ResponseOf<'WatchKeys'>

interface Poll {
  readonly sequence: number
  /** The watches that the poll lists explicitly, each with its requested revision. */
  readonly watches: ReadonlyMap<PolledWatch, number>
  readonly claims: readonly PolledClaim[]
  readonly session: PollSession
  /** The revision that the poll requested for the watches that the coordinator's session remembers. */
  readonly afterRevision: number
}

export class WatchPoller {
  readonly #link: KeyLink
  readonly #pollId: string
  /**
   * All watches and lock waiters, each with the `Cluster.generation` (count of cluster switches) in which it began. Unlike
   * `#items`, it includes watches whose buffer is full.
   */
  readonly #all = new Map<PolledItem, number>()
  readonly #items = new PolledItems()
  readonly #idleConnections = Array.from({ length: CONNECTIONS_MAX }, (_, index) => index)
  readonly #inFlight = new Set<Poll>()
  /** True while the newest WatchKeys poll is in flight and covers every watch and lock waiter. */
  #isCovered = false
  #isScheduled = false
  /** The value of `Cluster.generation` (the count of cluster switches) at the last response. */
  #generation = 0
  readonly #closing = new AbortController()
  #closeError: Error | null = null

  constructor(link: KeyLink) {
    this.#link = link
    this.#pollId = link.cluster.ports.random.uuid()
  }

  /** Adds a watch or a lock waiter to the polls. @returns A function that removes it. */
  add(item: PolledItem): () => void {
    if (this.#closeError !== null) throw this.#closeError
    if (this.#all.size >= REQUEST_ITEMS_MAX)
      throw badArgument(`Cannot wait for more than ${REQUEST_ITEMS_MAX} watches and locks in one client`)
    this.#all.set(item, this.#link.cluster.generation)
    this.resume(item)
    return () => void this.#remove(item)
  }

  /** Includes a watch in the polls again, after its buffer was full. @internal */
  resume(item: PolledItem): void {
    if (!this.#all.has(item)) return
    this.#items.add(item)
    this.#isCovered = false
    this.#schedule()
  }

  close(error: Error): void {
    this.#closeError = error
    this.#closing.abort()
    for (const item of [...this.#all.keys()]) this.#fail(item, error)
  }

  #remove(item: PolledItem): boolean {
    this.#items.delete(item)
    return this.#all.delete(item)
  }

  #fail(item: PolledItem, error: Error): void {
    if (this.#remove(item)) item.fail(error)
  }

  #schedule(): void {
    if (this.#isScheduled || this.#closeError !== null) return
    this.#isScheduled = true
    this.#link.cluster.ports.clock.endOfTurn(() => {
      this.#isScheduled = false
      if (!this.#isCovered) void this.#poll()
    })
  }

  async #poll(): Promise<void> {
    const connection = this.#items.count === 0 ? undefined : this.#idleConnections.pop()
    if (connection === undefined) return
    const poll = this.#nextPoll()
    this.#isCovered = true
    this.#inFlight.add(poll)
    let needsPause: boolean
    try {
      const response = await this.#send(poll, connection)
      this.#failWatchesOfPreviousCluster()
      needsPause = this.#apply(poll, response)
    } catch (error) {
      needsPause = isTransient(error)
      if (!needsPause)
        for (const item of [...poll.watches.keys(), ...poll.claims, ...poll.session.kept])
          this.#fail(item, toError(error))
    }
    this.#inFlight.delete(poll)
    const { clock } = this.#link.cluster.ports
    if (needsPause && this.#closeError === null) await sleep(clock, RETRY_MS, this.#closing.signal)
    this.#idleConnections.push(connection)
    if (poll.sequence === this.#items.sequence) this.#isCovered = false
    this.#schedule()
  }

  /**
   * Fails the watches that began in a previous cluster. Revisions of different clusters are unrelated, so such a watch
   * would miss changes.
   */
  #failWatchesOfPreviousCluster(): void {
    const { generation } = this.#link.cluster
    if (generation === this.#generation) return
    this.#generation = generation
    for (const [item, began] of [...this.#all]) {
      if (began === generation || 'key' in item) continue
      const message = `Cannot watch ${show(item.prefix)}: the client has moved to another cluster; list the keys, and watch from the list's revision`
      this.#fail(item, new CoordinationError('REVISION_COMPACTED', message))
    }
    this.#items.restart()
  }

  #nextPoll(): Poll {
    const { named, session } = this.#items
    const watches = new Map<PolledWatch, number>()
    const claims: PolledClaim[] = []
    for (const item of named.keys()) {
      if ('key' in item) claims.push(item)
      else watches.set(item, item.revision)
    }
    return { sequence: ++this.#items.sequence, watches, claims, session, afterRevision: session.revision }
  }

  #send({ sequence, watches, claims, session, afterRevision }: Poll, connection: number): Promise<Response> {
    return this.#link.call(
      'WatchKeys',
      {
        pollId: this.#pollId,
        sequence,
        maxWaitMs: WAIT_MS,
        watches: Array.from(watches, ([{ prefix }, revision]) => ({ prefix, afterRevision: revision })),
        claims: claims.map(({ key }) => key),
        session: { baseSequence: session.baseSequence, afterRevision, removed: [...session.removed.keys()] },
      },
      {
        attempted: 'Cannot watch keys',
        purpose: `fetches watches-${connection}`,
        expectedMs: WAIT_MS,
        timeoutMs: WAIT_MS + this.#link.cluster.config.requestTimeoutMs,
      },
    )
  }

  /**
   * Applies the response to a WatchKeys poll.
   * @returns Whether a watch's error was deferred, because the response to an earlier poll may still advance its revision.
   */
  #apply(poll: Poll, response: Response): boolean {
    const { sequence, session, afterRevision } = poll
    const items = this.#items
    const { served, isPutOff } = this.#checkNamed(poll, response)
    const isInHistory = afterRevision >= response.oldestRevision && afterRevision <= response.newestRevision
    // Apply the response to the watches that the coordinator's session remembers only if no later poll has been confirmed. A
    // later poll may have added watches to the session that this poll lacked.
    const servesKept = response.hasSession && isInHistory && sequence > session.baseSequence
    if (servesKept && session !== items.session)
      for (const item of session.kept) if (!('key' in item) && !items.session.kept.has(item)) served.add(item)
    this.#deliver(response, served, servesKept && session === items.session)
    for (const index of response.heldClaims) this.#settle(poll.claims[index], true)
    for (const index of response.lostClaims) this.#settle(poll.claims[index], false)
    for (const { key, isHeld } of response.settledClaims) this.#settle(items.claims.get(key), isHeld)
    if (session !== items.session) return isPutOff
    if (response.hasSession && (isInHistory || afterRevision === ANY_REVISION))
      items.confirm(sequence, [...served, ...poll.claims], response.revision)
    else if (sequence === items.sequence) items.restart()
    return isPutOff
  }

  /**
   * Checks the response for each watch that the poll listed. A watch that the response cannot serve fails, with two exceptions:
   * - It is skipped if it has advanced since the poll, or is no longer listed in polls.
   * - Its failure is put off if its revision is too old, but the response to an earlier poll may still advance it.
   *
   * @returns The watches that the response serves, and whether a failure was put off.
   */
  #checkNamed(poll: Poll, response: Response): { served: Set<PolledWatch>; isPutOff: boolean } {
    const denied = new Set(response.deniedWatches)
    const served = new Set<PolledWatch>()
    let isPutOff = false
    for (const [index, [watch, afterRevision]] of [...poll.watches].entries()) {
      const error = findWatchError(response, watch.prefix, afterRevision, denied.has(index))
      if (error === null) served.add(watch)
      else if (afterRevision !== watch.revision || !this.#items.named.has(watch)) continue
      else if (afterRevision < response.oldestRevision && this.#isInEarlierPoll(watch, poll)) isPutOff = true
      else this.#fail(watch, error)
    }
    return { served, isPutOff }
  }

  #deliver({ events, revision }: Response, served: ReadonlySet<PolledWatch>, servesKept: boolean): void {
    const items = this.#items
    const { session } = items
    const matched = new Map<PolledWatch, WireEvent[]>()
    for (const event of events) {
      for (const watch of items.watches.matching(event.key)) {
        const isKept = session.kept.has(watch)
        if (!served.has(watch) && !(isKept && servesKept)) continue
        if (event.revision <= watch.revision || (isKept && event.revision <= session.revision)) continue
        const own = matched.get(watch)
        if (own === undefined) matched.set(watch, [event])
        else own.push(event)
      }
    }
    if (servesKept) session.revision = Math.max(session.revision, revision)
    for (const watch of served) if (items.has(watch)) watch.revision = Math.max(watch.revision, revision)
    for (const [watch, own] of matched) {
      watch.deliver(own)
      if (watch.isFull) items.delete(watch)
    }
  }

  #settle(claim: PolledClaim | undefined, isHeld: boolean): void {
    if (claim !== undefined && this.#remove(claim)) claim.settle(isHeld)
  }

  #isInEarlierPoll(watch: PolledWatch, { sequence }: Poll): boolean {
    return [...this.#inFlight].some(
      (earlier) =>
        earlier.sequence < sequence && (earlier.watches.has(watch) || earlier.session.kept.has(watch)),
    )
  }
}

export function findWatchError(
  { oldestRevision, newestRevision }: Response,
  prefix: string,
  afterRevision: number,
  isDenied: boolean,
): Error | null {
  if (!isDenied && afterRevision >= oldestRevision && afterRevision <= newestRevision) return null
  const attempted = `Cannot watch ${show(prefix)} after revision ${afterRevision}`
  if (isDenied)
    return brokerError(attempted, errorCode('TOPIC_AUTHORIZATION_FAILED'), 'access to the prefix is denied')
  if (afterRevision > newestRevision)
    return badArgument(`${attempted}: the store is at revision ${newestRevision}`)
  const message = `${attempted}: the history starts after revision ${oldestRevision}; list the keys, and watch from the list's revision`
  return new CoordinationError('REVISION_COMPACTED', message)
}
