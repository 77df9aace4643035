/**
 * Deletes a queue with its topics, settings, schedules and redrive progress. Control plane.
 *
 * Invariants:
 * - A topic is deleted only if it is marked as the queue's own, and a complete list of groups shows no other user.
 * - Topics are deleted before the group, so that an interrupted call makes no finished job run again. Another call completes it.
 */
import { pushAll } from '../../base/arrays.ts'
import { namesOf, QUEUE_OWNER_CONFIG, queueTopics } from '../../queue-model/queue-topics.ts'
import { millraceCommand } from '../../base/shell-command.ts'
import { errorCode } from '../../protocol/errors.ts'
import { show } from '../check-options.ts'
import { brokerError, ClientError } from '../client-error.ts'
import { GroupCoordinator } from '../cluster/group-coordinator.ts'
import type { DestroyedQueue } from './jobs-types.ts'
import { settingsOf } from '../queue-settings.ts'
import type { ListSchedulesOptions, ScheduleDescription } from '../schedule/schedule-types.ts'
import { RESOURCE_TYPES } from '../admin/admin-answers.ts'
import { alterConfigs, describeConfigs } from '../admin/admin-configs.ts'
import { isMillraceCluster } from '../admin/admin-features.ts'
import { listGroupOffsets } from '../admin/admin-group-offsets.ts'
import type { GroupListing } from '../admin/admin-group-types.ts'
import {
  deleteGroups,
  describeGroups,
  forEachGroup,
  listGroups,
  nonEmptyError,
} from '../admin/admin-groups.ts'
import { checkPermissions } from '../admin/admin-permissions.ts'
import { describePartitions, describeSettings } from '../admin/admin-queues.ts'
import type { AdminRequests } from '../admin/admin-requests.ts'
import { deleteTopics, listTopics } from '../admin/admin-topics.ts'
import type { AdminOptions } from '../admin/admin-types.ts'
import { redriveGroupOf } from '../admin/dead-letter-ranges.ts'

const RETAINING_GROUPS = 'retention.share.groups'

export interface ScheduleAdmin {
  listSchedules(options: ListSchedulesOptions): Promise<ScheduleDescription[]>
  removeSchedule(topic: string, name: string, options: AdminOptions): Promise<boolean>
}

interface Call {
  readonly requests: AdminRequests
  readonly client: ScheduleAdmin
  readonly groupId: string
  readonly options: AdminOptions
}

/** @param assumedTopic - The main topic, if the queue's positions are gone. */
export async function destroyQueue(call: Call, assumedTopic = call.groupId): Promise<DestroyedQueue> {
  const { requests, client, groupId, options } = call
  const attempted = `Cannot delete queue '${groupId}'`
  // An unmarked topic has the empty owner.
  if (groupId === '') throw new ClientError('CLIENT_BAD_ARGUMENT', `${attempted}: its name is empty`)
  const isMillrace = await isMillraceCluster(requests, attempted, options)
  if (isMillrace) await checkRights(call, attempted)
  const groups = await listGroups(requests, options)
  const users = await findOtherUsers(call, groups, attempted)
  const [group] = (await unlessMissing(describeGroups(requests, [groupId], options))) ?? []
  if (group !== undefined && group.kind !== 'share')
    throw new ClientError('GROUP_ID_NOT_FOUND', `${attempted}: it is a ${group.kind} group`)
  const coordinator = new GroupCoordinator(requests.cluster, groupId)
  if (group?.members.length) throw await nonEmptyError(requests, coordinator, attempted, options)
  const read = group === undefined ? [] : await describePartitions(requests, coordinator, options)
  const [described] = await describeConfigs(requests, [{ type: 'group', name: groupId }], options)
  const configs = described!.configs.filter(({ source }) => source === 'group')
  const assumed = read.length === 0 && configs.length > 0 ? [{ topic: assumedTopic }] : []
  const named = queueTopics(groupId, settingsOf(configs), [...read, ...assumed])
  const used = [...named.map(({ name }) => name), ...read.map(({ topic }) => topic)]
  if (isMillrace && (group !== undefined || configs.length > 0)) {
    // Positions in a topic that the user may not describe are hidden.
    const hidden = namesOf(named, 'main').length === 0 ? [assumedTopic] : []
    await checkTopicRights(call, attempted, [...new Set([...used, ...hidden])])
  }

  const deletedTopics: string[] = []
  const keptTopics: DestroyedQueue['keptTopics'][number][] = []
  const schedules: ScheduleDescription[] = []
  for (const { topic, owner, queues } of await readMarks(call, attempted)) {
    if (owner !== groupId && !used.includes(topic)) continue
    const other = users.get(topic) ?? queues.find((queue) => queue !== groupId)
    const reason =
      other === undefined ? "it is not marked as the queue's own" : `group ${show(other)} uses it`
    if (other === undefined && owner === groupId) deletedTopics.push(topic)
    else keptTopics.push({ topic, reason, command: millraceCommand('topic delete', topic) })
    // The schedules of a topic that others use may be theirs.
    const isOwn = other === undefined && (owner === groupId || queues.includes(groupId))
    if (isOwn && !namesOf(named, 'outcomes', 'dead-letters').includes(topic))
      pushAll(schedules, await client.listSchedules({ ...options, topic }))
  }

  for (const { topic, name } of schedules) await client.removeSchedule(topic, name, options)
  for (const topic of deletedTopics) await unlessMissing(deleteTopics(requests, [topic], options))
  for (const id of [redriveGroupOf(groupId), groupId])
    if (groups.some((each) => each.groupId === id)) await unlessMissing(deleteGroups(requests, [id], options))
  const set = Object.fromEntries(configs.map(({ name }) => [name, null]))
  if (configs.length > 0) await alterConfigs(requests, [{ type: 'group', name: groupId, set }], options)
  for (const { topic, reason, command } of keptTopics)
    requests.cluster.ports.logger.warn(`Kept a topic of a deleted queue, because ${reason}`, {
      event: 'client.queue_topic_kept',
      group: groupId,
      topic,
      command,
    })
  return { deletedTopics, keptTopics }
}

async function checkRights({ requests, groupId, options }: Call, attempted: string): Promise<void> {
  const rights = [
    { operation: 'DELETE', resourceType: 'GROUP', resourceName: groupId },
    { operation: 'DESCRIBE', resourceType: 'CLUSTER' },
  ] as const
  const [mayDelete, seesAll] = await checkPermissions(requests, rights, options)
  if (mayDelete !== true)
    throw new ClientError(
      'GROUP_AUTHORIZATION_FAILED',
      `${attempted}: this user may not delete it. Grant DELETE on its group`,
    )
  // Without this right, the list of groups silently lacks those that the user may not describe.
  if (seesAll !== true)
    throw new ClientError(
      'CLUSTER_AUTHORIZATION_FAILED',
      `${attempted}: this user cannot see whether other groups read its topics. Grant DESCRIBE on the cluster`,
    )
}

/** Without this right, a topic seems missing or unmarked. It would outlive the group, and its finished jobs would run again. */
async function checkTopicRights(
  { requests, options }: Call,
  attempted: string,
  topics: readonly string[],
): Promise<void> {
  const rights = topics.map(
    (resourceName) => ({ operation: 'DESCRIBE_CONFIGS', resourceType: 'TOPIC', resourceName }) as const,
  )
  const topic = topics[(await checkPermissions(requests, rights, options)).indexOf(false)]
  if (topic !== undefined)
    throw new ClientError(
      'TOPIC_AUTHORIZATION_FAILED',
      `${attempted}: this user cannot see which topics are its own. Grant DESCRIBE_CONFIGS on topic ${topic}`,
      { topic },
    )
}

/** Maps each topic that another group reads, or that another queue writes to, to one such group. */
async function findOtherUsers(
  { requests, groupId, options }: Call,
  groups: readonly GroupListing[],
  attempted: string,
): Promise<Map<string, string>> {
  const kinds = new Map(groups.map((each) => [each.groupId, each.kind]))
  const others = [...kinds.keys()].filter((id) => id !== groupId && id !== redriveGroupOf(groupId))
  const users = new Map<string, string>()
  await forEachGroup(requests, attempted, others, options, async (coordinator) => {
    const { groupId: id } = coordinator
    const isQueue = kinds.get(id) === 'share'
    const [group] = (await unlessMissing(describeGroups(requests, [id], options))) ?? []
    const positions = isQueue
      ? await unlessMissing(describePartitions(requests, coordinator, options))
      : (await unlessMissing(listGroupOffsets(requests, [id], options, false)))?.[0]!.offsets
    const assigned = group?.members.flatMap(({ assignment }) => assignment ?? []) ?? []
    for (const { topic } of [...(positions ?? []), ...assigned]) users.set(topic, id)
    if (isQueue)
      for (const { name } of queueTopics(id, await describeSettings(requests, id, options)))
        users.set(name, id)
  })
  return users
}

/** Reads the marks of all topics, because a queue's settings no longer name a former priority or dead-letter topic. */
async function readMarks(
  { requests, options }: Call,
  attempted: string,
): Promise<{ topic: string; owner: string; queues: string[] }[]> {
  const resources = (await listTopics(requests, options)).map(({ name }) => ({
    resourceType: RESOURCE_TYPES.topic,
    resourceName: name,
    configurationKeys: [QUEUE_OWNER_CONFIG, RETAINING_GROUPS],
  }))
  const { results } = await requests.ask('DescribeConfigs', attempted, options, () => ({
    resources,
    includeSynonyms: false,
  }))
  return results.flatMap(({ resourceName: topic, errorCode: code, errorMessage, configs }) => {
    if (code === errorCode('UNKNOWN_TOPIC_OR_PARTITION')) return []
    if (code !== 0 && code !== errorCode('TOPIC_AUTHORIZATION_FAILED'))
      throw brokerError(attempted, code, errorMessage, { topic })
    const valueOf = (key: string): string => configs.find(({ name }) => name === key)?.value ?? ''
    return {
      topic,
      owner: valueOf(QUEUE_OWNER_CONFIG),
      queues: valueOf(RETAINING_GROUPS).split(',').filter(Boolean),
    }
  })
}

/** @returns Undefined if the group or topic does not exist. */
function unlessMissing<T>(work: Promise<T>): Promise<T | undefined> {
  return work.catch((error: unknown) => {
    if (
      error instanceof ClientError &&
      ['GROUP_ID_NOT_FOUND', 'UNKNOWN_TOPIC_OR_PARTITION'].includes(error.code)
    )
      return undefined
    throw error
  })
}
