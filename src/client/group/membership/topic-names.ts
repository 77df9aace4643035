/**
 * Resolves topic IDs to names, because group assignments contain only IDs. An ID is never reused, so a cached name
 * stays valid. This file also has the warning about subscribed topics that do not exist.
 */
import { askAnyBroker } from '../../cluster/any-broker.ts'
import type { Cluster } from '../../cluster/cluster.ts'

export class TopicNames {
  readonly #cluster: Cluster
  readonly #names = new Map<string, string>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  get(topicId: string): string | undefined {
    return this.#names.get(topicId)
  }

  /**
   * Requests the names of the topic IDs that are not cached yet. An ID that the broker does not know stays unresolved.
   *
   * @throws {ClientError} As `askAnyBroker`.
   */
  async learn(topicIds: readonly string[], signal: AbortSignal): Promise<void> {
    const unknown = topicIds.filter((id) => !this.#names.has(id))
    if (unknown.length === 0) return
    const topics = unknown.map((topicId) => ({ topicId, name: null }))
    const response = await askAnyBroker(
      this.#cluster,
      'Metadata',
      () => ({ topics, allowAutoTopicCreation: false }),
      { signal },
    )
    for (const { topicId, name, errorCode } of response.topics)
      if (errorCode === 0 && name !== null) this.#names.set(topicId, name)
  }
}

/**
 * Logs a warning about subscribed topics that do not exist. That is not an error, because the group reads them once
 * they are created. Without the warning, however, a misspelled name would go unnoticed.
 *
 * @throws {ClientError} As `askAnyBroker`.
 */
export async function warnOfMissingTopics(
  cluster: Cluster,
  group: string,
  names: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const topics = names.map((name) => ({ name }))
  const body = { topics, allowAutoTopicCreation: false }
  const response = await askAnyBroker(cluster, 'Metadata', () => body, { signal })
  const missing = response.topics.filter(({ errorCode }) => errorCode !== 0).map(({ name }) => name)
  if (missing.length === 0) return
  cluster.ports.logger.warn('Cannot find subscribed topics; waiting for them to be created', {
    event: 'client.topics_missing',
    group,
    topics: missing.join(', '),
  })
}
