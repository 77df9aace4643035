/**
 * The coordinator of the key store in one leader epoch: one method for each request. They reject with `CoordinatorFailure`.
 *
 * The in-memory state includes uncommitted writes, so every response waits for its own write or for the read barrier.
 *
 * Invariants (docs/development/faults.md K1 to K4):
 * - A lease lasts at least its TTL from the arrival of its last confirmed renewal. Deadlines are on the monotonic clock and are
 *   not stored: a new coordinator restarts every lease with its full TTL. Expiry is a write, so a deposed coordinator ends no lease.
 * - A lease past its deadline is not renewed, gets no key, and is granted no lock, even before its expiry is written.
 * - The same holds for a lease from before a recovery, which may have ended in the writes that were lost. Its keys stay until it
 *   expires or is revoked, because its holder may still be running.
 */
import type { RequestOf, ResponseInputOf, ResponseOf } from '../../../protocol/apis.ts'
import {
  CHANGE_BYTES_MAX,
  lockNameOf,
  NO_LEASE,
  RAISED_REVISION_MAX,
  REQUEST_ITEMS_MAX,
} from '../../../protocol/key-limits.ts'
import { REVISION_MARGIN } from '../../../base/revision-margin.ts'
import { DeadlineQueue } from '../../../coordinator/deadline-queue.ts'
import { CoordinatorFailure, errorOf, type ShardContext } from '../../../coordinator/shard-context.ts'
import { checkChange } from './change-checks.ts'
import { decideChange, type Writer } from './decide-change.ts'
import { KeyExpiry } from './key-expiry.ts'
import { KeyHistory } from './key-history.ts'
import type { Entry, KeyRecord, Recovery } from './key-record.ts'
import { entryBytes, KeyStore, type LiveLease } from './key-store.ts'
import { KeyWatches, type ClaimState, type Visibility } from './key-watches.ts'
import type { PollConnection } from './waiting-polls.ts'

/** The pause before the next attempt to write an expiry that the log refused. */
const EXPIRY_RETRY_MS = 250
/** The most leases in one response, which keeps it within about a megabyte. */
const LEASE_PAGE_MAX = 2000

export interface KeyConfig {
  readonly keysBytesMax: number
  readonly keysHistoryBytesMax: number
}

export type KeyContext = Pick<ShardContext<KeyRecord, KeyConfig>, 'clock' | 'config' | 'write' | 'read'> & {
  /** Counts recoveries, in which the cluster continued from an earlier state. It rises by at least one with each. */
  readonly recoveryCount: () => number
}

export class KeyShard {
  readonly store = new KeyStore()
  readonly #context: KeyContext
  readonly #history: KeyHistory
  readonly #watches: KeyWatches
  readonly #keyExpiry: KeyExpiry
  /** The deadline of each lease, in monotonic ms. */
  readonly #deadlines = new Map<number, number>()
  readonly #expiries: DeadlineQueue
  #isActive = false

  constructor(context: KeyContext) {
    this.#context = context
    this.#history = new KeyHistory(context.config.keysHistoryBytesMax)
    this.#watches = new KeyWatches(context.clock, {
      history: this.#history,
      revision: () => this.store.revision,
      claimState: (key) => this.#claimState(key),
    })
    this.#keyExpiry = new KeyExpiry(context.clock, {
      expire: (key) => void errorOf(this.#commit([{ kind: 'entry', key, entry: null }])),
      checkpoint: () => void errorOf(this.#commit([])),
    })
    this.#expiries = new DeadlineQueue(context.clock, (id) => void this.#expire(Number(id)))
  }

  get watchCount(): number {
    return this.#watches.watchCount
  }

  replay(record: KeyRecord): void {
    this.store.replay(record)
    this.#history.replay(record)
    if (!this.#isActive) return
    if (record.kind === 'revision') this.#keyExpiry.recorded()
    else if (record.kind === 'entry') this.#keyExpiry.changed(record.key, record.entry)
    else if (record.lease !== null) this.#restart(record.id, record.lease.ttlMs)
    else {
      this.#deadlines.delete(record.id)
      this.#expiries.drop(String(record.id))
    }
  }

  loaded(): void {
    this.#isActive = true
    this.#history.loaded()
    for (const [id, { ttlMs }] of this.store.leases) this.#restart(id, ttlMs)
    this.#keyExpiry.start(this.store.timeMs, this.store.entries('', ''))
  }

  close(): void {
    this.#isActive = false
    this.#expiries.clear()
    this.#keyExpiry.close()
    this.#watches.wakeAll()
  }

  /**
   * After a cluster recovery, which may have lost acknowledged writes, raises the revision past all revisions that those writes
   * can have used. That also clears the change history for watches. Call it before each request. Responses wait for this write as
   * for any other.
   *
   * @returns False while the log refuses the write; the shard must then serve nothing.
   */
  followRecoveries(): boolean {
    const { store } = this
    const count = this.#context.recoveryCount()
    if (count === store.recovery.count) return true
    const revision = store.revision + REVISION_MARGIN * Math.max(1, count - store.recovery.count)
    void errorOf(this.#commit([], revision, { count, revision }))
    if (count !== store.recovery.count) return false
    this.#watches.wakeAll()
    return true
  }

  async get(key: string): Promise<ResponseInputOf<'GetKey'>> {
    const entry = this.store.find(key)
    await this.#context.read()
    return { entry }
  }

  async list(request: RequestOf<'ListKeys'>, isVisible: Visibility): Promise<ResponseInputOf<'ListKeys'>> {
    const { prefix, afterKey, limit, isLeasedOnly } = request
    const { revision } = this.store
    const entries: Entry[] = []
    let bytes = 0
    let hasMore = false
    for (const entry of limit > 0 ? this.store.entries(prefix, afterKey) : []) {
      if ((isLeasedOnly && entry.leaseId === NO_LEASE) || !isVisible(entry.key)) continue
      hasMore = entries.length === limit || bytes >= CHANGE_BYTES_MAX
      if (hasMore) break
      entries.push(entry)
      bytes += entryBytes(entry)
    }
    await this.#context.read()
    return { revision, entries, hasMore }
  }

  /** Handles ChangeKeys. The change is applied to the state synchronously, and the response waits for its commit. */
  async change(request: RequestOf<'ChangeKeys'>, writer: Writer): Promise<ResponseInputOf<'ChangeKeys'>> {
    checkChange(request)
    const { store } = this
    const bytesMax = this.#context.config.keysBytesMax
    const decision = decideChange(store, request, {
      writer,
      bytesMax,
      findLease: this.#findLease,
      holdsLock: this.#holdsLock,
      nowMs: this.#keyExpiry.nowMs(),
    })
    if (decision.kind !== 'accepted') {
      const { revision } = store
      await this.#context.read()
      if (decision.kind === 'refused') throw decision.failure
      const { index: conflictIndex, entry: conflict } = decision
      return { revision, deletedCount: 0, isHolder: false, conflictIndex, conflict }
    }
    const { records, deletedCount } = decision
    const committed = records.length > 0 ? this.#commit(records) : this.#context.read()
    const { revision } = store
    const [first] = request.changes
    const isHolder = first?.isClaim === true && this.#claimState(first.key) === 'held'
    await committed
    return { revision, deletedCount, isHolder, conflictIndex: -1, conflict: null }
  }

  async watch(
    request: RequestOf<'WatchKeys'>,
    isVisible: Visibility,
    connection: PollConnection,
  ): Promise<ResponseInputOf<'WatchKeys'>> {
    checkItemCount('watch', request.watches.length + request.claims.length)
    checkItemCount('stop watching', request.session.removed.length)
    const response = await this.#watches.serve(request, isVisible, connection)
    await this.#context.read()
    return response
  }

  async renew(leaseIds: readonly number[], user: string): Promise<ResponseInputOf<'RenewLeases'>> {
    checkItemCount('renew', leaseIds.length)
    const endedIds: number[] = []
    for (const id of leaseIds) {
      const lease = this.#findLease(id)
      if (lease?.user === user) this.#restart(id, lease.ttlMs)
      else if (Number.isSafeInteger(id)) endedIds.push(id)
    }
    await this.#context.read()
    return { endedIds }
  }

  async revoke(leaseId: number): Promise<ResponseInputOf<'RevokeLease'>> {
    const wasLive = this.store.leases.has(leaseId)
    await (wasLive ? this.#endLease(leaseId) : this.#context.read())
    return { wasLive }
  }

  /** @param user - Null lists the leases of all users. */
  async listLeases(afterId: number, user: string | null): Promise<ResponseInputOf<'ListLeases'>> {
    const leases = []
    let hasMore = false
    for (const [id, lease] of this.store.leases) {
      if (id <= afterId || (user !== null && lease.user !== user)) continue
      hasMore = leases.length === LEASE_PAGE_MAX
      if (hasMore) break
      leases.push({ ...lease, id, remainingMs: this.#remainingMs(id), keyCount: lease.keys.size })
    }
    await this.#context.read()
    return { leases, hasMore }
  }

  /** Raises the revision to `wanted`, and never lowers it. Skipping revisions clears the history, so every watch must list the keys again. */
  async raiseRevision(wanted: number): Promise<ResponseInputOf<'RaiseRevision'>> {
    if (wanted < 0 || wanted > RAISED_REVISION_MAX) {
      const message = `Cannot raise the revision to ${wanted}: expected 0 to ${RAISED_REVISION_MAX}`
      throw new CoordinatorFailure('INVALID_REQUEST', message)
    }
    const revision = Math.max(wanted, this.store.revision)
    if (revision > this.store.revision) this.#watches.wakeAll()
    await (revision > this.store.revision ? this.#commit([], revision) : this.#context.read())
    return { revision }
  }

  async describeLock(name: string): Promise<Omit<ResponseOf<'DescribeLock'>, 'errorCode'>> {
    const { revision, recovery } = this.store
    const holder = this.store.findHolder(name)
    const isHeld = holder !== null && holder.leaseId > recovery.revision
    const token = holder === null ? revision + 1 : Math.max(holder.createRevision, recovery.revision)
    const remainingMs = isHeld ? this.#remainingMs(holder.leaseId) : 0
    await this.#context.read()
    return { isHeld, token, remainingMs }
  }

  readonly #holdsLock = (token: number): boolean => {
    const claim = this.store.findClaim(token)
    return claim !== null && this.#claimState(claim.key) === 'held'
  }

  #claimState(key: string): ClaimState {
    const claim = this.store.find(key)
    if (claim?.isClaim !== true || this.#findLease(claim.leaseId) === null) return 'lost'
    return this.store.findHolder(lockNameOf(key)) === claim ? 'held' : 'waiting'
  }

  readonly #findLease = (id: number): LiveLease | null => {
    const isLive = (this.#deadlines.get(id) ?? -Infinity) > this.#context.clock.monotonicMs()
    return isLive && id > this.store.recovery.revision ? this.store.leases.get(id)! : null
  }

  #remainingMs(id: number): number {
    return Math.max(0, Math.floor(this.#deadlines.get(id)! - this.#context.clock.monotonicMs()))
  }

  #restart(id: number, ttlMs: number): void {
    this.#deadlines.set(id, this.#context.clock.monotonicMs() + ttlMs)
    this.#expiries.set(String(id), ttlMs)
  }

  async #expire(id: number): Promise<void> {
    await errorOf(this.#endLease(id))
    if (this.#isActive && this.store.leases.has(id)) this.#expiries.set(String(id), EXPIRY_RETRY_MS)
  }

  #endLease(id: number): Promise<void> {
    const keys = [...this.store.leases.get(id)!.keys]
    const locks = keys.filter((key) => this.store.find(key)!.isClaim).map(lockNameOf)
    const deletions = keys.map((key): KeyRecord => ({ kind: 'entry', key, entry: null }))
    const committed = this.#commit([...deletions, { kind: 'lease', id, lease: null }])
    for (const name of locks) {
      const holder = this.store.findHolder(name)
      if (holder !== null) this.#watches.wake(holder.key)
    }
    return committed
  }

  /**
   * Writes one revision. The waiting WatchKeys polls are woken in the same event-loop turn. They must not reveal uncommitted
   * state, and the commit of this batch is all that they need to wait for.
   */
  async #commit(
    records: readonly KeyRecord[],
    revision = this.store.revision + 1,
    recovery: Recovery = this.store.recovery,
  ): Promise<void> {
    const needsTime = this.#keyExpiry.isInUse || records.some(hasTtl)
    const timeMs = needsTime ? this.#keyExpiry.nowMs() : 0
    const header: KeyRecord = { kind: 'revision', revision, recordCount: records.length, recovery, timeMs }
    const written = this.#context.write([header, ...records])
    const isTaken = this.store.revision === revision
    if (isTaken) for (const record of records) if (record.kind === 'entry') this.#watches.wake(record.key)
    try {
      await written
    } catch (error) {
      if (!isTaken || !(error instanceof CoordinatorFailure)) throw error
      throw new CoordinatorFailure('REQUEST_TIMED_OUT', error.message, { cause: error })
    }
  }
}

function hasTtl(record: KeyRecord): boolean {
  return record.kind === 'entry' && record.entry !== null && record.entry.ttlMs > 0
}

function checkItemCount(verb: string, count: number): void {
  if (count <= REQUEST_ITEMS_MAX) return
  const message = `Cannot ${verb} ${count} items: the limit is ${REQUEST_ITEMS_MAX} per request`
  throw new CoordinatorFailure('INVALID_REQUEST', message)
}
