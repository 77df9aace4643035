/** The public interface to keys, leases and watches. It checks arguments and converts values; `KeySession` does the rest. */
import { pushAll } from '../../base/arrays.ts'
import type { RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import {
  KEY_TTL_MS_MAX,
  KEY_TTL_MS_MIN,
  lockNameOf,
  NO_LEASE,
  NO_TOKEN,
  RAISED_REVISION_MAX,
} from '../../protocol/key-limits.ts'
import { checkOptions, show } from '../check-options.ts'
import { wholeNumber } from '../client-options.ts'
import type { ConsumedBytes } from '../consumed-bytes.ts'
import { CoordinationError } from './coordination-error.ts'
import { badArgument, checkKey, checkPrefix, checkRevision, checkTtl } from './key-checks.ts'
import type { KeyCall } from './key-link.ts'
import { isApplicationKey, type KeySession, type WireEntry } from './key-session.ts'
import type {
  CompareAndSetResult,
  KeyCallOptions,
  KeyChange,
  KeyCondition,
  KeyEntry,
  KeyList,
  KeysOptions,
  KeyWatch,
  KeyWriteOptions,
  Lease,
  LeaseDescription,
  LeaseOptions,
  LockClaim,
  LockDescription,
  PutOptions,
  WatchOptions,
} from './key-types.ts'
import { KeyValues, withSchemas } from './key-values.ts'
import { KeptLease } from './lease-keeper.ts'
import { claimOf } from './lock.ts'
import { RevisionStream } from './revision-stream.ts'
import { withSchemaIdCheck } from './schema-id-check.ts'

type ChangeRequest = RequestInputOf<'ChangeKeys'>

const CALL_OPTIONS = { signal: true, timeoutMs: true } as const
const WRITE_OPTIONS = { ...CALL_OPTIONS, token: true } as const
const PUT_OPTIONS = { ...WRITE_OPTIONS, lease: true, ttlMs: true } as const
/** The version of ChangeKeys with tokens and TTLs. */
const TOKEN_VERSION = 1

/**
 * The cluster's key store, from `client.keys()`. Every operation is linearizable. `V` is the type of values that are read, and
 * `In` of those that are written.
 *
 * A write rejects with the `CoordinationError` `OUTCOME_UNKNOWN` if it may have been applied. After any other error it was not.
 */
export class Keys<V = ConsumedBytes, In = Uint8Array | string> {
  readonly #session: KeySession
  readonly #values: KeyValues<V, In>

  /** @hidden */
  constructor(session: KeySession, options?: KeysOptions<V & In>) {
    this.#session = session
    this.#values = new KeyValues(session.link.cluster.ports.logger, options)
    this.#values.guardSchemaId(session.link.cluster)
  }

  /** The key's entry, or null if it does not exist. */
  async get(key: string, options: KeyCallOptions = {}): Promise<KeyEntry<V> | null> {
    const call = callOf(`Cannot get ${show(checkKey(key))}`, options)
    const { entry } = await this.#session.link.call('GetKey', { key }, call)
    return entry && this.#entryOf(entry, call)
  }

  /** All keys that start with `prefix`, as of one revision. */
  async list(prefix = '', options: KeyCallOptions = {}): Promise<KeyList<V>> {
    checkOptions('the options of a list', options, CALL_OPTIONS)
    const { revision, entries } = await this.#session.list(checkPrefix(prefix), false, options)
    const stored = entries.filter(isApplicationKey)
    const found: (KeyEntry<V> | null)[] = []
    await withSchemas(this.#session.link.cluster, callOf('Cannot list keys', options), () => {
      while (found.length < stored.length) found.push(this.#values.findEntry(stored[found.length]!))
    })
    return { revision, entries: found.filter((entry) => entry !== null) }
  }

  /** Creates or replaces a key. @returns The revision of the change. */
  async put(key: string, value: In, options: PutOptions = {}): Promise<number> {
    const call = callOf(`Cannot put ${show(key)}`, options, PUT_OPTIONS)
    const changes = [this.#changeOf({ key, value, lease: options.lease, ttlMs: options.ttlMs })]
    return (await this.#change({ changes }, call, options, [options.lease])).revision
  }

  /** Deletes a key. @returns Whether it existed. */
  async delete(key: string, options: KeyWriteOptions = {}): Promise<boolean> {
    const call = callOf(`Cannot delete ${show(checkKey(key))}`, options, WRITE_OPTIONS)
    return (await this.#change({ changes: [{ key, value: null }] }, call, options)).deletedCount > 0
  }

  /** Applies all changes in one revision if all conditions hold, and otherwise none. A false condition is not an error. */
  async compareAndSet(
    conditions: readonly KeyCondition<In>[],
    changes: readonly KeyChange<In>[],
    options: KeyWriteOptions = {},
  ): Promise<CompareAndSetResult<V>> {
    if (!isListOfObjects(conditions) || !isListOfObjects(changes))
      throw badArgument('Cannot compare and set: expected an array of conditions and an array of changes')
    const request = {
      conditions: conditions.map((condition) => this.#conditionOf(condition)),
      changes: changes.map((change) => this.#changeOf(change)),
    }
    const call = callOf('Cannot compare and set', options, WRITE_OPTIONS)
    const { revision, conflictIndex, conflict } = await this.#change(
      request,
      call,
      options,
      changes.map((change) => ('lease' in change ? change.lease : undefined)),
    )
    if (conflictIndex < 0) return { succeeded: true, revision }
    const { key } = request.conditions[conflictIndex]!
    return { succeeded: false, revision, key, current: conflict && (await this.#entryOf(conflict, call)) }
  }

  /**
   * Yields every change to keys that start with `prefix`, in order and without a gap, through failovers and outages. It ends
   * with its signal, a `break`, or the client.
   *
   * @throws {CoordinationError} `REVISION_COMPACTED`, from the iterator, if it would miss a change.
   */
  watch(prefix: string, options: WatchOptions = {}): KeyWatch<V> {
    checkOptions('the options of a watch', options, { afterRevision: true, signal: true })
    const { afterRevision, signal } = options
    const session = this.#session
    checkPrefix(prefix)
    if (afterRevision !== undefined) checkRevision('afterRevision', afterRevision)
    return new RevisionStream(
      session,
      prefix,
      (ending) =>
        afterRevision === undefined ? session.findStart(prefix, ending) : Promise.resolve(afterRevision),
      signal,
      (events) => {
        const changes = events.flatMap(({ key, entry: stored }) => {
          const entry = stored && this.#values.findEntry(stored)
          return stored !== null && entry === null ? [] : { key, entry }
        })
        return changes.length === 0 ? null : { revision: events[0]!.revision, changes }
      },
      isApplicationKey,
    )
  }

  /** Creates a lease, which this client renews. Keys that are put with it are deleted when it ends. */
  async lease(options: LeaseOptions = {}): Promise<Lease> {
    checkOptions('the options of a lease', options, { ttlMs: true, signal: true })
    const { link, leases } = this.#session
    const grantedTtlMs = checkTtl(options.ttlMs)
    const sentAtMs = leases.clock.monotonicMs()
    // A retry is safe: at worst it creates an extra lease without keys, which expires.
    const call = { attempted: 'Cannot create a lease', write: 'repeatable', signal: options.signal } as const
    return leases.keep(
      (await link.call('ChangeKeys', { grantedTtlMs }, call)).revision,
      grantedTtlMs,
      sentAtMs,
    )
  }

  /** The locks whose names start with `prefix`, with their holders and waiters. */
  async listLocks(prefix = '', options: KeyCallOptions = {}): Promise<LockDescription[]> {
    checkOptions('the options of a list', options, CALL_OPTIONS)
    const { entries } = await this.#session.list(checkPrefix(prefix), true, options)
    const claims = new Map<string, LockClaim[]>()
    for (const entry of entries
      .filter(({ isClaim }) => isClaim)
      .sort((a, b) => a.createRevision - b.createRevision)) {
      const name = lockNameOf(entry.key)
      if (!claims.has(name)) claims.set(name, [])
      claims.get(name)!.push(claimOf(entry))
    }
    const locks = Array.from(claims, ([name, [holder, ...waiters]]) => ({ name, holder: holder!, waiters }))
    return locks.sort((a, b) => (a.name < b.name ? -1 : 1))
  }

  /** Lists the live leases. A user with DESCRIBE on the cluster sees those of all users, and any other user only their own. */
  async listLeases(options: KeyCallOptions = {}): Promise<LeaseDescription[]> {
    const call = callOf('Cannot list leases', options)
    const leases: LeaseDescription[] = []
    for (;;) {
      const page = await this.#session.link.call('ListLeases', { afterId: leases.at(-1)?.id ?? 0 }, call)
      pushAll(leases, page.leases)
      if (!page.hasMore) return leases
    }
  }

  /**
   * Ends any lease at once and deletes its keys. A lock that it holds goes to the next waiter before the holder is
   * notified.
   *
   * @returns Whether the lease was live.
   */
  async revokeLease(id: number, options: KeyCallOptions = {}): Promise<boolean> {
    const call = callOf(`Cannot revoke lease ${checkRevision('the lease ID', id)}`, options)
    return (await this.#session.link.call('RevokeLease', { leaseId: id }, { ...call, write: 'once' })).wasLive
  }

  /**
   * Raises the store's revision, so that no token repeats after the store was restored to an earlier state. Watches fail with
   * `REVISION_COMPACTED`. Needs ALTER on the cluster.
   *
   * @returns The store's revision, which never falls. Passing 0 only reads it.
   */
  async raiseRevision(revision: number, options: KeyCallOptions = {}): Promise<number> {
    const call = callOf('Cannot raise the revision', options)
    const request = { revision: wholeNumber('the revision', revision, 0, RAISED_REVISION_MAX) }
    return (await this.#session.link.call('RaiseRevision', request, { ...call, write: 'repeatable' }))
      .revision
  }

  #entryOf(entry: WireEntry, call: KeyCall): Promise<KeyEntry<V>> {
    return withSchemas(this.#session.link.cluster, call, () => this.#values.getEntry(entry))
  }

  #change(
    request: ChangeRequest,
    call: KeyCall,
    options: KeyWriteOptions,
    leases: readonly (Lease | undefined)[] = [],
  ): Promise<ResponseOf<'ChangeKeys'>> {
    const token = options.token === undefined ? NO_TOKEN : checkRevision('token', options.token)
    const isNew = token !== NO_TOKEN || request.changes?.some(({ ttlMs = 0 }) => ttlMs > 0) === true
    const version = isNew ? TOKEN_VERSION : 0
    const { link } = this.#session
    const values = (request.changes ?? []).map(({ value }) => value)
    return withSchemaIdCheck(link.cluster, call.attempted, values, (checkSchemaIds) => {
      const check = (): void => {
        // Reject a lease from before the client moved to another cluster, where its ID may belong to a different lease.
        const ended = leases.find((lease) => lease instanceof KeptLease && lease.isOfPreviousCluster)
        if (ended !== undefined)
          throw new CoordinationError(
            'LEASE_EXPIRED',
            `${call.attempted}: lease ${ended.id} belongs to a cluster that the client has left`,
          )
        checkSchemaIds?.()
      }
      return link.call('ChangeKeys', { ...request, token }, { ...call, write: 'once', version, check })
    })
  }

  #conditionOf(condition: KeyCondition<In>): { key: string; revision?: number; value?: Uint8Array } {
    const key = checkKey(condition.key)
    if (Object.keys(condition).length !== 2 || !('revision' in condition || 'value' in condition))
      throw badArgument(
        `Cannot use the condition on ${show(key)}: expected { key, revision } or { key, value }`,
      )
    if ('revision' in condition) return { key, revision: checkRevision('revision', condition.revision) }
    return { key, value: this.#values.bytesOf(key, condition.value) }
  }

  #changeOf(change: KeyChange<In>): {
    key: string
    value: Uint8Array | null
    leaseId: number
    ttlMs?: number
  } {
    const key = checkKey(change.key)
    checkOptions(
      'a change',
      change,
      'delete' in change ? { key: true, delete: true } : { key: true, value: true, lease: true, ttlMs: true },
    )
    if (!('delete' in change))
      return {
        key,
        value: this.#values.bytesOf(key, change.value),
        leaseId: leaseIdOf(key, change.lease),
        ttlMs: ttlOf(change),
      }
    if ((change.delete as unknown) === true) return { key, value: null, leaseId: NO_LEASE }
    throw badArgument(
      `Cannot use the change of ${show(key)}: expected { key, value } or { key, delete: true }`,
    )
  }
}

function callOf(
  attempted: string,
  options: KeyCallOptions,
  known: Record<string, true> = CALL_OPTIONS,
): KeyCall {
  checkOptions('the options of a key operation', options, known)
  return { attempted, signal: options.signal, timeoutMs: options.timeoutMs }
}

function leaseIdOf(key: string, lease: Lease | undefined): number {
  if (lease === undefined) return NO_LEASE
  const { id, signal } = (lease as Partial<Lease> | null) ?? {}
  if (id === undefined || id < 1 || !Number.isSafeInteger(id))
    throw badArgument(
      `Cannot use ${show(lease)} as the lease of ${show(key)}: expected a result of keys.lease()`,
    )
  if (signal?.aborted !== true) return id
  throw new CoordinationError('LEASE_EXPIRED', `Cannot put ${show(key)}: lease ${id} has ended`, {
    cause: signal.reason,
  })
}

function ttlOf({
  key,
  lease,
  ttlMs,
}: { readonly key: string } & Pick<PutOptions, 'lease' | 'ttlMs'>): number {
  if (ttlMs === undefined) return 0
  if (lease !== undefined) throw badArgument(`Cannot put ${show(key)}: it has both a lease and ttlMs`)
  return wholeNumber('ttlMs', ttlMs, KEY_TTL_MS_MIN, KEY_TTL_MS_MAX)
}

function isListOfObjects(list: unknown): boolean {
  return Array.isArray(list) && list.every((item) => typeof item === 'object' && item !== null)
}
