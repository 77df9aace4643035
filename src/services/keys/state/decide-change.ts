/** Decides a well-formed ChangeKeys request: all of its changes in one revision, or none (docs/development/faults.md K1). Pure. */
import type { RequestOf } from '../../../protocol/apis.ts'
import {
  ANY_REVISION,
  GRANTED_LEASE,
  LEASE_KEYS_MAX,
  NO_LEASE,
  NO_TOKEN,
} from '../../../protocol/key-limits.ts'
import type { CoordinatorFailure } from '../../../coordinator/shard-context.ts'
import { refusal } from './change-checks.ts'
import type { Entry, KeyRecord, Lease } from './key-record.ts'
import { entryBytes, isReservedKey, leaseBytes, type KeyStore, type LiveLease } from './key-store.ts'

type Request = RequestOf<'ChangeKeys'>

/** How much memory reserved keys (the locks and status of mirrors) may use beyond the limits. */
const RESERVE_BYTES = 8 * 2 ** 20

export interface Writer extends Omit<Lease, 'ttlMs'> {
  /** Why this user may store no more, or null if it may. */
  readonly findLimit: () => string | null
}

export interface DecisionInputs {
  readonly writer: Writer
  readonly bytesMax: number
  /** Finds a lease. Returns null once the lease is past its deadline. */
  readonly findLease: (id: number) => LiveLease | null
  readonly holdsLock: (token: number) => boolean
  /** The current store time: the total time in ms for which the key store's coordinators have run (key-expiry.ts). */
  readonly nowMs: number
}

export type ChangeDecision =
  | { readonly kind: 'conflict'; readonly index: number; readonly entry: Entry | null }
  | { readonly kind: 'refused'; readonly failure: CoordinatorFailure }
  /** `records` holds the change's entry and lease records, without the record of the new revision number. It is empty if nothing changes. */
  | { readonly kind: 'accepted'; readonly records: readonly KeyRecord[]; readonly deletedCount: number }

export function decideChange(store: KeyStore, request: Request, inputs: DecisionInputs): ChangeDecision {
  // Check the token before the conditions: a former lock holder that saw only a failed condition would retry.
  if (request.token !== NO_TOKEN && !inputs.holdsLock(request.token))
    return {
      kind: 'refused',
      failure: refusal('PRODUCER_FENCED', `token ${request.token} does not hold a lock`),
    }
  const index = request.conditions.findIndex((condition) => !holds(condition, store.find(condition.key)))
  if (index >= 0) return { kind: 'conflict', index, entry: store.find(request.conditions[index]!.key) }

  const { user, clientId, clientHost } = inputs.writer
  const revision = store.revision + 1
  const records: KeyRecord[] = []
  let growth = 0
  let userGrowth = 0
  let deletedCount = 0
  if (request.grantedTtlMs > 0) {
    const lease = { ttlMs: request.grantedTtlMs, user, clientId, clientHost }
    records.push({ kind: 'lease', id: revision, lease })
    growth = userGrowth = leaseBytes(lease)
  }
  for (const change of request.changes) {
    const { key, value, isClaim, ttlMs } = change
    const former = store.find(key)
    const failure = findFault(change, former, request, inputs)
    if (failure !== null) return { kind: 'refused', failure }
    if (value === null && former === null) continue
    const entry = value && {
      key,
      // A copy: the original is a view of the request frame.
      value: new Uint8Array(value),
      revision,
      createRevision: former?.createRevision ?? revision,
      leaseId: change.leaseId === GRANTED_LEASE ? revision : change.leaseId,
      isClaim,
      user,
      ttlMs,
      expiresAtMs: ttlMs > 0 ? inputs.nowMs + ttlMs : 0,
    }
    records.push({ kind: 'entry', key, entry })
    if (entry === null) deletedCount++
    const added = entry === null ? 0 : entryBytes(entry)
    const freed = former === null ? 0 : entryBytes(former)
    growth += added - freed
    userGrowth += added - (former?.user === user ? freed : 0)
  }
  if (fitsReserve(store, request, growth, inputs.bytesMax)) return { kind: 'accepted', records, deletedCount }
  const isFull = growth > 0 && store.bytes + growth > inputs.bytesMax
  const limit = isFull
    ? `the store has reached keys.max.bytes (${inputs.bytesMax})`
    : userGrowth > 0
      ? inputs.writer.findLimit()
      : null
  if (limit === null) return { kind: 'accepted', records, deletedCount }
  return { kind: 'refused', failure: refusal('POLICY_VIOLATION', `${limit}. Delete keys or raise the limit`) }
}

function fitsReserve(
  store: KeyStore,
  { changes, grantedTtlMs }: Request,
  growth: number,
  bytesMax: number,
): boolean {
  const isReserved =
    changes.length === 1 && isReservedKey(changes[0]!.key) && (grantedTtlMs <= 0 || changes[0]!.isClaim)
  return isReserved && Math.max(store.reservedBytes, store.bytes - bytesMax) + growth <= RESERVE_BYTES
}

function holds({ revision, value }: Request['conditions'][number], entry: Entry | null): boolean {
  if (revision !== ANY_REVISION && revision !== (entry?.revision ?? 0)) return false
  if (value === null) return true
  return entry?.value.length === value.length && entry.value.every((byte, index) => byte === value[index])
}

function findFault(
  { value, leaseId, isClaim }: Request['changes'][number],
  former: Entry | null,
  { changes }: Request,
  { writer, findLease }: DecisionInputs,
): CoordinatorFailure | null {
  if (former?.isClaim === true)
    return refusal('INVALID_REQUEST', `a key is a claim on a lock. Revoke lease ${former.leaseId} instead`)
  if (isClaim && former !== null) return refusal('INVALID_REQUEST', 'the key of the claim exists')
  if (value === null || leaseId === NO_LEASE || leaseId === GRANTED_LEASE) return null
  const lease = findLease(leaseId)
  if (lease?.user !== writer.user)
    return refusal(
      'RESOURCE_NOT_FOUND',
      `lease ${leaseId} has expired, was revoked, or belongs to another user`,
    )
  const added = changes.filter((each) => each.leaseId === leaseId && !lease.keys.has(each.key))
  return lease.keys.size + added.length > LEASE_KEYS_MAX
    ? refusal('POLICY_VIOLATION', `lease ${leaseId} would have more than ${LEASE_KEYS_MAX} keys`)
    : null
}
