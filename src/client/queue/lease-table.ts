/**
 * The leases of a worker: which to acknowledge or renew next, and what a response means for them. It does no I/O. Data plane.
 *
 * A lease outlives its share session: Millrace replicates locks, so the next leader honours them. Only the broker's response or
 * the lock's expiry ends one.
 *
 * Invariant: an offset has one lease. If the worker acquires a record again, the earlier lease has lost its lock, and its
 * acknowledgement must not be sent: it would apply to the new delivery.
 */
import { ACKNOWLEDGE_TYPES } from '../../protocol/messages/share-acknowledge.ts'
import { ClientError } from '../client-error.ts'
import { partitionKey } from './lease.ts'
import type { Lease, SharePartition, Verdict } from './lease.ts'
import type { QueueOutcome } from './queue-options.ts'

/** What one request carries for one partition. */
export interface Acknowledgements {
  readonly partition: SharePartition
  /** In offset order, with the type that is sent. A handler may finish while its renewal is in flight. */
  readonly entries: readonly { readonly lease: Lease; readonly type: Verdict | 'renew' }[]
}

/** When a lock is to be renewed and when it ends, on the monotonic clock. */
export interface LockTimes {
  readonly renewAtMs: number
  readonly expiresAtMs: number
}

export interface AcknowledgementBatch {
  readonly firstOffset: number
  lastOffset: number
  readonly acknowledgeTypes: readonly number[]
  readonly reason?: string
  readonly isUnstarted?: boolean
}

const OUTCOMES: Readonly<Record<Verdict, QueueOutcome>> = {
  gap: 'accepted',
  accept: 'accepted',
  release: 'released',
  reject: 'rejected',
}

export class LeaseTable {
  /** Unsettled leases by partition key and first offset. */
  readonly #partitions = new Map<string, Map<number, Lease>>()
  readonly #onLost: (count: number, cause: Error) => void
  #count = 0

  constructor(onLost: (count: number, cause: Error) => void) {
    this.#onLost = onLost
  }

  get count(): number {
    return this.#count
  }

  /** @param leases - Of one partition. */
  add(partition: SharePartition, leases: readonly Lease[], times: LockTimes): void {
    const key = partitionKey(partition)
    const earlier = leases.flatMap(({ firstOffset }) => this.#partitions.get(key)?.get(firstOffset) ?? [])
    if (earlier.length > 0) this.#lose(earlier, expired())
    const byOffset = this.#partitions.get(key) ?? new Map<number, Lease>()
    this.#partitions.set(key, byOffset)
    for (const lease of leases) {
      lease.renewAtMs = times.renewAtMs
      lease.expiresAtMs = times.expiresAtMs
      byOffset.set(lease.firstOffset, lease)
    }
    this.#count += leases.length
  }

  /** The partitions that have leases. */
  get partitions(): SharePartition[] {
    return Array.from(this.#partitions.values(), (byOffset) => byOffset.values().next().value!.partition)
  }

  /** The acknowledgements and renewals to send now for some partitions, by partition key. */
  due(keys: ReadonlySet<string>, nowMs: number): Map<string, Acknowledgements> {
    const due = new Map<string, Acknowledgements>()
    for (const [key, byOffset] of this.#partitions) {
      if (!keys.has(key)) continue
      let leases = [...byOffset.values()].filter((lease) => !lease.isHeld || lease.renewAtMs <= nowMs)
      if (leases.length === 0) continue
      // Trusted leases first: a long list of suspects must not delay their renewal.
      const batchable = leases.filter(({ mustSendAlone }) => !mustSendAlone)
      leases = batchable.length > 0 ? batchable.sort((a, b) => a.firstOffset - b.firstOffset) : [leases[0]!]
      const entries = leases.map((lease) => ({ lease, type: lease.verdict ?? ('renew' as const) }))
      due.set(key, { partition: leases[0]!.partition, entries })
    }
    return due
  }

  /** When the next renewal is due in some partitions; Infinity if none is. */
  nextRenewalMs(keys: ReadonlySet<string>): number {
    return this.#leases(keys).reduce((earliest, lease) => Math.min(earliest, lease.renewAtMs), Infinity)
  }

  get nextExpiryMs(): number {
    return this.#leases().reduce((earliest, lease) => Math.min(earliest, lease.expiresAtMs), Infinity)
  }

  hasAny(keys: ReadonlySet<string>): boolean {
    return [...this.#partitions.keys()].some((key) => keys.has(key))
  }

  /** Makes renewals due, to find out whether the locks have survived the loss of a session or a leader. */
  renewNow(keys: ReadonlySet<string>): void {
    for (const lease of this.#leases(keys)) if (lease.renewAtMs !== Infinity) lease.renewAtMs = 0
  }

  /** A broker also confirms, without effect, a verdict for a record that it has finished after the lock expired. */
  confirm({ entries }: Acknowledgements, times: LockTimes, nowMs: number): void {
    const overdue: Lease[] = []
    for (const { lease, type } of entries) {
      if (type === 'renew') Object.assign(lease, times, { mustSendAlone: false })
      else if (lease.expiresAtMs <= nowMs) overdue.push(lease)
      else this.#settle(lease, OUTCOMES[type])
    }
    if (overdue.length > 0) this.#lose(overdue, expired())
  }

  /** After a retriable error, the acknowledgements stay due. */
  fail({ entries }: Acknowledgements, error: ClientError): void {
    const leases = entries.map(({ lease }) => lease)
    // The group has `share.renew.acknowledge.enable=false`, which has no error code of its own. The locks still hold.
    if (error.message.includes('not enabled') && entries.some(({ type }) => type === 'renew')) {
      for (const lease of leases) lease.renewAtMs = Infinity
      return
    }
    // A partition's acknowledgements fail together. One expired lock must not cause the others to be delivered again.
    if (error.code === 'INVALID_RECORD_STATE' && leases.length > 1) {
      for (const lease of leases) lease.mustSendAlone = true
    } else if (!error.retriable) this.#lose(leases, error)
  }

  /** Gives up the leases whose locks have run out. */
  expire(nowMs: number): void {
    const overdue = this.#leases().filter(({ expiresAtMs }) => expiresAtMs <= nowMs)
    if (overdue.length > 0) this.#lose(overdue, expired())
  }

  /** Forgets leases without a verdict. The broker takes their records back when the session ends. */
  drop(leases: readonly Lease[]): void {
    for (const lease of leases) this.#settle(lease, 'unconfirmed')
  }

  /** Gives up the leases of some partitions, or of all. */
  loseAll(cause: Error, keys?: ReadonlySet<string>): void {
    this.#lose(this.#leases(keys), cause)
  }

  #leases(keys?: ReadonlySet<string>): Lease[] {
    return [...this.#partitions].flatMap(([key, byOffset]) =>
      keys?.has(key) === false ? [] : [...byOffset.values()],
    )
  }

  #lose(leases: readonly Lease[], cause: Error): void {
    const unsettled = leases.filter(({ isSettled }) => !isSettled)
    for (const lease of unsettled) {
      const { isHeld } = lease
      this.#settle(lease, 'unconfirmed')
      if (isHeld) lease.abort(cause)
    }
    if (unsettled.length > 0) this.#onLost(unsettled.length, cause)
  }

  #settle(lease: Lease, outcome: QueueOutcome): void {
    if (lease.isSettled) return
    lease.isSettled = true
    const key = partitionKey(lease.partition)
    const byOffset = this.#partitions.get(key)!
    byOffset.delete(lease.firstOffset)
    if (byOffset.size === 0) this.#partitions.delete(key)
    this.#count--
    lease.onSettled?.(outcome)
  }
}

/** Merges adjacent offsets of one type and reason. */
export function acknowledgementBatches(due: Acknowledgements | undefined): AcknowledgementBatch[] {
  const batches: AcknowledgementBatch[] = []
  for (const { lease, type } of due?.entries ?? []) {
    const { firstOffset, lastOffset, reason, isUnstarted } = lease
    const last = batches.at(-1)
    const isSame = last?.acknowledgeTypes[0] === ACKNOWLEDGE_TYPES[type] && (last.reason ?? '') === reason
    if (isSame && (last.isUnstarted ?? false) === isUnstarted && last.lastOffset === firstOffset - 1)
      last.lastOffset = lastOffset
    else
      batches.push({
        firstOffset,
        lastOffset,
        acknowledgeTypes: [ACKNOWLEDGE_TYPES[type]],
        ...(reason === '' ? {} : { reason }),
        ...(isUnstarted ? { isUnstarted } : {}),
      })
  }
  return batches
}

function expired(): ClientError {
  return new ClientError('INVALID_RECORD_STATE', 'Cannot keep a record: its acquisition lock has expired')
}
