/**
 * Authorization of the APIs that describe, create and delete topics. A client without DESCRIBE gets the same response for a
 * topic name whether or not the topic exists (docs/development/faults.md X27).
 */
import { ZERO_UUID } from '../../../bytes/uuid.ts'
import { outcomeOf } from '../../../controller/operation.ts'
import type { ResponseInputOf } from '../../../protocol/apis.ts'
import { TOPIC_OPERATIONS } from '../authorized-operations.ts'
import { allowsAutoCreation, asksForAllTopics } from './metadata.ts'
import { namedOnce } from '../named-once.ts'
import type { Access } from '../../authorization/authorizer.ts'
import { clusterOperations } from '../cluster/cluster-rules.ts'
import { perItem, split, TOPIC_DENIED, UNKNOWN_ID, type Call, type Rules } from '../rule.ts'

type MetadataTopic = ResponseInputOf<'Metadata'>['topics'][number]
type DeletionResult = ResponseInputOf<'DeleteTopics'>['responses'][number]

export const topicRules: Rules<
  'Metadata' | 'DescribeTopicPartitions' | 'CreateTopics' | 'DeleteTopics' | 'CreatePartitions'
> = {
  async Metadata({ access, services, context }, request, next) {
    const isAll = asksForAllTopics(request, context)
    const creates = allowsAutoCreation(services, request, context)
    const { allowed, denied } = split(request.topics ?? [], ({ name, topicId }) => {
      // Topics requested by id are checked in the response.
      if (name === null || topicId !== ZERO_UUID) return null
      const isNew = creates && !services.image().topicsByName.has(name)
      const isAllowed = access.check('DESCRIBE', 'TOPIC', name) && (!isNew || mayCreate(access, name))
      return isAllowed ? null : hiddenTopic(name, ZERO_UUID)
    })
    const response = await next(isAll ? request : { ...request, topics: allowed })
    // Drop the response's topics if none was allowed: in version 0, the handler treats an empty list as a request for all topics.
    const described = isAll || allowed.length > 0 ? response.topics : []
    const topics = described.flatMap((topic): MetadataTopic[] => {
      const name = topic.name ?? ''
      if (isAll && !access.allows('DESCRIBE', 'TOPIC', name)) return []
      if (topic.errorCode === 0 && !access.check('DESCRIBE', 'TOPIC', name))
        return [hiddenTopic(null, topic.topicId ?? ZERO_UUID)]
      if (!request.includeTopicAuthorizedOperations) return [topic]
      return [{ ...topic, topicAuthorizedOperations: access.operations('TOPIC', name) & TOPIC_OPERATIONS }]
    })
    return {
      ...response,
      topics: [...topics, ...namedOnce(denied, ({ name }) => name ?? '')],
      ...(request.includeClusterAuthorizedOperations
        ? { clusterAuthorizedOperations: clusterOperations(access) }
        : {}),
    }
  },

  // The handler skips hidden topics itself, because they must not fill a page or appear in the cursor.
  async DescribeTopicPartitions({ access }, request, next) {
    const response = await next(request)
    const described = response.topics
      .filter(({ name }) => access.allows('DESCRIBE', 'TOPIC', name ?? ''))
      .map((topic) => ({
        ...topic,
        topicAuthorizedOperations: access.operations('TOPIC', topic.name ?? '') & TOPIC_OPERATIONS,
      }))
    const denied = namedOnce(request.topics, ({ name }) => name)
      .filter(
        ({ name }) => name >= (request.cursor?.topicName ?? '') && !access.check('DESCRIBE', 'TOPIC', name),
      )
      .map(({ name }) => hiddenTopic(name, ZERO_UUID))
    return { ...response, topics: [...described, ...denied] }
  },

  CreateTopics: async ({ access }, request, next) => ({
    topics: await perItem(
      request.topics,
      ({ name }) => (mayCreate(access, name) ? null : { name, ...TOPIC_DENIED }),
      async (topics) =>
        (await next({ ...request, topics })).topics.map((topic) =>
          topic.errorCode !== 0 || access.allows('DESCRIBE_CONFIGS', 'TOPIC', topic.name)
            ? topic
            : {
                ...topic,
                topicConfigErrorCode: TOPIC_DENIED.errorCode,
                numPartitions: -1,
                replicationFactor: -1,
                configs: [],
              },
        ),
    ),
  }),

  async DeleteTopics(call, request, next) {
    if (call.access.allows('DELETE', 'CLUSTER')) return next(request)
    const names = split(request.topicNames, (name) => denyDeletionByName(call, name))
    const topics = split(request.topics, ({ name, topicId }) =>
      name === null ? denyDeletionById(call, topicId) : denyDeletionByName(call, name),
    )
    const denied = [...names.denied, ...topics.denied]
    if (names.allowed.length + topics.allowed.length === 0) return { responses: denied }
    const { responses } = await next({ ...request, topicNames: names.allowed, topics: topics.allowed })
    return { responses: [...responses, ...denied] }
  },

  CreatePartitions: async ({ access }, request, next) => ({
    results: await perItem(
      request.topics,
      ({ name }) => (access.check('ALTER', 'TOPIC', name) ? null : { name, ...TOPIC_DENIED }),
      async (topics) => (await next({ ...request, topics })).results,
    ),
  }),
}

function mayCreate(access: Access, name: string): boolean {
  return access.allows('CREATE', 'CLUSTER') || access.check('CREATE', 'TOPIC', name)
}

function hiddenTopic(
  name: string | null,
  topicId: string,
): { errorCode: number; name: string | null; topicId: string; partitions: never[] } {
  return { errorCode: TOPIC_DENIED.errorCode, name, topicId, partitions: [] }
}

function denyDeletionByName({ access, services }: Call, name: string): DeletionResult | null {
  if (!access.check('DESCRIBE', 'TOPIC', name)) return { name, ...TOPIC_DENIED }
  if (access.check('DELETE', 'TOPIC', name)) return null
  const exists = services.image().topicsByName.has(name)
  return { name, ...(exists ? TOPIC_DENIED : outcomeOf('UNKNOWN_TOPIC_OR_PARTITION', null)) }
}

function denyDeletionById({ access, services }: Call, topicId: string): DeletionResult | null {
  const name = services.image().topicsById.get(topicId)?.name
  if (name === undefined) return { name: null, topicId, ...UNKNOWN_ID }
  if (access.check('DELETE', 'TOPIC', name)) return null
  return { name: access.allows('DESCRIBE', 'TOPIC', name) ? name : null, topicId, ...TOPIC_DENIED }
}
