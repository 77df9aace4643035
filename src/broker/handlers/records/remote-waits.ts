/**
 * Tracks the partitions of one fetch that wait for records from the bucket (tiered storage). A partition
 * whose records are not cached is skipped while they load, so it never delays the others. The fetch is woken
 * when they arrive, or a later fetch finds them.
 */
import { ObjectStoreError } from '../../../env/object-store.ts'
import type { Partition } from '../../../replication/partition.ts'

/** A fetch that skipped a partition because of a recent bucket failure retries after this long. */
export const REMOTE_RETRY_MS = 250

export class RemoteWaits {
  /** Whether a partition was skipped in this round because its records are not loaded from the bucket yet. */
  isWaiting = false
  /** Whether a load from the bucket has completed since this round began. */
  hasNews = false
  onNews: (() => void) | null = null
  #loading: Set<Partition> | undefined

  startRound(): void {
    this.isWaiting = this.hasNews = false
  }

  /**
   * Whether the partition can be read without waiting for the bucket.
   *
   * @throws {ObjectStoreError} If waiting cannot help. An outage of the bucket does not throw, because a
   *   client's reaction to an error would disturb its other partitions.
   */
  isReadable(partition: Partition, offset: number): boolean {
    try {
      const loading = partition.loadRemote(offset)
      if (loading === null) return true
      const awaited = (this.#loading ??= new Set())
      const settled = (): void => {
        awaited.delete(partition)
        this.hasNews = true
        this.onNews?.()
      }
      if (awaited.has(partition)) loading.catch(() => undefined)
      else loading.then(settled, settled)
      awaited.add(partition)
    } catch (error) {
      if (!(error instanceof ObjectStoreError && error.code === 'STORE_UNAVAILABLE')) throw error
    }
    this.isWaiting = true
    return false
  }
}
