/** Finds the other topics of the queues that a selection touches, in a running cluster. */
import { mapConcurrently } from '../base/map-concurrently.ts'
import { ownDeadLetterTopic } from '../queue-model/queue-topics.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import { BackupClient } from '../client/backup/backup-client.ts'
import { readGroupPositions, type PositionQuery } from '../client/backup/read-group-positions.ts'
import type { Client } from '../client/client.ts'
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
  /** Reads, by listed dead-letter topic, the queues outside the selection that also write to it. */
  readonly findSharers: () => Promise<Map<string, string[]>>
}

/** A queue whose positions cannot be read is found only by the topic of its own name. Whatever copies positions reports that failure. */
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
  const queues = new Map<string, readonly { readonly topic: string }[]>([
    ...configured.map((groupId) => [groupId, []] as const),
    ...groups.map(({ groupId, offsets }) => [groupId, offsets] as const),
  ])
  const configsOf = async (groupId: string): Promise<Record<string, string>> =>
    (await readGroupConfigs(client, groupId, options)) ?? {
      // This user may not read the queue's settings, so assume the usual names.
      'share.outcomes.enable': 'true',
      'errors.deadletterqueue.topic.name': ownDeadLetterTopic(groupId),
    }
  const visible = new Set(topics)
  const implied = await findImpliedTopics(
    { topics: { has: () => true }, queues, configsOf },
    topics.filter(isSelected),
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
  return { listed, hidden: await findDenied(client, unlisted, options), findSharers }
}

/** A listing omits both a missing topic and one that ACLs hide. */
async function findDenied(
  client: Client,
  names: readonly string[],
  options: AdminOptions,
): Promise<string[]> {
  if (names.length === 0) return []
  const queries = names.map(
    (resourceName) => ({ resourceType: 'TOPIC', resourceName, operation: 'DESCRIBE' }) as const,
  )
  const allowed: readonly boolean[] = await client
    .admin()
    .checkPermissions(queries, options)
    .catch(emptyIfAbsent)
  return names.filter((_, index) => allowed[index] === false)
}
