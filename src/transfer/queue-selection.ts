/** Finds the other topics of the queues that a selection touches, in a running cluster. */
import { ownDeadLetterTopic } from '../base/queue-topics.ts'
import type { AdminOptions } from '../client/admin/admin-types.ts'
import { BackupClient } from '../client/backup/backup-client.ts'
import { readGroupPositions, type PositionQuery } from '../client/backup/read-group-positions.ts'
import type { Client } from '../client/client.ts'
import { findImpliedTopics } from '../metadata/implied-topics.ts'
import { requestsOf } from './cluster-queries.ts'
import { readGroupConfigs } from './described-configs.ts'
import { emptyIfAbsent } from './state/state-kind.ts'
import { codeOf } from './transfer-error.ts'

const UNLISTED = ['UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER', 'CLUSTER_AUTHORIZATION_FAILED']

export interface ImpliedTopics {
  readonly listed: readonly string[]
  /** The topics that a selected queue names and this user may not describe, even if they are excluded. */
  readonly hidden: readonly string[]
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
  const queues = new Map([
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
  return {
    listed: implied.filter((name) => visible.has(name)),
    hidden: await findDenied(client, unlisted, options),
  }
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
