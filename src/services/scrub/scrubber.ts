/**
 * Schedules the background scrub of a broker: a pass over all replicas at each interval, one at a time and at a bounded rate,
 * and retries for those that are still corrupt. Control plane.
 *
 * Progress is not stored. A pass starts soon after startup and at a random replica, so that a broker that restarts more often
 * than a pass takes still covers all of them.
 */
import { sleep } from '../../base/wait.ts'
import type { NodeParts } from '../../broker/service.ts'
import type { Env } from '../../env/index.ts'
import { ScrubInterrupted } from '../../log/scrub/segment-cursor.ts'
import type { Partition } from '../../replication/partition.ts'
import { type PartitionScrubPorts, scrubPartition } from './partition-scrub.ts'
import { RemoteReplica } from './replica-reads.ts'
import { scrubFamilies, ScrubCounters } from './scrub-metrics.ts'
import type { MetricFamily } from '../../base/metric-family.ts'

/** The delay before the first pass, which leaves the disk to recovery and catch-up after a restart. */
const FIRST_PASS_MS = 10 * 60_000
/** The interval between checks for due work, and the first backoff of a retry. */
const TICK_MS = 60_000
const RETRY_MS_MAX = 60 * 60_000
/** Every read counts as at least this many bytes, so that tiny segments do not cause a burst of seeks. */
const READ_COST_BYTES_MIN = 4096

export type ScrubberOptions = Pick<NodeParts, 'config' | 'partitions' | 'image' | 'calls' | 'onDefect'>

interface Retry {
  /** When the retry is due, on the monotonic clock. */
  readonly dueMs: number
  readonly backoffMs: number
}

export class Scrubber {
  readonly #env: Pick<Env, 'clock' | 'random' | 'logger'>
  readonly #options: ScrubberOptions
  readonly #counters = new ScrubCounters()
  readonly #ports: PartitionScrubPorts
  readonly #stopping = new AbortController()
  readonly #tickMs: number
  /** Replicas that are corrupt, or whose scrub was interrupted. */
  readonly #retries = new WeakMap<Partition, Retry>()
  #nextRetriesMs = 0

  constructor(env: Pick<Env, 'clock' | 'random' | 'logger'>, options: ScrubberOptions) {
    this.#env = env
    this.#options = options
    this.#tickMs = Math.min(TICK_MS, options.config.scrubIntervalMs)
    this.#ports = {
      logger: env.logger,
      counters: this.#counters,
      throttle: (bytes, signal) => this.#throttle(bytes, signal),
      replicasOf: (partition) => this.#replicasOf(partition),
    }
  }

  start(): void {
    if (!this.#options.config.isScrubEnabled) return
    this.#run().catch((error: unknown) => {
      if (!(error instanceof ScrubInterrupted)) this.#options.onDefect(error as Error)
    })
  }

  /** Stops scrubbing. A repair in progress ends before its log closes. */
  stop(): void {
    this.#stopping.abort()
  }

  metrics(): MetricFamily[] {
    let unrepairedCount = 0
    this.#options.partitions.forEach(({ log }) => (unrepairedCount += log.scrub.faults.length))
    return scrubFamilies(this.#counters, unrepairedCount)
  }

  /** Ends only by throwing: `ScrubInterrupted` after `stop`. */
  async #run(): Promise<never> {
    const { clock } = this.#env
    const { scrubIntervalMs } = this.#options.config
    let nextPassMs = clock.monotonicMs() + Math.min(FIRST_PASS_MS, scrubIntervalMs)
    for (;;) {
      await this.#sleep(this.#tickMs)
      await this.#retryDue()
      if (clock.monotonicMs() < nextPassMs) continue
      nextPassMs = clock.monotonicMs() + scrubIntervalMs
      await this.#pass()
    }
  }

  async #pass(): Promise<void> {
    const { clock, random, logger } = this.#env
    const startMs = clock.monotonicMs()
    const { readBytes } = this.#counters
    const partitions = [...this.#options.partitions.partitions()]
    const first = partitions.length > 1 ? random.below(partitions.length) : 0
    for (const partition of [...partitions.slice(first), ...partitions.slice(0, first)]) {
      await this.#scrub(partition, 'all')
      await this.#retryDue()
    }
    this.#counters.passCount++
    logger.info('Finished a scrub pass', {
      event: 'scrub.pass_finished',
      replicas: partitions.length,
      bytes: this.#counters.readBytes - readBytes,
      durationMs: Math.round(clock.monotonicMs() - startMs),
    })
  }

  /**
   * Retries the replicas whose backoff has ended. It also scrubs logs in which a read found corruption that no in-sync replica
   * could replace.
   */
  async #retryDue(): Promise<void> {
    const { clock } = this.#env
    if (clock.monotonicMs() < this.#nextRetriesMs) return
    for (const partition of [...this.#options.partitions.partitions()]) {
      const { damage, scrub } = partition.log
      const dueMs = this.#retries.get(partition)?.dueMs ?? (damage === null ? Infinity : 0)
      if (clock.monotonicMs() < dueMs) continue
      await this.#scrub(partition, damage === null && scrub.faults.length > 0 ? 'faults' : 'all')
    }
    this.#nextRetriesMs = clock.monotonicMs() + this.#tickMs
  }

  async #scrub(partition: Partition, scope: 'all' | 'faults'): Promise<void> {
    const { log } = partition
    if (partition.stopped !== null || log.config.durability === 'memory') return
    const isValid = await scrubPartition(this.#ports, partition, scope)
    if (this.#stopping.signal.aborted) throw new ScrubInterrupted()
    if (isValid && log.damage === null) {
      this.#retries.delete(partition)
      return
    }
    const previous = this.#retries.get(partition)
    const backoffMs = previous === undefined ? this.#tickMs : Math.min(2 * previous.backoffMs, RETRY_MS_MAX)
    this.#retries.set(partition, { dueMs: this.#env.clock.monotonicMs() + backoffMs, backoffMs })
  }

  #replicasOf(partition: Partition): RemoteReplica[] {
    const { calls, config } = this.#options
    const image = this.#options.image()
    if (calls.isAlone) return []
    const replicas = image.topicsById.get(partition.topicId)?.partitions[partition.index]?.replicas ?? []
    return replicas
      .filter((id) => id !== config.nodeId && image.brokers.get(id)?.isFenced === false)
      .map((id) => new RemoteReplica(calls, id, partition))
  }

  #throttle(bytes: number, signal?: AbortSignal): Promise<void> {
    this.#counters.readBytes += bytes
    const seconds = Math.max(bytes, READ_COST_BYTES_MIN) / this.#options.config.scrubBytesPerSecond
    return this.#sleep(seconds * 1000, signal)
  }

  /** @throws {ScrubInterrupted} After `stop`. */
  async #sleep(ms: number, signal?: AbortSignal): Promise<void> {
    const { signal: stopping } = this.#stopping
    if (!stopping.aborted) await sleep(this.#env.clock, ms, stopping, signal)
    if (stopping.aborted) throw new ScrubInterrupted()
  }
}
