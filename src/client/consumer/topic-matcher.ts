/**
 * Tracks the topics of a consumer without a group. If the consumer has regular expressions, it lists the cluster's
 * topics periodically.
 *
 * A listing only adds topics, and never removes one. A lagging broker may omit a topic that exists, and removing that
 * topic would discard the consumer's positions in it.
 */
import { pause } from '../abortable-waits.ts'
import { ClientError, toError } from '../client-error.ts'
import { askAnyBroker } from '../cluster/any-broker.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { isDenial } from '../cluster/denial.ts'
import type { TopicSelection } from './topic-selection.ts'

/**
 * The time between topic listings, in ms, unless `metadataMaxAgeMs` is shorter. Each listing returns the metadata of
 * every topic.
 */
const LIST_INTERVAL_MS = 30_000

export class TopicMatcher {
  readonly #cluster: Cluster
  readonly #selection: TopicSelection
  readonly #signal: AbortSignal
  readonly #onAdded: () => void
  readonly #matched = new Set<string>()
  /** Stops the periodic listings when it is aborted; null while they are not running. */
  #polling: AbortController | null = null

  /** @param signal - Stops the topic listings permanently when it is aborted. */
  constructor(cluster: Cluster, selection: TopicSelection, signal: AbortSignal, onAdded: () => void) {
    this.#cluster = cluster
    this.#selection = selection
    this.#signal = signal
    this.#onAdded = onAdded
  }

  /** Whether the consumer was given neither topic names nor patterns. */
  get isEmpty(): boolean {
    return this.#selection.names.length + this.#selection.patterns.length === 0
  }

  get names(): readonly string[] {
    return [...this.#selection.names, ...this.#matched]
  }

  /** Whether only a pattern selects the topic. */
  isMatched(topic: string): boolean {
    return this.#matched.has(topic)
  }

  get needsStart(): boolean {
    return this.#selection.patterns.length > 0 && this.#polling === null
  }

  /**
   * Lists the topics once, and then periodically in the background.
   *
   * @throws {ClientError} If no broker responds.
   */
  async start(): Promise<void> {
    await this.#list()
    this.#polling = new AbortController()
    void this.#poll(this.#polling.signal)
  }

  /** Stops the periodic listings until the next `start`. */
  stop(): void {
    this.#polling?.abort()
    this.#polling = null
  }

  /**
   * Forgets a topic that only a pattern selected, if `error` shows that the topic was deleted. Returns whether it was
   * forgotten.
   */
  dropIfDeleted(topic: string, error: unknown): boolean {
    return isUnknownTopic(error) && this.#matched.delete(topic)
  }

  async #poll(stopped: AbortSignal): Promise<void> {
    const { ports, config } = this.#cluster
    for (;;) {
      try {
        await pause(
          ports.clock,
          Math.min(LIST_INTERVAL_MS, config.metadataMaxAgeMs),
          'Cannot list topics',
          this.#signal,
          stopped,
        )
        if (stopped.aborted) return
        const isAdded = await this.#list()
        if (this.#polling?.signal !== stopped) return
        if (isAdded) this.#onAdded()
      } catch (thrown) {
        if (this.#signal.aborted || stopped.aborted) return
        if (isDenial(thrown)) {
          // Stop polling after a SASL or TLS failure. No topic was added, but `onAdded` makes the consumer call `start`
          // again. That call repeats the listing, and its error reaches the application.
          this.#polling = null
          this.#onAdded()
          return
        }
        this.#cluster.outageLog.warn('Cannot list the topics that match a pattern; retrying', {
          event: 'client.list_topics_retry',
          error: toError(thrown),
        })
      }
    }
  }

  /** Lists the cluster's topics, and adds those that match a pattern. Returns whether any topic was added. */
  async #list(): Promise<boolean> {
    const body = { topics: null, allowAutoTopicCreation: false }
    const { topics } = await askAnyBroker(this.#cluster, 'Metadata', () => body, { signal: this.#signal })
    const { names, patterns } = this.#selection
    const countBefore = this.#matched.size
    for (const { name, isInternal } of topics) {
      if (name === null || isInternal || names.includes(name)) continue
      // Unlike `test`, `search` ignores the `lastIndex` of a global pattern.
      if (patterns.some((pattern) => name.search(pattern) >= 0)) this.#matched.add(name)
    }
    return this.#matched.size > countBefore
  }
}

export function isUnknownTopic(error: unknown): boolean {
  return (
    error instanceof ClientError && ['UNKNOWN_TOPIC_OR_PARTITION', 'UNKNOWN_TOPIC_ID'].includes(error.code)
  )
}
