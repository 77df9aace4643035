/**
 * Keys, leases and the queues of locks: the result of replaying the records of `__millrace_keys`. Pure.
 *
 * Invariants (docs/development/faults.md K2):
 * - The claims on a lock are in the order of their creation. The first is the holder, and its revision is the token.
 * - A compacted log replays to the same state. A partly compacted one can name a lease whose record is gone; the tombstones of
 *   those keys follow.
 */
import { MIRROR_KEY_PREFIX, MIRROR_LEDGER_PREFIX } from '../../../base/mirror-keys.ts'
import { lockNameOf, NO_LEASE } from '../../../protocol/key-limits.ts'
import { NO_RECOVERY, type Entry, type KeyRecord, type Lease, type Recovery } from './key-record.ts'
import { SortedKeys } from './sorted-keys.ts'

/** The estimated heap size of an entry, excluding its key and value: the object, the array, and its slots in the indexes. */
const ENTRY_BYTES = 512
/** The additional heap size of an entry with a TTL, for its deadline. */
const TTL_BYTES = 128
/** The estimated heap size of a lease with its key set and deadline, excluding its strings. */
const LEASE_BYTES = 768

export interface LiveLease extends Lease {
  readonly keys: ReadonlySet<string>
}

export function entryBytes({ key, value, user, ttlMs }: Entry): number {
  return ENTRY_BYTES + (ttlMs > 0 ? TTL_BYTES : 0) + 2 * (key.length + user.length) + value.length
}

/** Whether the key holds a mirror's lock or status. A failover needs these keys even when the store is full. */
export function isReservedKey(key: string): boolean {
  return key.startsWith(MIRROR_KEY_PREFIX) && !key.startsWith(MIRROR_LEDGER_PREFIX)
}

export function leaseBytes({ user, clientId, clientHost }: Lease): number {
  return LEASE_BYTES + 2 * (user.length + clientId.length + clientHost.length)
}

export class KeyStore {
  #revision = 0
  #recovery = NO_RECOVERY
  #timeMs = 0
  #bytes = 0
  #reservedBytes = 0
  readonly #entries = new Map<string, Entry>()
  readonly #order = new SortedKeys()
  /** The leases, in the order of their IDs. */
  readonly #leases = new Map<number, Lease & { readonly keys: Set<string> }>()
  /** The entries of the clients that hold or wait for each lock, by lock name. No set is empty. */
  readonly #claims = new Map<string, Set<Entry>>()
  readonly #claimsByToken = new Map<number, Entry>()
  /** The bytes used by each user. A user is removed when it reaches 0. */
  readonly #bytesByUser = new Map<string, number>()

  get revision(): number {
    return this.#revision
  }

  get recovery(): Recovery {
    return this.#recovery
  }

  /** The store time (the coordinators' total running time, in ms) at the last revision. */
  get timeMs(): number {
    return this.#timeMs
  }

  /** The estimated memory of all keys and leases. */
  get bytes(): number {
    return this.#bytes
  }

  /** The part of `bytes` that is taken by the locks and status keys of mirrors. */
  get reservedBytes(): number {
    return this.#reservedBytes
  }

  get bytesByUser(): ReadonlyMap<string, number> {
    return this.#bytesByUser
  }

  get keyCount(): number {
    return this.#entries.size
  }

  get lockCount(): number {
    return this.#claims.size
  }

  get leases(): ReadonlyMap<number, LiveLease> {
    return this.#leases
  }

  find(key: string): Entry | null {
    return this.#entries.get(key) ?? null
  }

  findClaim(token: number): Entry | null {
    return this.#claimsByToken.get(token) ?? null
  }

  findHolder(lockName: string): Entry | null {
    const [first] = this.#claims.get(lockName) ?? []
    return first ?? null
  }

  /** The entries with the prefix whose key is above `afterKey`, in order. */
  *entries(prefix: string, afterKey: string): IterableIterator<Entry> {
    for (const key of this.#order.from(afterKey > prefix ? afterKey : prefix)) {
      if (!key.startsWith(prefix)) return
      if (key !== afterKey) yield this.#entries.get(key)!
    }
  }

  replay(record: KeyRecord): void {
    if (record.kind === 'revision') {
      this.#recovery = record.recovery
      this.#timeMs = record.timeMs
    }
    if (record.kind === 'revision') this.#revision = record.revision
    else if (record.kind === 'entry') this.#replayEntry(record.key, record.entry)
    else this.#replayLease(record.id, record.lease)
  }

  #replayEntry(key: string, entry: Entry | null): void {
    const former = this.#entries.get(key)
    if (former !== undefined) this.#unlink(former)
    if (entry === null) {
      if (this.#entries.delete(key)) this.#order.delete(key)
      return
    }
    if (former === undefined) this.#order.add(key)
    this.#entries.set(key, entry)
    this.#charge(entry.user, entryBytes(entry))
    if (isReservedKey(entry.key)) this.#reservedBytes += entryBytes(entry)
    if (entry.leaseId !== NO_LEASE) this.#leases.get(entry.leaseId)?.keys.add(key)
    if (!entry.isClaim) return
    this.#claimsByToken.set(entry.createRevision, entry)
    const name = lockNameOf(key)
    this.#claims.set(name, (this.#claims.get(name) ?? new Set<Entry>()).add(entry))
  }

  #unlink(entry: Entry): void {
    this.#charge(entry.user, -entryBytes(entry))
    if (isReservedKey(entry.key)) this.#reservedBytes -= entryBytes(entry)
    if (entry.leaseId !== NO_LEASE) this.#leases.get(entry.leaseId)?.keys.delete(entry.key)
    if (!entry.isClaim) return
    this.#claimsByToken.delete(entry.createRevision)
    const name = lockNameOf(entry.key)
    const claims = this.#claims.get(name)!
    claims.delete(entry)
    if (claims.size === 0) this.#claims.delete(name)
  }

  #replayLease(id: number, lease: Lease | null): void {
    const former = this.#leases.get(id)
    if (former !== undefined) this.#charge(former.user, -leaseBytes(former))
    this.#leases.delete(id)
    if (lease === null) return
    this.#leases.set(id, { ...lease, keys: new Set() })
    this.#charge(lease.user, leaseBytes(lease))
  }

  #charge(user: string, bytes: number): void {
    this.#bytes += bytes
    const total = (this.#bytesByUser.get(user) ?? 0) + bytes
    if (total === 0) this.#bytesByUser.delete(user)
    else this.#bytesByUser.set(user, total)
  }
}
