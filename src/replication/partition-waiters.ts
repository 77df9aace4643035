/**
 * The requests that wait on a partition: produce and DeleteRecords requests for acknowledgement, followers for appended
 * records, and consumers for committed records. Followers are notified before consumers.
 *
 * Data plane: allocates nothing while no request waits.
 */
import { SmallSet } from '../base/small-set.ts'
import type { Clock } from '../env/index.ts'
import type { ReplicaWatcher } from './partition-events.ts'
import { WaitingAcks, type AckFailure } from './waiting-acks.ts'

export class PartitionWaiters {
  /**
   * The requests that wait for an offset: `durable` until it is durable locally (acks=1), `commit` until it is committed
   * (acks=all), and `deletion` until the whole ISR has deleted up to it.
   */
  readonly durable: WaitingAcks
  readonly commit: WaitingAcks
  readonly deletion: WaitingAcks
  /** Delayed consumer fetches. Called in arrival order when the high watermark or the role changes. */
  readonly #consumers = new SmallSet<() => void>()
  /** Copied on write, so that a callback may add or remove watchers. */
  #replicas: readonly ReplicaWatcher[] = []

  constructor(clock: Clock) {
    this.durable = new WaitingAcks(clock)
    this.commit = new WaitingAcks(clock)
    this.deletion = new WaitingAcks(clock)
  }

  /** The number of appended batches that await acknowledgement. */
  get batchCount(): number {
    return this.durable.count + this.commit.count
  }

  addConsumer(watcher: () => void): void {
    this.#consumers.add(watcher)
  }

  removeConsumer(watcher: () => void): void {
    this.#consumers.delete(watcher)
  }

  addReplica(watcher: ReplicaWatcher): void {
    this.#replicas = [...this.#replicas, watcher]
  }

  removeReplica(watcher: ReplicaWatcher): void {
    this.#replicas = this.#replicas.filter((each) => each !== watcher)
  }

  appended(): void {
    for (const watcher of this.#replicas) watcher.appended()
  }

  committed(highWatermark: number): void {
    this.commit.reached(highWatermark)
    this.offsetsMoved()
    this.wakeConsumers()
  }

  checkStarted(): void {
    for (const watcher of this.#replicas) watcher.checkStarted?.()
  }

  offsetsMoved(): void {
    for (const watcher of this.#replicas) watcher.moved()
  }

  /** Removes all replica watchers; the followers must report their positions again. */
  removeAllReplicas(): void {
    const replicas = this.#replicas
    this.#replicas = []
    for (const watcher of replicas) watcher.ended()
  }

  wakeConsumers(): void {
    if (this.#consumers.size === 0) return
    for (const watcher of this.#consumers.toArray()) watcher()
  }

  /** Fails the waiters for records that were removed from `startOffset` on. */
  failFrom(startOffset: number, failure: AckFailure): void {
    this.durable.failFrom(startOffset, failure)
    this.commit.failFrom(startOffset, failure)
  }

  failAll(failure: AckFailure): void {
    this.durable.failAll(failure)
    this.commit.failAll(failure)
    this.deletion.failAll(failure)
  }
}
