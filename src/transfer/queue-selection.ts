/** Finds the other topics of the queues that a selection touches, in a running cluster. */
import { mapConcurrently } from '../base/map-concurrently.ts'
import { RETAINING_GROUPS } from '../queue-model/queue-configs.ts'
import { otherPriorities, ownDeadLetterTopic, priorityTopic } from '../queue-model/queue-topics.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import { RESOURCE_TYPES } from '../client/admin/admin-answers.ts'
import { BackupClient } from '../client/backup/backup-client.ts'
import { readGroupPositions, type PositionQuery } from '../client/backup/read-group-positions.ts'
import type { Client } from '../client/client.ts'
import { redriveGroupOf } from '../client/admin/dead-letter-ranges.ts'
import { findImpliedTopics } from '../metadata/implied-topics.ts'
import { requestsOf } from './cluster-queries.ts'
import { readGroupConfigs } from './described-configs.ts'
import { emptyIfAbsent } from './state/state-kind.ts'
import { codeOf } from './transfer-error.ts'

const READS_AT_ONCE = 16
const UNLISTED = ['UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER', 'CLUSTER_AUTHORIZATION_FAILED']

export interface ImpliedTopics {
  readonly listed: readonly string[]
  /** The topics that a selected queue names and this user may not describe, even if they are excluded. */
  readonly hidden: readonly string[]
  /** The selected queues whose positions or settings this user may not describe. They may have more topics. */
  readonly hiddenQueues: readonly string[]
  /** Reads which groups with the progress of the selected queues' redrives this user may not describe. */
  readonly findHiddenRedrives: () => Promise<string[]>
  /** Reads, by listed dead-letter topic, the queues outside the selection that also write to it. */
  readonly findSharers: () => Promise<Map<string, string[]>>
}

/**
 * A queue that ACLs hide is found by the topics that retain its jobs. If its positions cannot be read for another reason, it is found
 * only by the topic of its own name. Whatever copies positions reports that failure.
 */
export async function readImpliedTopics(
  client: Client,
  isSelected: (topic: string) => boolean,
  isExcluded: (topic: string) => boolean,
  query: Omit<PositionQuery, 'types'>,
): Promise<ImpliedTopics> {
  const options = { signal: query.signal, timeoutMs: query.timeoutMs }
  const topics = (await client.admin().listTopics(options)).map(({ name }) => name)
  const { groups } = await readGroupPositions(requestsOf(client), { ...query, types: ['share'] })
  const configured = await new BackupClient(client).listConfiguredGroups(options).catch((error: unknown) => {
    if (UNLISTED.includes(codeOf(error))) return []
    throw error
  })
  const selected = topics.filter(isSelected)
  const retained = await readRetainedTopics(client, selected, options)
  for (const { groupId } of groups) retained.delete(groupId)
  const denied = await findDenied(client, 'GROUP', [...retained.keys()], options)
  /** The topics in which a hidden queue probably has positions. */
  const guessRead = (groupId: string): { topic: string }[] =>
    [
      ...retained.get(groupId)!,
      ...topics.filter((name) => name === groupId),
      ...otherPriorities(groupId, [], topics).map((priority) => priorityTopic(groupId, priority)),
    ].map((topic) => ({ topic }))
  const queues = new Map<string, readonly { readonly topic: string }[]>([
    ...configured.map((groupId) => [groupId, []] as const),
    ...denied.map((groupId) => [groupId, guessRead(groupId)] as const),
    ...groups.map(({ groupId, offsets }) => [groupId, offsets] as const),
  ])
  const restricted = new Set(denied)
  const consulted = new Set<string>()
  const configsOf = async (groupId: string): Promise<Record<string, string>> => {
    consulted.add(groupId)
    const configs = await readGroupConfigs(client, groupId, options)
    if (configs !== null) return configs
    restricted.add(groupId)
    // This user may not read the queue's settings, so assume the usual names.
    return {
      'share.outcomes.enable': 'true',
      'errors.deadletterqueue.topic.name': ownDeadLetterTopic(groupId),
    }
  }
  const visible = new Set(topics)
  const implied = await findImpliedTopics(
    { topics: { has: () => true }, queues, configsOf },
    selected,
    (name) => visible.has(name) && isExcluded(name),
  )
  const unlisted = implied.filter((name) => !visible.has(name))
  const listed = implied.filter((name) => visible.has(name))
  async function findSharers(): Promise<Map<string, string[]>> {
    const sharers = new Map<string, string[]>()
    const isTaken = (name: string): boolean => isSelected(name) || listed.includes(name)
    const others = [...queues]
      .filter(([groupId, read]) => !isTaken(groupId) && !read.some(({ topic }) => isTaken(topic)))
      .map(([groupId]) => groupId)
    const configs = await mapConcurrently(listed.length === 0 ? [] : others, READS_AT_ONCE, configsOf)
    for (const [index, { 'errors.deadletterqueue.topic.name': name = '' }] of configs.entries())
      if (listed.includes(name)) sharers.set(name, [...(sharers.get(name) ?? []), others[index]!])
    return sharers
  }
  const hidden = await findDenied(client, 'TOPIC', unlisted, options)
  const redrives = [...consulted].filter((groupId) => !restricted.has(groupId)).map(redriveGroupOf)
  const findHiddenRedrives = (): Promise<string[]> => findDenied(client, 'GROUP', redrives, options)
  return { listed, hidden, hiddenQueues: [...restricted].sort(), findHiddenRedrives, findSharers }
}

/** Reads, by queue, which of these topics retain its jobs. Whatever copies a topic's configs reports a failure to read them. */
async function readRetainedTopics(
  client: Client,
  topics: readonly string[],
  options: AdminOptions,
): Promise<Map<string, string[]>> {
  const retained = new Map<string, string[]>()
  if (topics.length === 0) return retained
  const resources = topics.map((resourceName) => ({
    resourceType: RESOURCE_TYPES.topic,
    resourceName,
    configurationKeys: [RETAINING_GROUPS],
  }))
  const attempted = 'Cannot find the queues of the selected topics'
  const { results } = await requestsOf(client).ask('DescribeConfigs', attempted, options, () => ({
    resources,
  }))
  for (const { resourceName, configs } of results)
    for (const word of configs.find(({ name }) => name === RETAINING_GROUPS)?.value?.split(',') ?? []) {
      const groupId = word.trim()
      if (groupId !== '') retained.set(groupId, [...(retained.get(groupId) ?? []), resourceName])
    }
  return retained
}

/** A listing omits both a missing topic or group and one that ACLs hide. */
async function findDenied(
  client: Client,
  resourceType: 'TOPIC' | 'GROUP',
  names: readonly string[],
  options: AdminOptions,
): Promise<string[]> {
  if (names.length === 0) return []
  const queries = names.map(
    (resourceName) => ({ resourceType, resourceName, operation: 'DESCRIBE' }) as const,
  )
  const allowed: readonly boolean[] = await client
    .admin()
    .checkPermissions(queries, options)
    .catch(emptyIfAbsent)
  return names.filter((_, index) => allowed[index] === false)
}
