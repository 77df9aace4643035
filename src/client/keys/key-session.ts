/** What the keys, locks, elections and services of one client share: its way to the store, its leases and its poll. */
import type { ResponseOf } from '../../protocol/apis.ts'
import { GRANTED_LEASE, NO_LEASE } from '../../protocol/key-limits.ts'
import { abortable, pause } from '../backoff.ts'
import { show } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { hasCode } from './coordination-error.ts'
import { isTransient, KeyLink } from './key-link.ts'
import type { KeyCallOptions } from './key-types.ts'
import { closedError, LeaseKeeper } from './lease-keeper.ts'
import type { KeptLease } from './lease-keeper.ts'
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
  /** It is a claim, and known to hold its lock. */
  readonly isHolder: boolean
}

export interface LeasedKeyRequest extends KeyCallOptions {
  readonly attempted: string
  readonly name: string
  readonly value: Uint8Array
  readonly ttlMs: number
  readonly isClaim: boolean
}

/** Starts the ID of a claim, so that its deletion can be recognized, too. */
const CLAIM_MARK = '#claim-'
const CLAIM_KEY = /\/#claim-[\w-]{22}$/
/** The broker also ends a page at a megabyte. */
const PAGE_LENGTH = 10_000
/** Attempts at a list that the history has outrun. */
const LIST_ATTEMPTS_MAX = 3
const RETRY_MS = 250

export class KeySession {
  readonly link: KeyLink
  readonly leases: LeaseKeeper
  readonly poller: WatchPoller
  /** Leased keys on their way, until they are kept or revoked. */
  readonly #creations = new Set<Promise<unknown>>()
  #isClosed = false

  constructor(cluster: Cluster) {
    this.link = new KeyLink(cluster)
    this.leases = new LeaseKeeper(this.link)
    this.poller = new WatchPoller(this.link)
  }

  get isClosed(): boolean {
    return this.#isClosed || this.link.cluster.isClosed
  }

  /**
   * Creates the key `name/id` under a lease of its own. If the caller aborts or the client closes meanwhile, the lease is
   * revoked, because an abandoned claim would hold its lock for a whole TTL.
   */
  async createLeased(request: LeasedKeyRequest): Promise<LeasedKey> {
    const { attempted, signal } = request
    if (this.isClosed) throw closedError()
    const creating = this.#createLeased(request)
    const result = abortable(creating, attempted, signal)
    const settled: Promise<unknown> = result
      .catch(async () => (await creating).lease.revoke())
      .catch(() => undefined)
      .finally(() => this.#creations.delete(settled))
    this.#creations.add(settled)
    return result
  }

  /** A retry recognizes the key by its random ID. */
  async #createLeased(request: LeasedKeyRequest): Promise<LeasedKey> {
    const { attempted, name, value, ttlMs, isClaim, signal, timeoutMs } = request
    const { clock, random } = this.link.cluster.ports
    const key = `${name}/${isClaim ? CLAIM_MARK : ''}${random.uuid()}`
    const sentAtMs = clock.monotonicMs()
    const { revision, isHolder, conflict } = await this.link.call(
      'ChangeKeys',
      {
        conditions: [{ key, revision: 0 }],
        changes: [{ key, value, leaseId: GRANTED_LEASE, isClaim }],
        grantedTtlMs: ttlMs,
      },
      { attempted, write: 'repeatable', signal, timeoutMs, finishesAttempt: true },
    )
    const lease = await this.leases.keep(conflict?.leaseId ?? revision, ttlMs, sentAtMs)
    if (this.#isClosed) {
      await lease.revoke()
      throw closedError()
    }
    return { key, createRevision: conflict?.createRevision ?? revision, lease, isHolder }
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
        const { revision, entries } = await this.list(`${name}/`, true, { signal })
        const state = new Map(entries.map((entry) => [entry.key, entry]))
        yield childrenOf(name, state.values())
        const stream = new RevisionStream(
          this.poller,
          `${name}/`,
          Promise.resolve(revision),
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
        const isUnreached = error instanceof ClientError && error.code === 'CLIENT_CANNOT_CONNECT'
        if (isUnreached || (!isTransient(error) && !hasCode(error, 'REVISION_COMPACTED'))) throw error
        await this.pause()
      }
    }
  }

  /** Between two attempts of a background task. Ends early when the client has closed. */
  async pause(): Promise<void> {
    const { ports, closeSignal } = this.link.cluster
    await pause(ports.clock, RETRY_MS, 'Cannot retry', closeSignal).catch(() => undefined)
  }

  /** Ends watches and waits, and revokes the leases within the client's close timeout. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.poller.close(closedError())
    let cancel = (): void => undefined
    const late = new Promise<void>((resolve) => (cancel = this.link.cluster.closeTimer.start(resolve)))
    await Promise.race([Promise.all([this.leases.close(), ...this.#creations]), late])
    cancel()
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
    // Each page is of its own revision. The changes since the first bring them all to one.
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

/** Claims are not among the application's keys: its lists and watches leave them out. */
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
