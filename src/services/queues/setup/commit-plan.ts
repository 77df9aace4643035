/**
 * Has the controller write a plan for a user. Each part needs the rights, and counts towards the quotas, of the request that would
 * make it alone: CreateTopics, IncrementalAlterConfigs or DeleteTopics. Control plane.
 */
import { auditChanges, isAudited, type Change } from '../../../broker/handlers/change-audit.ts'
import { setterEntry } from '../../../broker/handlers/cluster/config-rules.ts'

import { topicDefaultsOf } from '../../../broker/handlers/topics/topic-mutations.ts'
import type { Access } from '../../../broker/authorization/authorizer.ts'
import type { RequestContext } from '../../../broker/services.ts'
import { Rejection, SUCCESS, type Outcome } from '../../../controller/operation.ts'
import { GROUP_RESOURCE } from '../../../metadata/cluster-image.ts'
import { PARTITIONS_PER_TOPIC_MAX } from '../../../metadata/limits.ts'
import { CONSUMER_OFFSETS_TOPIC } from '../../../metadata/topic-name.ts'
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import { errorByCode, type ErrorName } from '../../../protocol/errors.ts'
import { QUEUE_CONFIGS } from '../../../queue-model/queue-configs.ts'
import type { OperationName } from '../../../security/acl.ts'
import type { GroupShard } from '../../groups/state/group-shard.ts'
import type { GroupServices } from '../../groups/parts.ts'
import type { ConfigChanges, MetadataPlan, PlannedChange } from './metadata-plan.ts'
import type { QueueChange } from './queue-plan.ts'

/** How long a plan that has only optional changes waits for the controller, in ms. A queue that exists works without one. */
const OPTIONAL_MS = 2000
/** No valid topic name is longer. */
const NAME_LENGTH_MAX = 249

/** One AlterQueue request. */
export interface QueueCall {
  readonly services: GroupServices
  readonly request: QueueChange
  readonly context: RequestContext
  /** Null if nothing restricts the user. */
  readonly access: Access | null
  /** On the monotonic clock. */
  readonly deadlineMs: number
}

/** A refusal that concerns one topic. */
export class TopicRejection extends Rejection {
  readonly topic: string | null

  constructor(error: ErrorName, message: string, topic: string | null) {
    super(error, message)
    this.topic = topic
  }
}

/** @throws {Rejection} */
export function checkRight(
  { access, request }: QueueCall,
  operation: OperationName,
  type: 'GROUP' | 'TOPIC',
  name: string,
): void {
  if (access === null || access.check(operation, type, name)) return
  if (type === 'GROUP') throw groupDenial(operation)
  const isVisible = access.allows('DESCRIBE', type, name)
  // Tell a user who may not describe a topic neither whether it exists, nor a name that the user has not given.
  const right =
    !isVisible && ['CREATE', 'ALTER_CONFIGS'].includes(operation) ? 'CREATE and ALTER_CONFIGS' : operation
  const given = [...request.topics, ...request.configs.map(({ value }) => value)]
  const isNamed = isVisible || name.startsWith(request.groupId) || given.includes(name)
  const message = `access is denied. Grant ${right} on ${isNamed ? `topic ${name.slice(0, NAME_LENGTH_MAX)}` : 'its topics'}`
  throw new TopicRejection(
    'TOPIC_AUTHORIZATION_FAILED',
    message,
    isNamed ? name.slice(0, NAME_LENGTH_MAX) : null,
  )
}

export function groupDenial(operation: OperationName): Rejection {
  return new Rejection('GROUP_AUTHORIZATION_FAILED', `access is denied. Grant ${operation} on its group`)
}

/** @throws {Rejection} Unless the user may make all of the plan's required changes. */
export function authorizePlan(call: QueueCall, plan: MetadataPlan): void {
  const { access } = call
  for (const { resource, configs, need } of plan.changes) {
    if (need !== 'required') continue
    checkRight(call, 'ALTER_CONFIGS', resource.type === GROUP_RESOURCE ? 'GROUP' : 'TOPIC', resource.name)
    const deadLetterTopic = configs.get(QUEUE_CONFIGS.deadLetterTopic)?.trim() ?? ''
    if (deadLetterTopic !== '') checkRight(call, 'WRITE', 'TOPIC', deadLetterTopic)
  }
  if (access?.allows('CREATE', 'CLUSTER') === false)
    for (const { name } of plan.created) checkRight(call, 'CREATE', 'TOPIC', name)
  for (const name of plan.copied) checkRight(call, 'DESCRIBE_CONFIGS', 'TOPIC', name)
  if (access?.allows('DELETE', 'CLUSTER') === false)
    for (const { name } of plan.deleted) checkRight(call, 'DELETE', 'TOPIC', name)
}

/**
 * Writes an authorized plan, and waits until the live brokers have applied it.
 *
 * @param shard - The coordinator's shard, if the plan depends on the group's state.
 * @returns False if the metadata has changed since the plan was made. Nothing was written then.
 * @throws {Rejection}
 */
export async function commitPlan(
  call: QueueCall,
  plan: MetadataPlan,
  shard: GroupShard | null,
): Promise<boolean> {
  const { services, request, context, access } = call
  const { clock, config, controller, groups, limits, quotas } = services
  const changes = plan.changes.filter(
    ({ resource: { type, name }, need }) =>
      need !== 'optional' ||
      access?.allows('ALTER_CONFIGS', type === GROUP_RESOURCE ? 'GROUP' : 'TOPIC', name) !== false,
  )
  const isRequired =
    plan.created.length + plan.deleted.length > 0 || changes.some(({ need }) => need !== 'optional')
  if (!isRequired && changes.length === 0) return true
  if (shard !== null && groups.findShard(request.groupId) !== shard)
    throw new Rejection('NOT_COORDINATOR', '')
  const index = shard === null ? -1 : groups.partitionOf(request.groupId)!
  const timeoutMs = Math.ceil(
    Math.min(isRequired ? Infinity : OPTIONAL_MS, call.deadlineMs - clock.monotonicMs()),
  )
  const commit: RequestOf<'CommitQueue'> = {
    ...topicDefaultsOf(config),
    timeoutMs: Math.max(1, timeoutMs),
    validateOnly: request.validateOnly,
    seen: plan.seen,
    shard: index,
    shardEpoch:
      services.image().topicsByName.get(CONSUMER_OFFSETS_TOPIC)?.partitions[index]?.leaderEpoch ?? -1,
    topics: plan.created.map((topic) => ({ ...topic, configs: listOf(topic.configs) })),
    resources: changes.map((change) => resourceOf(call, change)),
    deletedTopicIds: plan.deleted.map(({ id }) => id),
  }
  const counts = [
    ...plan.created.map(({ numPartitions }) => (numPartitions === -1 ? config.numPartitions : numPartitions)),
    ...plan.deleted.map(({ partitions }) => partitions.length),
  ].filter((count) => !request.validateOnly && count > 0 && count <= PARTITIONS_PER_TOPIC_MAX)
  const mutationCount = counts.reduce((sum, count) => sum + count, 0)
  if (!quotas.admitMutations(context, mutationCount, true))
    throw new Rejection('THROTTLING_QUOTA_EXCEEDED', 'controller_mutation_rate is exceeded. Retry later')
  const response = await limits.growMetadata('CommitQueue', commit, context, () =>
    controller.call('CommitQueue', commit, commit.timeoutMs),
  )
  const error = errorByCode(response.errorCode).name
  if (error !== 'NONE') quotas.admitMutations(context, -mutationCount, true)
  if (error === 'INVALID_UPDATE_VERSION') return false
  await audit(
    call,
    [
      ...plan.created.map(({ name }) => ({ createdTopic: name })),
      ...commit.resources.map(({ resourceType, resourceName, configs }) => ({
        configResourceType: resourceType,
        resourceName,
        keys: configs.map(({ name }) => name).join(','),
      })),
      ...plan.deleted.map(({ name }) => ({ deletedTopic: name })),
    ].map((fields) => ({ ...fields, errorCode: response.errorCode })),
  )
  if (error === 'NONE' || !isRequired) return true
  throw new TopicRejection(error, response.errorMessage ?? '', response.errorTopic ?? null)
}

/** A response that has nothing but its outcome. */
export function responseOf(outcome: Outcome): ResponseInputOf<'AlterQueue'> {
  const lists = { configs: [], formerPriorities: [], missingTopics: [], topics: [] }
  return { ...outcome, ...lists, isNew: false, isBare: false, isFinalized: false }
}

export async function audit(
  { services, request, context }: QueueCall,
  changes: readonly Change[],
): Promise<void> {
  if (!isAudited(services, context)) return
  const lines = (): Change[] =>
    changes.map((change) => ({ groupId: request.groupId, action: request.action, ...change }))
  await auditChanges(
    services.authorizer.audit,
    { name: 'AlterQueue', audit: lines },
    request,
    context,
    responseOf(SUCCESS),
  )
}

function resourceOf(
  { access, context }: QueueCall,
  { resource, configs, need }: PlannedChange,
): RequestOf<'CommitQueue'>['resources'][number] {
  const isChoice = access !== null && (configs.get(QUEUE_CONFIGS.deadLetterTopic) ?? null) !== null
  return {
    resourceType: resource.type,
    resourceName: resource.name,
    isOptional: need === 'optional',
    configs: [...listOf(configs), ...(isChoice ? [setterEntry(context)] : [])],
  }
}

function listOf(configs: ConfigChanges): { name: string; value: string | null }[] {
  return Array.from(configs, ([name, value]) => ({ name, value }))
}
