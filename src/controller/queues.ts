/**
 * CommitQueue: creates, configures and deletes the topics and the group configs of one queue, all or nothing. The broker that sends it has
 * planned and authorized the change on its own image, so it is refused if the controller's image differs in anything that the plan has read.
 */
import { crc32c } from '../bytes/crc32c.ts'

import {
  configsOf,
  TOPIC_RESOURCE,
  type ClusterImage,
  type ConfigResource,
} from '../metadata/cluster-image.ts'
import { DELETE_OPERATION, SET_OPERATION } from '../metadata/config-codes.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { CONSUMER_OFFSETS_TOPIC } from '../metadata/topic-name.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import { incrementalAlterConfigs } from './configs.ts'
import { imageAfter, outcomeOf, SUCCESS, type Decision, type Operation, type Outcome } from './operation.ts'
import { createTopics, deleteTopics } from './topics.ts'

type Request = RequestOf<'CommitQueue'>
type Response = ResponseOf<'CommitQueue'>

export const commitQueue: Operation<Request, Response> = {
  decide(request, context) {
    const { image } = context
    const shard = image.topicsByName.get(CONSUMER_OFFSETS_TOPIC)?.partitions[request.shard]
    // A deletion that a former coordinator sent must not remove the settings of the queue that its successor has created since.
    if (request.shard >= 0 && shard?.leaderEpoch !== request.shardEpoch)
      return refusal(outcomeOf('NOT_COORDINATOR', null))
    const hasChanged = request.seen.some(
      ({ resourceType, resourceName: name, digest }) =>
        digestOf(image, { type: resourceType as ConfigResource['type'], name }) !== digest,
    )
    if (hasChanged) return refusal(outcomeOf('INVALID_UPDATE_VERSION', null))

    const creation = createTopics.decide(creationOf(request), context)
    const uncreated = creation.response.topics.find(({ errorCode }) => errorCode !== 0)
    if (uncreated !== undefined) return refusal(uncreated, uncreated.name)
    let records: readonly MetadataRecordInput[] = creation.records
    for (const resource of resourcesOf(request)) {
      const change = incrementalAlterConfigs.decide(
        { resources: [resource], validateOnly: false },
        { ...context, image: imageAfter(image, records) },
      )
      const outcome = change.response.responses[0]!
      if (outcome.errorCode !== 0 && !resource.isOptional)
        return refusal(outcome, resource.resourceType === TOPIC_RESOURCE ? resource.resourceName : null)
      records = records.concat(change.records)
    }
    const topics = request.deletedTopicIds.map((topicId) => ({ name: null, topicId }))
    const deletion = deleteTopics.decide({ topics, topicNames: [], timeoutMs: 0 }, context)
    const undeleted = deletion.response.responses.find(({ errorCode }) => errorCode !== 0)
    if (undeleted !== undefined) return refusal(undeleted, image.topicsById.get(undeleted.topicId)?.name)
    return {
      records: request.validateOnly ? [] : records.concat(deletion.records),
      response: { ...SUCCESS, errorTopic: null },
    }
  },

  reject: (_request, error, message) => refusal(outcomeOf(error, message)).response,
}

/** A checksum of a topic's ID, partition count and own configs, or of a group's configs. */
export function digestOf(image: ClusterImage, resource: ConfigResource): number {
  const topic = resource.type === TOPIC_RESOURCE ? image.topicsByName.get(resource.name) : undefined
  const entries = [...configsOf(image, resource)].sort(([a], [b]) => (a < b ? -1 : 1))
  return crc32c(new TextEncoder().encode(JSON.stringify([topic?.id, topic?.partitions.length, entries]))) | 0
}

export function creationOf(request: Request): RequestOf<'CreateTopics'> {
  const { timeoutMs, defaultPartitions, defaultReplicationFactor } = request
  const topics = request.topics.map((topic) => ({ ...topic, assignments: [] }))
  return { topics, timeoutMs, validateOnly: false, defaultPartitions, defaultReplicationFactor }
}

export function resourcesOf({
  resources,
}: Request): (RequestOf<'IncrementalAlterConfigs'>['resources'][number] & { isOptional: boolean })[] {
  return resources.map((resource) => ({
    ...resource,
    configs: resource.configs.map((config) => ({
      ...config,
      configOperation: config.value === null ? DELETE_OPERATION : SET_OPERATION,
    })),
  }))
}

function refusal({ errorCode, errorMessage }: Outcome, errorTopic: string | null = null): Decision<Response> {
  return { records: [], response: { errorCode, errorMessage, errorTopic } }
}
