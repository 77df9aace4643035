/**
 * Applies the replication throttle settings (KIP-73): one rate limiter for each side, attached to the partitions that
 * their topics list. replica-entry.ts enforces the leader's, replica-fetcher.ts the follower's. A third limiter paces
 * the balancer's copies.
 */
import type { Clock } from '../../env/index.ts'
import { resolveConfigs, type ConfigLayer } from '../../metadata/config-resolution.ts'
import { includesReplica, throttleRateShape } from '../../metadata/config-throttles.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { Partition } from '../../replication/partition.ts'
import { RateLimiter } from '../../replication/rate-limiter.ts'
import type { ClusterImage, PartitionImage } from '../../metadata/cluster-image.ts'
import { balancerConfigOf } from '../../metadata/config-runtime.ts'
import type { ConfigEntries } from '../../metadata/config-table.ts'
import type { BalanceRun } from '../../metadata/management-records.ts'
import { targetsOf } from '../../placement/disk-room.ts'
import { MoveThrottle } from '../../replication/move-throttle.ts'

export class ReplicationThrottles {
  readonly #nodeId: number
  readonly #leader: RateLimiter
  readonly #follower: RateLimiter
  readonly #balancer: RateLimiter
  /** The partitions that the balancer copies to this broker, as `topicId:partition`. */
  #incoming: ReadonlySet<string> = new Set()
  #run: BalanceRun | null = null

  constructor(clock: Clock, nodeId: number) {
    this.#nodeId = nodeId
    this.#leader = new RateLimiter(clock, Infinity)
    this.#balancer = new RateLimiter(clock, Infinity)
    this.#follower = new RateLimiter(clock, Infinity)
  }

  /** Updates the balancer's incoming copies and its rate from a new image. Call it before that image's partitions are attached. */
  followBalancer(image: ClusterImage, staticEntries: ConfigEntries): void {
    const run = image.balanceRun
    if (run !== this.#run) {
      const moves = run?.moves.filter((move) => targetsOf(move).includes(this.#nodeId)) ?? []
      this.#incoming = new Set(moves.map(({ topicId, partitionId }) => `${topicId}:${partitionId}`))
      this.#run = run
    }
    if (run === null) return
    applyRate(
      this.#balancer,
      run.throttleBytesPerSecond || balancerConfigOf(image, staticEntries).throttleBytesPerSecond,
    )
  }

  attach(partition: Partition, config: TopicConfig, state: PartitionImage | undefined, minIsr: number): void {
    const { index } = partition
    // Do not throttle the copy of a partition that is below its minimum ISR, because it rejects writes until the copy is complete.
    const isThrottled =
      this.#incoming.has(`${partition.topicId}:${index}`) &&
      state?.addingReplicas.includes(this.#nodeId) === true &&
      state.isr.length >= minIsr
    partition.moveThrottle = isThrottled ? (partition.moveThrottle ?? new MoveThrottle(this.#balancer)) : null
    partition.leaderThrottle = includesReplica(config.leaderThrottledReplicas, index, this.#nodeId)
      ? this.#leader
      : null
    partition.followerThrottle = includesReplica(config.followerThrottledReplicas, index, this.#nodeId)
      ? this.#follower
      : null
  }

  /**
   * Applies the current rates and wakes the throttled replicas. Call it after every metadata change: a waiting replica may have a
   * new rate, have left the throttle list, or have joined the ISR.
   */
  update(brokerLayers: readonly ConfigLayer[]): void {
    const rates = resolveConfigs(throttleRateShape, brokerLayers)
    applyRate(this.#leader, rates.leaderThrottledRate)
    applyRate(this.#follower, rates.followerThrottledRate)
  }

  close(): void {
    this.#balancer.close()
    this.#leader.close()
    this.#follower.close()
  }
}

function applyRate(limiter: RateLimiter, bytesPerSecond: number): void {
  limiter.setRate(bytesPerSecond >= Number.MAX_SAFE_INTEGER ? Infinity : bytesPerSecond)
  limiter.wake()
}
