/**
 * Names of topics by their ids: assignments of groups name topics by id only. An id is never given twice, so what is known
 * stays true. And which of the names that a member has subscribed to are nobody's.
 */
import { askAnyBroker } from '../cluster/any-broker.ts'
import type { Cluster } from '../cluster/cluster.ts'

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
   * Asks for those that are not known yet. Ids that no broker knows (any more, or yet) stay unknown.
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
 * Tells of topics that a group is to read and nobody has. They are read once they are made, so that is no error; but a name with a
 * mistake in it would never be noticed.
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
