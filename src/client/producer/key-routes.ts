/**
 * Sends a record with a key condition to the partition whose offset a table returned. Without this, added partitions would move
 * the key, and the leader would compare that offset with another log.
 *
 * @see docs/development/coordination-design.md#added-partitions
 */
import type { Cluster } from '../cluster/cluster.ts'

export interface KeyRoute {
  readonly partition: number
  /** Whether the key is missing from the `Table`, so that the default partitioner chose the partition. */
  readonly isNew: boolean
  /** For a new key, the partition count that the partitioner used. It is 0 for a known key, and before the table is ready. */
  readonly partitionCount: number
  /**
   * The minimum timestamp of the new record. With an earlier timestamp, a `Table` would prefer the same key's older record in
   * another partition.
   */
  readonly timestampMin: number
}

export interface KeyRouter {
  readonly topic: string
  /**
   * Lists the routes (partition choices) that the table's `row` method has returned for this key with this `nextOffset`, the
   * latest first. Old routes may have been forgotten.
   */
  listIssued(key: Uint8Array, nextOffset: number): readonly KeyRoute[]
  findCurrent(key: Uint8Array): KeyRoute | null
  /** Called when a leader reports more partitions than the count with which a key's partition was chosen. */
  onPartitionsAdded(): void
}

const routers = new WeakMap<Cluster, Set<KeyRouter>>()

/**
 * Registers a table as a source of routes for the client's producers.
 * @returns A function that unregisters it.
 */
export function addKeyRouter(cluster: Cluster, router: KeyRouter): () => void {
  const own = routers.get(cluster) ?? new Set()
  routers.set(cluster, own.add(router))
  return () => void own.delete(router)
}

/**
 * Finds the partition that one of the client's `Table`s chose for a key.
 * @returns Null if the client has no table of the topic, or none chose the given partition.
 */
export function findKeyRoute(
  cluster: Cluster,
  topic: string,
  key: Uint8Array,
  offset: number,
  partition: number | null,
): KeyRoute | null {
  const fits = (route: KeyRoute): boolean => partition === null || route.partition === partition
  let current: KeyRoute | null = null
  for (const router of routers.get(cluster) ?? []) {
    if (router.topic !== topic) continue
    const issued = router.listIssued(key, offset).find(fits)
    if (issued !== undefined) return issued
    current ??= router.findCurrent(key)
  }
  return current !== null && fits(current) ? current : null
}

export function reportAddedPartitions(cluster: Cluster, topic: string): void {
  for (const router of routers.get(cluster) ?? []) if (router.topic === topic) router.onPartitionsAdded()
}
