/**
 * Finds, in the background, the partitions of a consumer's topics and the offsets at which they start.
 *
 * Invariant: one attempt runs at a time. A change during an attempt starts another one after it.
 */
import { AssignedPartition } from './assigned-partition.ts'
import { RETRY, retry } from '../retry.ts'
import { toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { ConsumerConfig } from './consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { Fetcher } from './fetcher.ts'
import type { OffsetQuery } from '../offset-lookup.ts'
import { lookUpOffsets } from '../offset-lookup.ts'
import type { LookUp } from './start-lookup.ts'
import { lookUpStarts } from './start-lookup.ts'
import { tryRefresh } from '../cluster/stale-metadata.ts'
import type { TopicMatcher } from './topic-matcher.ts'

type ResolverConfig = Pick<
  ConsumerConfig<never, never>,
  'from' | 'isReadCommitted' | 'partitionBytesMax' | 'untilEnd'
>

/** The consumer, which owns the assignment. */
interface ResolverHost {
  readonly fetcher: Fetcher
  /** Aborted when the consumer closes. */
  readonly signal: AbortSignal
  partitions(): readonly AssignedPartition[]
  add(partition: AssignedPartition): void
  /** Returns true if the consumer continues without the topic. */
  dropIfDeleted(topic: string, error: unknown): boolean
  /** An attempt has succeeded or failed. */
  onResolved(): void
}

export class PositionResolver {
  readonly #cluster: Cluster
  readonly #config: ResolverConfig
  readonly #topics: TopicMatcher
  readonly #host: ResolverHost
  /** Finding out where to begin: the topics' partitions, and positions by time or end. */
  #starting: Promise<void> | null = null
  #mustStartAgain = false
  /** The application has changed what is to be found out: an error of the attempt under way does not count. */
  #isStartOutdated = false
  #startError: Error | null = null
  #isStartErrorReported = false
  #hasFoundTopics = false

  constructor(cluster: Cluster, config: ResolverConfig, topics: TopicMatcher, host: ResolverHost) {
    this.#cluster = cluster
    this.#config = config
    this.#topics = topics
    this.#host = host
  }

  /** The attempt in progress, which never rejects; or null. */
  get attempt(): Promise<void> | null {
    return this.#starting
  }

  throwIfFailed(): void {
    if (this.#startError === null) return
    this.#isStartErrorReported = true
    throw this.#startError
  }

  /** A call after a reported failure tries again: the topic may exist by now. */
  retryIfReported(): void {
    if (this.#startError !== null && this.#isStartErrorReported) this.start()
  }

  metadataChanged(): void {
    for (const { topic } of this.#host.partitions()) this.#cluster.findTopic(topic) // it is in use, also while nothing is fetched
    if (this.#hasFoundTopics && this.#starting === null && this.#newPartitions().length > 0) this.start()
    this.#host.fetcher.schedule()
  }

  /** Partitions of the consumer's topics that it does not have. */
  #newPartitions(): TopicPartition[] {
    return this.#topics.names.flatMap((topic) => {
      const known = this.#host.partitions().filter((one) => one.topic === topic).length
      const { partitions = [] } = this.#cluster.findTopic(topic) ?? {}
      return partitions.slice(known).map(({ partition }) => ({ topic, partition }))
    })
  }

  /** After a seek or a new assignment: a failure of the attempt in progress no longer counts. */
  restart(): void {
    this.#isStartOutdated = this.#starting !== null
    this.start()
  }

  /** Finds out what is not known yet, in the background. */
  start(): void {
    if (this.#host.signal.aborted) return
    if (this.#starting !== null) {
      this.#mustStartAgain = true
      return
    }
    this.#startError = null
    this.#isStartErrorReported = false
    this.#mustStartAgain = false
    this.#starting = this.#findStarts()
      .catch((thrown: unknown) => {
        if (!this.#isStartOutdated) this.#startError = toError(thrown)
      })
      .finally(() => {
        this.#starting = null
        this.#isStartOutdated = false
        if (this.#mustStartAgain && this.#startError === null) this.start()
        this.#host.fetcher.assign(this.#host.partitions())
        this.#host.onResolved()
      })
  }

  async #findStarts(): Promise<void> {
    const signal = this.#host.signal
    const { clock } = this.#cluster.ports
    const { requestTimeoutMs } = this.#cluster.config
    if (this.#topics.needsStart) await this.#topics.start()
    let isCached =
      !this.#hasFoundTopics && this.#topics.names.some((topic) => this.#cluster.countPartitions(topic) > 0)
    const attempt = async (): Promise<undefined | typeof RETRY> => {
      // Each time anew: `assign` may have brought other topics meanwhile.
      const deadlineMs = clock.monotonicMs() + requestTimeoutMs
      for (const topic of new Set([
        ...this.#topics.names,
        ...this.#host.partitions().map((one) => one.topic),
      ])) {
        try {
          await this.#cluster.topic(topic, { mayCreate: false, deadlineMs, signal })
        } catch (error) {
          if (!this.#host.dropIfDeleted(topic, error)) throw error
        }
      }
      this.#addPartitions()
      if (!isCached) this.#hasFoundTopics = true
      this.#host.fetcher.assign(this.#host.partitions()) // those that know where they begin need not wait for the others
      const { untilEnd } = this.#config
      const lookUp: LookUp = (queries) => this.lookUp(queries, signal)
      if (!(await lookUpStarts(this.#cluster, this.#host.partitions(), untilEnd, lookUp, signal))) {
        if (!isCached) return
        // After the first lookup, so that `from: 'end'` is fixed as early as possible.
        await tryRefresh(this.#cluster, { deadlineMs, signal })
        isCached = false
        return attempt()
      }
      isCached = false // a failed lookup refreshes metadata
      return RETRY
    }
    await retry(
      this.#cluster,
      { attempted: 'Cannot start to consume', signal, mayRetry: () => false },
      attempt,
    )
  }

  /** Takes on new partitions; those added later are read from the beginning. */
  #addPartitions(): void {
    const from = this.#hasFoundTopics ? 'beginning' : this.#config.from
    for (const one of this.#newPartitions())
      this.#host.add(new AssignedPartition(one, from, this.#config.partitionBytesMax))
  }

  lookUp(queries: readonly OffsetQuery[], signal: AbortSignal | undefined): ReturnType<typeof lookUpOffsets> {
    const deadlineMs = this.#cluster.ports.clock.monotonicMs() + this.#cluster.config.requestTimeoutMs
    const { isReadCommitted } = this.#config
    return queries.length === 0
      ? Promise.resolve([])
      : lookUpOffsets(this.#cluster, queries, { isReadCommitted, deadlineMs, signal })
  }
}
