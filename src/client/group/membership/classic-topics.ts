/**
 * Polls topic metadata for a member of a classic group. The coordinator of such a group neither watches metadata nor
 * evaluates patterns, so the member must notice new topics and partitions itself.
 */
import { askAnyBroker } from '../../cluster/any-broker.ts'
import { errorCode } from '../../../protocol/errors.ts'
import { brokerError, ClientError, toError } from '../../client-error.ts'
import type { Cluster } from '../../cluster/cluster.ts'
import type { SubscriptionFields } from '../group-options.ts'

/**
 * The time between metadata lookups, in ms, unless `metadataMaxAgeMs` is shorter. `NAMES_INTERVAL_MS` applies if the
 * subscription has only topic names. `PATTERN_INTERVAL_MS` applies if it has a pattern, and is longer because each
 * lookup then lists every topic of the cluster.
 */
const NAMES_INTERVAL_MS = 10_000
const PATTERN_INTERVAL_MS = 30_000
/** The timeout of a metadata lookup at one broker, in ms. It is short because a lookup delays the next heartbeat. */
const LOOKUP_TIMEOUT_MS = 5_000
const TOPIC_DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')

interface Topic {
  readonly topicId: string
  readonly partitionCount: number
  readonly isInternal: boolean
}

export class ClassicTopics {
  readonly #cluster: Cluster
  #known = new Map<string, Topic>()
  #subscription: SubscriptionFields | null = null
  #subscribed: ReadonlySet<string> = new Set()
  #dueAtMs = -Infinity

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  /** The topics subscribed by name, plus those that matched a pattern at the last lookup. */
  get subscribed(): ReadonlySet<string> {
    return this.#subscribed
  }

  /** The subscription of the last lookup; null before the first. */
  get subscription(): SubscriptionFields | null {
    return this.#subscription
  }

  find(name: string): Topic | undefined {
    return this.#known.get(name)
  }

  /** The partition counts of the given topics. Topics that do not exist are left out. */
  countsOf(names: Iterable<string>): Map<string, number> {
    return new Map(
      [...names].flatMap((name) => {
        const topic = this.#known.get(name)
        return topic === undefined ? [] : [[name, topic.partitionCount]]
      }),
    )
  }

  isDue(subscription: SubscriptionFields): boolean {
    return subscription !== this.#subscription || this.#cluster.ports.clock.monotonicMs() >= this.#dueAtMs
  }

  /**
   * Requests the metadata of the subscribed topics, and evaluates the patterns.
   *
   * @param others - Further topics to look up.
   * @throws {ClientError} As `askAnyBroker`; `CLIENT_BAD_ARGUMENT`; `TOPIC_AUTHORIZATION_FAILED` for a topic that is subscribed by name.
   */
  async lookUp(
    subscription: SubscriptionFields,
    others: Iterable<string>,
    signal: AbortSignal,
  ): Promise<void> {
    const { ports, config } = this.#cluster
    const patterns = subscription.patterns.map((one) => (typeof one === 'string' ? fromRe2(one) : one))
    const names = [...new Set([...subscription.subscribedTopicNames, ...others])]
    const options = { signal, timeoutMs: LOOKUP_TIMEOUT_MS }
    const describe = async (wanted: readonly string[] | null) => {
      const body = { topics: wanted?.map((name) => ({ name })) ?? null, allowAutoTopicCreation: false }
      return (await askAnyBroker(this.#cluster, 'Metadata', () => body, options)).topics
    }
    const topics = await describe(patterns.length > 0 ? null : names)
    const named = subscription.subscribedTopicNames
    // A list of all topics leaves out those that the user may not describe.
    const missing =
      patterns.length > 0 ? named.filter((name) => !topics.some((one) => one.name === name)) : []
    for (const { name, errorCode: code } of missing.length > 0 ? await describe(missing) : topics)
      if (code === TOPIC_DENIED && name !== null && named.includes(name))
        throw brokerError(`Cannot subscribe to topic '${name}'`, code, null, { topic: name })
    this.#known = new Map()
    for (const { name, topicId, isInternal, partitions } of topics)
      if (name !== null && partitions.length > 0)
        this.#known.set(name, { topicId, isInternal, partitionCount: partitions.length })
    const matching = [...this.#known]
      .filter(
        ([name, { isInternal }]) => !isInternal && patterns.some((pattern) => name.search(pattern) >= 0),
      )
      .map(([name]) => name)
    this.#subscribed = new Set([...subscription.subscribedTopicNames, ...matching].sort())
    this.#subscription = subscription
    const intervalMs = patterns.length > 0 ? PATTERN_INTERVAL_MS : NAMES_INTERVAL_MS
    this.#dueAtMs = ports.clock.monotonicMs() + Math.min(intervalMs, config.metadataMaxAgeMs)
  }
}

/**
 * Compiles an RE2 pattern to a `RegExp` that matches whole names. It supports the syntax that RE2 and JavaScript share,
 * and a leading `(?i)`.
 */
function fromRe2(pattern: string): RegExp {
  const source = pattern.replace(/^\(\?i\)/, '')
  try {
    // Reject RE2-only syntax, which JavaScript would accept with a different meaning.
    if (/\[\[:|\\[AzQpP]/.test(source)) throw new Error('it has syntax that only RE2 supports')
    return new RegExp(`^(?:${new RegExp(source).source})$`, source === pattern ? '' : 'i')
  } catch (cause) {
    const message = `Cannot use the pattern '${pattern}' in a classic group: ${toError(cause).message}; pass a RegExp`
    throw new ClientError('CLIENT_BAD_ARGUMENT', message, { cause })
  }
}
