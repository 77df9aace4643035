/** The state that one client's keys, locks, elections and services share: the link to the key store, the leases, and the watch poll. */
import { onAbort } from '../../base/on-abort.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import { GRANTED_LEASE, NO_LEASE } from '../../protocol/key-limits.ts'
import { abortable, pause } from '../abortable-waits.ts'
import { show } from '../check-options.ts'
import { throwIfAborted, toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { TimeSlice } from '../time-slice.ts'
import { CoordinationError, hasCode } from './coordination-error.ts'
import { isOutage, isTransient, KeyLink, type KeyCall } from './key-link.ts'
import type { KeyCallOptions } from './key-types.ts'
import { closedError, LeaseKeeper, type KeptLease } from './lease-keeper.ts'
import { LockedWorks } from './locked-works.ts'
import { RevisionStream } from './revision-stream.ts'
import { findWatchError, WatchPoller } from './watch-poller.ts'

export type WireEntry = NonNullable<ResponseOf<'GetKey'>['entry']>

export interface WireList {
  readonly revision: number
  readonly entries: readonly WireEntry[]
}

export interface LeasedKey {
  readonly key: string
  readonly createRevision: number
  readonly lease: KeptLease
  /** Whether the key is a claim on a lock (a key that holds or queues for the lock), and is known to hold it. */
  readonly isHolder: boolean
}

export interface LeasedKeyRequest extends KeyCallOptions {
  readonly attempted: string
  readonly name: string
  readonly value: Uint8Array
  readonly ttlMs: number
  readonly isClaim: boolean
  /** If true, the request first waits until this client's earlier keys with the same name are deleted. */
  readonly followsReleases: boolean
}

/**
 * The prefix of the ID in a claim: a key with which a client holds or waits for a lock. With the prefix, a claim can be
 * recognized by its key alone, even in a deletion event.
 */
const CLAIM_MARK = '#claim-'
const CLAIM_KEY = /\/#claim-[\w-]{22}$/
/** The maximum entries in one page of a list. The broker also limits a page to a megabyte. */
const PAGE_LENGTH = 10_000
/** The maximum attempts at a list that fails with `REVISION_COMPACTED`, because the history was compacted while its pages were read. */
const LIST_ATTEMPTS_MAX = 3
const RETRY_MS = 250

export class KeySession {
  readonly link: KeyLink
  readonly leases: LeaseKeeper
  readonly poller: WatchPoller
  /** Makes the loops of all watches and observers yield to the event loop regularly. @internal */
  readonly slice: TimeSlice
  /**
   * The creations of leased keys that are in progress. Each ends when its lease is being renewed or has been abandoned.
   */
  readonly #creations = new Set<Promise<unknown>>()
  /** The work that runs under this client's locks. A closing client keeps each lock until its work has settled. @internal */
  readonly works = new LockedWorks()
  readonly #stopping = new AbortController()
  #stopped: Promise<void> | null = null

  constructor(cluster: Cluster) {
    this.link = new KeyLink(cluster)
    this.leases = new LeaseKeeper(this.link)
    this.poller = new WatchPoller(this.link)
    this.slice = new TimeSlice(cluster.ports.clock)
  }

  /** Aborts when the client starts to close. Keys can still be read and written, but nothing new can wait or hold a lock. @internal */
  get stopSignal(): AbortSignal {
    return this.#stopping.signal
  }

  get isClosed(): boolean {
    return this.stopSignal.aborted || this.link.cluster.isClosed
  }

  /**
   * Creates the key `name/id` under a lease of its own. If the caller aborts or the client closes meanwhile, the lease is
   * revoked, because an abandoned lock key would hold its lock for a whole TTL.
   */
  async createLeased(request: LeasedKeyRequest): Promise<LeasedKey> {
    const { attempted, signal } = request
    if (this.isClosed) throw closedError()
    throwIfAborted(signal, attempted)
    const ending = new AbortController()
    const listeners = [signal, this.stopSignal].map((one) => onAbort(one, () => ending.abort(one!.reason)))
    const creating = this.#createLeased({ ...request, signal: ending.signal })
    const result = abortable(creating, attempted, ending.signal)
    const settled: Promise<unknown> = result
      .catch(async () => (await creating).lease.release())
      .catch(() => undefined) // The error is already reported to the caller.
      .finally(() => this.#creations.delete(settled))
    this.#creations.add(settled)
    try {
      return await result
    } catch (error) {
      throw this.stopSignal.aborted ? closedError() : error
    } finally {
      for (const forget of listeners) forget()
    }
  }

  /** Creates the key with a random ID, by which a retry recognizes a key that an earlier attempt created. */
  async #createLeased(request: LeasedKeyRequest): Promise<LeasedKey> {
    const { attempted, name, value, ttlMs, isClaim, signal, timeoutMs } = request
    const { clock, random } = this.link.cluster.ports
    const { revocations } = this.leases
    const key = `${name}/${isClaim ? CLAIM_MARK : ''}${random.uuid()}`
    const sentAtMs = clock.monotonicMs()
    const after = request.followsReleases ? revocations.findPending(name) : undefined
    const claim = { mayExist: false }
    const onDoubt = (): void => void (claim.mayExist = true)
    try {
      const { revision, isHolder, conflict } = await this.link.call(
        'ChangeKeys',
        {
          conditions: [{ key, revision: 0 }],
          changes: [{ key, value, leaseId: GRANTED_LEASE, isClaim }],
          grantedTtlMs: ttlMs,
        },
        { attempted, write: 'repeatable', signal, timeoutMs, finishesAttempt: true, after, onDoubt },
      )
      const isHeld = isClaim && conflict !== null ? await this.#isHeld(key, { attempted, signal }) : isHolder
      const lease = await this.leases.keep(conflict?.leaseId ?? revision, ttlMs, sentAtMs, name)
      return { key, createRevision: conflict?.createRevision ?? revision, lease, isHolder: isHeld }
    } catch (error) {
      if (claim.mayExist) revocations.revokeKey(key, ttlMs, name)
      throw error
    }
  }

  /**
   * Checks whether this client's key for a lock (its claim) now holds the lock. The response to a retried request shows only that
   * the key exists.
   */
  async #isHeld(key: string, call: KeyCall): Promise<boolean> {
    const pollId = this.link.cluster.ports.random.uuid()
    const request = { pollId, sequence: 0, maxWaitMs: 0, watches: [], claims: [key] }
    try {
      return (await this.link.call('WatchKeys', request, call)).heldClaims.length > 0
    } catch (cause) {
      if (!isTransient(cause)) return false // The later wait for the lock reports this error.
      throw new CoordinationError('OUTCOME_UNKNOWN', toError(cause).message, { cause })
    }
  }

  /**
   * Reads the current revision for a watch that starts now. It retries during outages, and this client's later writes wait for
   * it. @internal
   */
  findStart(prefix: string, signal: AbortSignal): Promise<number> {
    const call = { attempted: `Cannot watch ${show(prefix)}`, signal }
    const find = async (): Promise<number> => {
      for (;;) {
        if (this.isClosed) throw closedError()
        try {
          return (await this.link.call('ListKeys', { prefix, limit: 0 }, call)).revision
        } catch (error) {
          if (!isOutage(error)) throw error
          await this.pause()
        }
      }
    }
    const start = this.#untilStopped(find())
    this.link.precedeWrites(start)
    return start
  }

  /** The entries with a prefix as of one revision, however many pages they take. */
  async list(prefix: string, isLeasedOnly: boolean, options: KeyCallOptions): Promise<WireList> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.#list(prefix, isLeasedOnly, options)
      } catch (error) {
        if (!hasCode(error, 'REVISION_COMPACTED') || attempt === LIST_ATTEMPTS_MAX) throw error
      }
    }
  }

  /** The leased keys `name/id`, oldest first. */
  async children(name: string, options: KeyCallOptions): Promise<WireEntry[]> {
    return childrenOf(name, (await this.list(`${name}/`, true, options)).entries)
  }

  /**
   * Yields `children` now and after changes, until the signal aborts or the client closes. It outlasts outages, and may skip
   * states.
   */
  async *observeChildren(name: string, signal: AbortSignal | undefined): AsyncGenerator<WireEntry[], void> {
    const isOver = (): boolean => this.isClosed || signal?.aborted === true
    while (!isOver()) {
      try {
        const { revision, entries } = await this.#untilStopped(this.list(`${name}/`, true, { signal }))
        const state = new Map(entries.map((entry) => [entry.key, entry]))
        yield childrenOf(name, state.values())
        const stream = new RevisionStream(
          this,
          `${name}/`,
          () => Promise.resolve(revision),
          signal,
          (all) => all,
        )
        for await (const events of stream) {
          for (const { key, entry } of events) store(state, key, entry, true)
          if (!stream.hasNext) yield childrenOf(name, state.values())
        }
        return
      } catch (error) {
        if (isOver()) return
        if (!isOutage(error) && !hasCode(error, 'REVISION_COMPACTED')) throw error
        await this.pause()
      }
    }
  }

  /** Waits between two attempts of a background task. Ends early when the client has closed. */
  async pause(): Promise<void> {
    const { ports, closeSignal } = this.link.cluster
    await pause(ports.clock, RETRY_MS, 'Cannot retry', closeSignal).catch(() => undefined)
  }

  /** Ends watches and waits, aborts the work under locks, and waits for that within the client's close timeout. @internal */
  stop(): Promise<void> {
    this.#stopping.abort(closedError())
    this.poller.close(closedError())
    this.#stopped ??= this.link.cluster.closeTimer.waitFor(this.works.whenSettled())
    return this.#stopped
  }

  /** Stops, and revokes the leases within the close timeout. A lock whose work still runs is left to expire. */
  async close(): Promise<void> {
    const { closeTimer, ports } = this.link.cluster
    await this.stop()
    if (this.works.count > 0)
      ports.logger.warn('Cannot release a lock: its work outlasts closeTimeoutMs; the lock will expire', {
        event: 'client.lock_not_released',
        lockCount: this.works.count,
      })
    this.leases.close(this.works.leases)
    const { revocations } = this.leases
    await closeTimer.waitFor(Promise.all(this.#creations).then(() => revocations.close()))
  }

  #untilStopped<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      promise.then(resolve, reject).finally(onAbort(this.stopSignal, () => reject(closedError())))
    })
  }

  async #list(prefix: string, isLeasedOnly: boolean, options: KeyCallOptions): Promise<WireList> {
    const call = {
      signal: options.signal,
      timeoutMs: options.timeoutMs,
      attempted: `Cannot list ${show(prefix)}`,
    }
    const request = { prefix, limit: PAGE_LENGTH, isLeasedOnly }
    let page = await this.link.call('ListKeys', request, call)
    if (!page.hasMore) return page
    let { revision } = page
    const state = new Map(page.entries.map((entry) => [entry.key, entry]))
    while (page.hasMore) {
      page = await this.link.call('ListKeys', { ...request, afterKey: page.entries.at(-1)!.key }, call)
      for (const entry of page.entries) state.set(entry.key, entry)
    }
    // Each page was read at a different revision. Apply the changes since the first page, so that all entries reflect one revision.
    while (revision < page.revision) {
      const watches = [{ prefix, afterRevision: revision }]
      const pollId = this.link.cluster.ports.random.uuid()
      const poll = await this.link.call(
        'WatchKeys',
        { pollId, sequence: 0, maxWaitMs: 0, watches, claims: [] },
        call,
      )
      const error = findWatchError(poll, prefix, revision, poll.deniedWatches.length > 0)
      if (error !== null) throw error
      for (const { key, entry } of poll.events) store(state, key, entry, isLeasedOnly)
      revision = poll.revision
    }
    return { revision, entries: [...state.values()].sort((a, b) => (a.key < b.key ? -1 : 1)) }
  }
}

/**
 * Whether a key belongs to the application. The keys that implement locks (claims) do not, and are omitted from the application's
 * lists and watches.
 */
export function isApplicationKey({ key }: { readonly key: string }): boolean {
  return !CLAIM_KEY.test(key)
}

function store(
  state: Map<string, WireEntry>,
  key: string,
  entry: WireEntry | null,
  isLeasedOnly: boolean,
): void {
  if (entry === null || (isLeasedOnly && entry.leaseId === NO_LEASE)) state.delete(key)
  else state.set(key, entry)
}

function childrenOf(name: string, entries: Iterable<WireEntry>): WireEntry[] {
  return [...entries]
    .filter(({ key }) => key.lastIndexOf('/') === name.length)
    .sort((a, b) => a.createRevision - b.createRevision)
}
