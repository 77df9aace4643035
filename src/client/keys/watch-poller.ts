/**
 * One long poll for all watches and lock waiters of a client.
 *
 * When one is added, the next poll leaves on another connection, and the broker ends the earlier one. Any response may be
 * applied, also a late one: each watch takes only the events after its own revision.
 *
 * Invariant (docs/development/faults.md K4): a watch's `revision` advances only together with all its events up to it.
 */
import { PrefixIndex } from '../../base/prefix-index.ts'
import type { Cancel } from '../../env/index.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { errorCode } from '../../protocol/errors.ts'
import { REQUEST_ITEMS_MAX } from '../../protocol/key-limits.ts'
import { show } from '../check-options.ts'
import { brokerError, toError } from '../client-error.ts'
import { CoordinationError } from './coordination-error.ts'
import { badArgument } from './key-checks.ts'
import { isTransient } from './key-link.ts'
import type { KeyLink } from './key-link.ts'

/** A coordinator that hangs is noticed after this long. */
const WAIT_MS = 5000
/** Polls in flight: the current one, and earlier ones that the broker is about to end. */
const CONNECTIONS_MAX = 3
const RETRY_MS = 250

type Response = ResponseOf<'WatchKeys'>
export type WireEvent = Response['events'][number]

export interface PolledWatch {
  readonly prefix: string
  /** It has every event up to this revision. */
  revision: number
  /** Its reader has fallen behind. It is left out of polls until `refresh`. */
  readonly isFull: boolean
  /** Whole revisions, in order. */
  deliver(events: readonly WireEvent[]): void
  fail(error: Error): void
}

export interface PolledClaim {
  readonly key: string
  settle(isHeld: boolean): void
  fail(error: Error): void
}

export class WatchPoller {
  readonly #link: KeyLink
  readonly #pollId: string
  readonly #watches = new Set<PolledWatch>()
  readonly #claims = new Set<PolledClaim>()
  readonly #idleConnections = Array.from({ length: CONNECTIONS_MAX }, (_, index) => index)
  /** The watches of each poll in flight, by its sequence number. */
  readonly #inFlight = new Map<number, readonly PolledWatch[]>()
  #sequence = 0
  /** The newest poll is in flight and covers everything that waits. */
  #isCovered = false
  #isScheduled = false
  #cancelRetry: Cancel = () => undefined
  #closeError: Error | null = null

  constructor(link: KeyLink) {
    this.#link = link
    this.#pollId = link.cluster.ports.random.uuid()
  }

  /** @returns A function that removes it. */
  add(item: PolledWatch | PolledClaim): () => void {
    if (this.#closeError !== null) throw this.#closeError
    if (this.#watches.size + this.#claims.size >= REQUEST_ITEMS_MAX)
      throw badArgument(`Cannot wait for more than ${REQUEST_ITEMS_MAX} watches and locks in one client`)
    if ('key' in item) this.#claims.add(item)
    else this.#watches.add(item)
    this.refresh()
    return () => this.#remove(item)
  }

  /** The poll in flight lacks something. */
  refresh(): void {
    this.#isCovered = false
    this.#schedule()
  }

  close(error: Error): void {
    this.#closeError = error
    this.#cancelRetry()
    for (const item of [...this.#watches, ...this.#claims]) this.#fail(item, error)
  }

  #remove(item: PolledWatch | PolledClaim): void {
    if ('key' in item) this.#claims.delete(item)
    else this.#watches.delete(item)
  }

  #fail(item: PolledWatch | PolledClaim, error: Error): void {
    this.#remove(item)
    item.fail(error)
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
    const watches = [...this.#watches].filter(({ isFull }) => !isFull)
    const claims = [...this.#claims]
    if (watches.length + claims.length === 0) return
    const connection = this.#idleConnections.pop()
    if (connection === undefined) return
    const sequence = ++this.#sequence
    const { config, ports } = this.#link.cluster
    const asked = watches.map(({ prefix, revision }) => ({ prefix, afterRevision: revision }))
    this.#isCovered = true
    this.#inFlight.set(sequence, watches)
    let needsPause = false
    try {
      const response = await this.#link.call(
        'WatchKeys',
        {
          pollId: this.#pollId,
          sequence,
          maxWaitMs: WAIT_MS,
          watches: asked,
          claims: claims.map(({ key }) => key),
        },
        {
          attempted: 'Cannot watch keys',
          purpose: `fetches watches-${connection}`,
          expectedMs: WAIT_MS,
          timeoutMs: WAIT_MS + config.requestTimeoutMs,
        },
      )
      needsPause = this.#applyToWatches(response, watches, asked, sequence)
      for (const index of response.heldClaims) this.#settle(claims[index], true)
      for (const index of response.lostClaims) this.#settle(claims[index], false)
    } catch (error) {
      needsPause = isTransient(error)
      if (!needsPause) for (const item of [...watches, ...claims]) this.#fail(item, toError(error))
    }
    this.#inFlight.delete(sequence)
    if (needsPause && this.#closeError === null)
      await new Promise<void>((resolve) => (this.#cancelRetry = ports.clock.after(RETRY_MS, resolve)))
    this.#idleConnections.push(connection)
    if (sequence === this.#sequence) this.#isCovered = false
    this.#schedule()
  }

  #settle(claim: PolledClaim | undefined, isHeld: boolean): void {
    if (claim !== undefined && this.#claims.delete(claim)) claim.settle(isHeld)
  }

  /** @returns Whether a watch's error was put off, because the response to an earlier poll may still advance its revision. */
  #applyToWatches(
    response: Response,
    watches: readonly PolledWatch[],
    asked: readonly { readonly afterRevision: number }[],
    sequence: number,
  ): boolean {
    let isPutOff = false
    const denied = new Set(response.deniedWatches)
    const byPrefix = new PrefixIndex<PolledWatch>()
    const live: PolledWatch[] = []
    for (const [index, watch] of watches.entries()) {
      if (!this.#watches.has(watch)) continue
      const { afterRevision } = asked[index]!
      const error = findWatchError(response, watch.prefix, afterRevision, denied.has(index))
      if (error === null) {
        live.push(watch)
        if (response.events.length > 0) byPrefix.add(watch.prefix, watch)
      } else if (afterRevision !== watch.revision) continue
      else if (afterRevision < response.oldestRevision && this.#isInEarlierPoll(watch, sequence))
        isPutOff = true
      else this.#fail(watch, error)
    }
    const matched = new Map<PolledWatch, WireEvent[]>()
    for (const event of response.events) {
      for (const watch of byPrefix.matching(event.key)) {
        if (event.revision <= watch.revision) continue
        const events = matched.get(watch)
        if (events === undefined) matched.set(watch, [event])
        else events.push(event)
      }
    }
    for (const watch of live) watch.revision = Math.max(watch.revision, response.revision)
    for (const [watch, events] of matched) watch.deliver(events)
    return isPutOff
  }

  #isInEarlierPoll(watch: PolledWatch, sequence: number): boolean {
    return [...this.#inFlight].some(([earlier, watches]) => earlier < sequence && watches.includes(watch))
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
