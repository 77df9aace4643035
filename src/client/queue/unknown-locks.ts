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

export class UnknownLocks {
  /** By partition key. Each entry is a new object, so that the response to an earlier list does not end it. */
  readonly #partitions = new Map<string, SharePartition>()
  readonly #lost = new Deque<Delivery & { readonly key: string }>()
  /** The partitions of each fetch in flight that may acquire records. */
  readonly fetching = new Set<Partitions>()

  add(partitions: Iterable<SharePartition>): void {
    for (const partition of partitions) this.#partitions.set(partitionKey(partition), { ...partition })
  }

  noteLost(lease: RecordLease): void {
    if (lease.isStarted) this.#lost.push({ key: partitionKey(lease.partition), ...deliveryOf(lease) })
    else this.add([lease.partition])
    if (this.#lost.count > LOST_MAX) this.#lost.shift()
  }

  /** The partitions with these keys for which a list can be made now. */
  due(keys: ReadonlySet<string>): [key: string, partition: SharePartition][] {
    if (this.#partitions.size === 0) return []
    const fetching = [...this.fetching]
    return [...this.#partitions].filter(([key]) => keys.has(key) && !fetching.some((some) => some.has(key)))
  }

  /** @param leases - The partition's unsettled leases. */
  list(key: string, leases: Iterable<RecordLease>): Delivery[] {
    return [...leases, ...[...this.#lost].filter((lost) => lost.key === key)].map(deliveryOf)
  }

  /** @param partition - As `due` has returned it. */
  end(partition: SharePartition): void {
    const key = partitionKey(partition)
    if (this.#partitions.get(key) === partition) this.#partitions.delete(key)
  }

  clear(keys?: ReadonlySet<string>): void {
    for (const key of this.#partitions.keys()) if (keys?.has(key) !== false) this.#partitions.delete(key)
  }
}

function deliveryOf({ firstOffset, lastOffset, deliveryCount }: Delivery): Delivery {
  return { firstOffset, lastOffset, deliveryCount }
}
