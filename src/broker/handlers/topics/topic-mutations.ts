/** CreateTopics, CreatePartitions and DeleteTopics: charges `controller_mutation_rate` (KIP-599), then calls the controller. */
import { ZERO_UUID } from '../../../bytes/uuid.ts'
import { outcomeOf, repeated } from '../../../controller/operation.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../../metadata/limits.ts'
import type { BrokerServices, Handler, RequestContext } from '../../services.ts'
import { askController, askControllerToGrow } from '../controller-requests.ts'
import { topicCollisionKey } from '../../../metadata/topic-name.ts'
import { fixedFactorOf } from '../../../metadata/replication-defaults.ts'

const THROTTLED = outcomeOf(
  'THROTTLING_QUOTA_EXCEEDED',
  'Cannot change the topic: controller_mutation_rate is exceeded. Retry later',
)

/** The first version of each API that supports THROTTLING_QUOTA_EXCEEDED. */
export const STRICT_SINCE_VERSION = { CreateTopics: 6, CreatePartitions: 3, DeleteTopics: 5 } as const

export const handleCreateTopics: Handler<'CreateTopics'> = async (services, request, context) => {
  const { numPartitions } = services.config
  const charges = new Charges(services, context, 'CreateTopics')
  const topics = request.topics.filter(
    (topic) =>
      request.validateOnly ||
      services.image().topicsByName.has(topic.name) ||
      charges.admit(
        topic.name,
        topic.assignments.length || (topic.numPartitions === -1 ? numPartitions : topic.numPartitions),
      ),
  )

  const response = await askControllerToGrow('CreateTopics')(
    services,
    { ...request, ...topicDefaultsOf(services.config), topics },
    context,
  )
  const created = response?.topics.filter(({ errorCode }) => errorCode === 0) ?? []
  const [topic] = repeated(created.map(({ name }) => topicCollisionKey(name)))
  if (topic !== undefined && !request.validateOnly)
    services.logger.warn(
      'Created topics that differ only in dots and underscores, which monitoring systems may confuse',
      { event: 'broker.topic_names_collide', topic },
    )
  return response && { ...response, topics: charges.settle(response.topics) }
}

/** This broker's defaults for a new topic, which the controller uses unless it has its own. 0 stands for none. */
export function topicDefaultsOf(
  config: BrokerServices['config'],
): Record<'defaultPartitions' | 'defaultReplicationFactor', number> {
  return {
    defaultPartitions: config.given.has('num.partitions') ? config.numPartitions : 0,
    defaultReplicationFactor: fixedFactorOf(config) ?? 0,
  }
}

export const handleCreatePartitions: Handler<'CreatePartitions'> = async (services, request, context) => {
  const charges = new Charges(services, context, 'CreatePartitions')
  const growing = request.topics.filter(
    ({ name, count }) => count > (services.image().topicsByName.get(name)?.partitions.length ?? 0),
  )
  const fixed = await services.findFixedTopics(growing.map(({ name }) => name))
  const refused = Array.from(fixed, ([name, cause]) => ({
    name,
    ...outcomeOf('POLICY_VIOLATION', `Cannot add partitions to the topic: ${cause}`),
  }))
  const topics = request.topics
    .filter(({ name }) => !fixed.has(name))
    .filter(
      ({ name, count }) =>
        request.validateOnly ||
        charges.admit(name, count - (services.image().topicsByName.get(name)?.partitions.length ?? count)),
    )
  const response = await askControllerToGrow('CreatePartitions')(services, { ...request, topics }, context)
  return response && { ...response, results: [...charges.settle(response.results), ...refused] }
}

export const handleDeleteTopics: Handler<'DeleteTopics'> = async (services, request, context) => {
  const { topicsByName, topicsById } = services.image()
  const charges = new Charges(services, context, 'DeleteTopics')
  const admit = (name: string | null, topicId: string): boolean => {
    const topic = name === null ? topicsById.get(topicId) : topicsByName.get(name)
    return topic === undefined || charges.admit(topic.name, topic.partitions.length, topic.id)
  }
  const topics = request.topics.filter(({ name, topicId }) => admit(name, topicId))
  const topicNames = request.topicNames.filter((name) => admit(name, ZERO_UUID))
  const response = await askController('DeleteTopics')(services, { ...request, topics, topicNames }, context)
  return response && { ...response, responses: charges.settle(response.responses) }
}

type Throttled = typeof THROTTLED & { readonly name: string; readonly topicId: string }

/**
 * The mutation quota charges of one request. They are made before the controller is called, so that concurrent requests cannot
 * spend the same allowance.
 */
class Charges {
  readonly #charge: (count: number) => boolean
  readonly #counts = new Map<string | null | undefined, number>()
  readonly #throttled = new Map<string, Throttled>()

  constructor({ quotas }: BrokerServices, context: RequestContext, api: keyof typeof STRICT_SINCE_VERSION) {
    this.#charge = (count) =>
      quotas.admitMutations(context, count, context.apiVersion >= STRICT_SINCE_VERSION[api])
  }

  admit(name: string, count: number, topicId = ZERO_UUID): boolean {
    if (this.#throttled.has(name)) return false
    // Do not charge for an invalid count or a duplicate topic, which the controller rejects with its own error.
    if (count <= 0 || count > PARTITIONS_PER_TOPIC_MAX || this.#counts.has(name)) return true
    if (this.#charge(count)) this.#counts.set(name, count)
    else this.#throttled.set(name, { name, topicId, ...THROTTLED })
    return this.#counts.has(name)
  }

  /** Refunds the charges of the topics that failed, and adds the throttled topics to the results. */
  settle<R extends { readonly name?: string | null | undefined; readonly errorCode?: number | undefined }>(
    results: readonly R[],
  ): (R | Throttled)[] {
    for (const { name, errorCode } of results) if (errorCode === 0) this.#counts.delete(name)
    for (const count of this.#counts.values()) this.#charge(-count)
    return [...results, ...this.#throttled.values()]
  }
}
