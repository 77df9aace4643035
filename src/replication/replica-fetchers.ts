/**
 * Assigns the partitions that this broker follows to the fetch sessions with their leaders (fetch-lanes.ts). Control plane.
 *
 * Invariant: a partition is fetched from at most one leader, in the leader epoch of the current image.
 */
import { FetchLanes, type BulkLink } from './fetch-lanes.ts'
import { RateLimiter } from './rate-limiter.ts'
import type { Partition } from './partition.ts'
import type { FetchLink, ReplicaFetcherPorts } from './replica-fetcher.ts'

export interface ReplicaFetchersOptions {
  readonly nodeId: number
  /** The epoch of this broker's registration. */
  readonly brokerEpoch: () => number
  /** Called once per leader. The link connects, and reconnects, on use. */
  readonly linkTo: (leaderId: number) => FetchLink
  /**
   * Creates the link for the second fetch session, which carries bulk data. Called once per leader. If absent, each leader has
   * only one session.
   */
  readonly bulkLinkTo?: ((leaderId: number) => BulkLink) | undefined
  /** The total fetch rate of replicas outside the ISR; Infinity for no limit. */
  readonly catchUpBytesPerSecond: number
}

export class ReplicaFetchers {
  readonly #ports: ReplicaFetcherPorts
  readonly #options: ReplicaFetchersOptions
  readonly #throttle: RateLimiter
  readonly #fetchers = new Map<number, FetchLanes>()
  readonly #leaders = new Map<Partition, number>()
  #isClosed = false

  constructor(ports: ReplicaFetcherPorts, options: ReplicaFetchersOptions) {
    this.#ports = ports
    this.#options = options
    this.#throttle = new RateLimiter(ports.clock, options.catchUpBytesPerSecond)
  }

  /** Fetches a follower partition from `leaderId`. Call it again for each new leader epoch. No effect after `close`. */
  assign(partition: Partition, leaderId: number): void {
    // Metadata updates can still arrive while the broker stops.
    if (this.#isClosed) return
    const before = this.#leaders.get(partition)
    if (before !== undefined && before !== leaderId) this.remove(partition)
    this.#leaders.set(partition, leaderId)
    this.#fetcherOf(leaderId).add(partition)
  }

  /** No effect if the partition is not being fetched. */
  remove(partition: Partition): void {
    const leaderId = this.#leaders.get(partition)
    if (leaderId === undefined) return
    this.#leaders.delete(partition)
    this.#fetchers.get(leaderId)!.remove(partition)
  }

  /** The partitions that are not being replicated. */
  *failures(): Iterable<{ partition: Partition; leaderId: number; reason: string }> {
    for (const [partition, leaderId] of this.#leaders) {
      const reason = this.#fetchers.get(leaderId)!.failureOf(partition)
      if (reason !== null) yield { partition, leaderId, reason }
    }
  }

  /** Whether at least one leader has sent no response since the last call. */
  takeUnresponsive(): boolean {
    return [...this.#fetchers.values()].filter((fetcher) => fetcher.takeUnresponsive()).length > 0
  }

  close(): void {
    this.#isClosed = true
    for (const fetcher of this.#fetchers.values()) fetcher.close()
    this.#fetchers.clear()
    this.#leaders.clear()
    this.#throttle.close()
  }

  #fetcherOf(leaderId: number): FetchLanes {
    let fetcher = this.#fetchers.get(leaderId)
    if (fetcher === undefined) {
      const { nodeId, brokerEpoch, linkTo, bulkLinkTo } = this.#options
      const options = { nodeId, brokerEpoch, link: linkTo(leaderId), throttle: this.#throttle }
      this.#fetchers.set(leaderId, (fetcher = new FetchLanes(this.#ports, options, bulkLinkTo?.(leaderId))))
    }
    return fetcher
  }
}
