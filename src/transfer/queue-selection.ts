/** Finds the other topics of the queues that a selection touches, in a running cluster. */
import { ownDeadLetterTopic } from '../base/queue-topics.ts'
import { BackupClient } from '../client/backup/backup-client.ts'
import { readGroupPositions, type PositionQuery } from '../client/backup/read-group-positions.ts'
import type { Client } from '../client/client.ts'
import { findImpliedTopics } from '../metadata/implied-topics.ts'
import { requestsOf } from './cluster-queries.ts'
import { readGroupConfigs } from './described-configs.ts'
import { codeOf } from './transfer-error.ts'

const UNLISTED = ['UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER', 'CLUSTER_AUTHORIZATION_FAILED']

/** A queue whose positions cannot be read is found only by the topic of its own name. Whatever copies positions reports that failure. */
export async function readImpliedTopics(
  client: Client,
  isSelected: (topic: string) => boolean,
  isExcluded: (topic: string) => boolean,
  query: Omit<PositionQuery, 'types'>,
): Promise<string[]> {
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
  return findImpliedTopics(
    { topics: new Set(topics), queues, configsOf },
    topics.filter(isSelected),
    isExcluded,
  )
}
