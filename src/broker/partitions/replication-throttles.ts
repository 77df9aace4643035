/**
 * Applies the replication throttle settings (KIP-73): one rate limiter for each side, attached to the partitions that
 * their topics list. replica-entry.ts enforces the leader's, replica-fetcher.ts the follower's.
 */
import type { Clock } from '../../env/index.ts'
import { resolveConfigs } from '../../metadata/config-resolution.ts'
import type { ConfigLayer } from '../../metadata/config-resolution.ts'
import { includesReplica, throttleRateShape } from '../../metadata/config-throttles.ts'
import type { TopicConfig } from '../../metadata/topic-config.ts'
import type { Partition } from '../../replication/partition.ts'
import { RateLimiter } from '../../replication/rate-limiter.ts'

export class ReplicationThrottles {
  readonly #nodeId: number
  readonly #leader: RateLimiter
  readonly #follower: RateLimiter

  constructor(clock: Clock, nodeId: number) {
    this.#nodeId = nodeId
    this.#leader = new RateLimiter(clock, Infinity)
    this.#follower = new RateLimiter(clock, Infinity)
  }

  attach(partition: Partition, config: TopicConfig): void {
    const { index } = partition
    partition.leaderThrottle = includesReplica(config.leaderThrottledReplicas, index, this.#nodeId)
      ? this.#leader
      : null
    partition.followerThrottle = includesReplica(config.followerThrottledReplicas, index, this.#nodeId)
      ? this.#follower
      : null
  }

  /** Call after every metadata change: a waiting replica may have a new rate, or have left the list or joined the ISR. */
  update(brokerLayers: readonly ConfigLayer[]): void {
    const rates = resolveConfigs(throttleRateShape, brokerLayers)
    applyRate(this.#leader, rates.leaderThrottledRate)
    applyRate(this.#follower, rates.followerThrottledRate)
  }

  close(): void {
    this.#leader.close()
    this.#follower.close()
  }
}

function applyRate(limiter: RateLimiter, bytesPerSecond: number): void {
  limiter.setRate(bytesPerSecond >= Number.MAX_SAFE_INTEGER ? Infinity : bytesPerSecond)
  limiter.wake()
}
