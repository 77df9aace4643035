/** Authorization of the share group APIs, as in Kafka. */
import { ZERO_UUID } from '../../../bytes/uuid.ts'
import type { ResponseInputOf } from '../../../protocol/apis.ts'
import { GROUP_OPERATIONS } from '../../../broker/handlers/authorized-operations.ts'
import { priorityTopic } from '../../../queue-model/queue-topics.ts'
import type { ShareApi } from './share-apis.ts'
import { shareGroupFailures } from '../coordinator/share-group-requests.ts'
import {
  checkSubscription,
  failPartitions,
  GROUP_DENIED,
  perItem,
  split,
  TOPIC_DENIED,
  whileAllowed,
  type Rules,
} from '../../../broker/handlers/rule.ts'

const SESSION_DENIED = { ...GROUP_DENIED, acquisitionLockTimeoutMs: 0, responses: [] }

export const shareRules: Rules<ShareApi> = {
  ShareGroupHeartbeat({ access }, request, next) {
    if (!access.check('READ', 'GROUP', request.groupId)) return shareGroupFailures.heartbeat(GROUP_DENIED)
    const denial = checkSubscription(access, request.subscribedTopicNames)
    return denial === null ? next(request) : shareGroupFailures.heartbeat(denial)
  },

  // A session has partitions that the request does not name, so the handlers check READ on each topic.
  ShareFetch: ({ access }, request, next) =>
    whileAllowed(
      access,
      (current) => request.groupId === null || current.check('READ', 'GROUP', request.groupId),
      () => next(request),
      () => SESSION_DENIED,
    ),
  ShareAcknowledge: ({ access }, request, next) =>
    request.groupId === null || access.check('READ', 'GROUP', request.groupId)
      ? next(request)
      : SESSION_DENIED,

  async ShareGroupDescribe({ access }, request, next) {
    const { allowed, denied } = split(request.groupIds, (id) =>
      access.check('DESCRIBE', 'GROUP', id) ? null : shareGroupFailures.describe(id, GROUP_DENIED),
    )
    const { groups } = await next({ ...request, groupIds: allowed })
    const described = groups.map((group) => {
      const topics = group.members.flatMap(({ assignment }) => assignment.topicPartitions)
      if (!topics.every(({ topicName }) => access.check('DESCRIBE', 'TOPIC', topicName)))
        return shareGroupFailures.describe(group.groupId, TOPIC_DENIED)
      if (!request.includeAuthorizedOperations || group.errorCode !== 0) return group
      return { ...group, authorizedOperations: access.operations('GROUP', group.groupId) & GROUP_OPERATIONS }
    })
    return { groups: [...denied, ...described] }
  },

  async DescribeShareGroupOffsets({ access }, request, next) {
    const listingAll = new Set(
      request.groups.filter(({ topics }) => topics === null).map(({ groupId }) => groupId),
    )
    const hide = ({ emptyDeadLetterTopic = '', ...group }: GroupOffsets): GroupOffsets => {
      const topics = listingAll.has(group.groupId)
        ? group.topics.filter(({ topicName }) => access.allows('DESCRIBE', 'TOPIC', topicName))
        : group.topics.map((topic) =>
            access.check('DESCRIBE', 'TOPIC', topic.topicName)
              ? topic
              : {
                  ...failPartitions(topic, { startOffset: -1, leaderEpoch: 0, ...TOPIC_DENIED }),
                  topicId: ZERO_UUID,
                },
          )
      // A queue keeps its position in the topic of a removed priority, which hides nothing while it has no jobs.
      const isSpare = ({ topicName, partitions }: GroupOffsets['topics'][number]): boolean =>
        topicName.startsWith(priorityTopic(group.groupId, '')) && partitions.every(({ lag }) => lag === 0)
      const hidden = listingAll.has(group.groupId) ? group.topics.filter((one) => !topics.includes(one)) : []
      return {
        ...group,
        topics,
        ...(!hidden.every(isSpare) && { hasHiddenTopics: true }),
        ...(emptyDeadLetterTopic !== '' &&
          access.allows('DESCRIBE_CONFIGS', 'GROUP', group.groupId) &&
          access.allows('DESCRIBE', 'TOPIC', emptyDeadLetterTopic) && { emptyDeadLetterTopic }),
      }
    }
    return {
      groups: await perItem(
        request.groups,
        ({ groupId }) =>
          access.check('DESCRIBE', 'GROUP', groupId)
            ? null
            : shareGroupFailures.describeOffsets(groupId, GROUP_DENIED),
        async (groups) => (await next({ groups })).groups.map(hide),
      ),
    }
  },

  async AlterShareGroupOffsets({ access }, request, next) {
    if (!access.check('READ', 'GROUP', request.groupId)) return shareGroupFailures.changeOffsets(GROUP_DENIED)
    const { allowed, denied } = split(request.topics, (topic) =>
      access.check('READ', 'TOPIC', topic.topicName)
        ? null
        : { ...failPartitions(topic, TOPIC_DENIED), topicId: ZERO_UUID },
    )
    const response = await next({ ...request, topics: allowed })
    return response.errorCode === 0
      ? { ...response, responses: [...denied, ...response.responses] }
      : response
  },

  async DeleteShareGroupOffsets({ access }, request, next) {
    if (!access.check('DELETE', 'GROUP', request.groupId))
      return shareGroupFailures.changeOffsets(GROUP_DENIED)
    const { allowed, denied } = split(request.topics, ({ topicName }) =>
      access.check('READ', 'TOPIC', topicName) ? null : { topicName, topicId: ZERO_UUID, ...TOPIC_DENIED },
    )
    const response = await next({ ...request, topics: allowed })
    return response.errorCode === 0
      ? { ...response, responses: [...denied, ...response.responses] }
      : response
  },
}

type GroupOffsets = ResponseInputOf<'DescribeShareGroupOffsets'>['groups'][number]
