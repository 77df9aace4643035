/**
 * The partitions in which a broker may have locked records for this worker that it never got, as after a lost response. For
 * those, the next request lists what the worker did get, and the broker returns the member's other locks without counting the
 * attempt. This class does no I/O.
 *
 * Invariant: a list omits no delivery that a handler has had or may still get. So it has the started leases that the worker has
 * lost, whose locks a new leader may have restarted, and none is made while a fetch from the partition is in flight.
 */
import { Deque } from '../../base/deque.ts'
import type { Delivery } from '../../protocol/messages/share-acknowledge.ts'
import { partitionKey, type RecordLease, type SharePartition } from './record-lease.ts'

/** How many lost leases are remembered: the most locks that a partition can have. */
const LOST_MAX = 10_000

type Partitions = ReadonlyMap<string, SharePartition>

export class LockDoubts {
  /** By partition key. Each doubt is a new object, so that the response to an earlier list does not end it. */
  readonly #doubts = new Map<string, SharePartition>()
  readonly #lost = new Deque<Delivery & { readonly key: string }>()
  /** The partitions of each fetch in flight that may acquire records. */
  readonly fetching = new Set<Partitions>()

  add(partitions: Iterable<SharePartition>): void {
    for (const partition of partitions) this.#doubts.set(partitionKey(partition), { ...partition })
  }

  noteLost(lease: RecordLease): void {
    if (lease.isStarted) this.#lost.push({ key: partitionKey(lease.partition), ...deliveryOf(lease) })
    else this.add([lease.partition])
    if (this.#lost.count > LOST_MAX) this.#lost.shift()
  }

  /** The doubts that a list can end now, among the partitions with these keys. */
  due(keys: ReadonlySet<string>): [key: string, doubt: SharePartition][] {
    if (this.#doubts.size === 0) return []
    const fetching = [...this.fetching]
    return [...this.#doubts].filter(([key]) => keys.has(key) && !fetching.some((some) => some.has(key)))
  }

  /** @param leases - The partition's unsettled leases. */
  list(key: string, leases: Iterable<RecordLease>): Delivery[] {
    return [...leases, ...[...this.#lost].filter((lost) => lost.key === key)].map(deliveryOf)
  }

  /** @param doubt - As `due` has returned it. */
  end(doubt: SharePartition): void {
    const key = partitionKey(doubt)
    if (this.#doubts.get(key) === doubt) this.#doubts.delete(key)
  }

  clear(keys?: ReadonlySet<string>): void {
    for (const key of this.#doubts.keys()) if (keys?.has(key) !== false) this.#doubts.delete(key)
  }
}

function deliveryOf({ firstOffset, lastOffset, deliveryCount }: Delivery): Delivery {
  return { firstOffset, lastOffset, deliveryCount }
}
