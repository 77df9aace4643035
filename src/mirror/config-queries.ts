/** Finds topics by their configs. */
import { BackupClient } from '../client/backup/backup-client.ts'
import { ClientError } from '../client/client-error.ts'
import { QUEUE_CONFIGS } from '../queue-model/queue-configs.ts'
import { readGroupConfigs } from '../transfer/described-configs.ts'
import { inParallel } from '../transfer/in-parallel.ts'
import { atSource } from './findings.ts'
import type { Side, Sides } from './side.ts'

/** The topics that either side compacts. */
export async function findCompacted(
  { source, target, signal }: Sides,
  names: readonly string[],
): Promise<Set<string>> {
  const find = (side: Side): Promise<Set<string>> =>
    findTopicsWith(side, names, 'cleanup.policy', 'compact', signal)
  return new Set([...(await atSource(find(source))), ...(await find(target))])
}

/** Which of `names` hold a queue's dead letters. If the queues cannot be read, any of them may. */
export async function findDeadLetterTopics(
  { client }: Side,
  names: readonly string[],
  signal: AbortSignal,
): Promise<Set<string>> {
  if (names.length === 0) return new Set()
  try {
    const groupIds = await new BackupClient(client).listConfiguredGroups({ signal })
    const configs = await inParallel(groupIds, signal, (id) => readGroupConfigs(client, id, { signal }))
    const isNamed = (name: string): boolean =>
      configs.some((each) => each === null || each[QUEUE_CONFIGS.deadLetterTopic]?.trim() === name)
    return new Set(names.filter(isNamed))
  } catch (error) {
    if (!(error instanceof ClientError) || signal.aborted) throw error
    return new Set(names)
  }
}

export async function findTopicsWith(
  { admin }: Side,
  names: readonly string[],
  key: string,
  word: string,
  signal: AbortSignal,
): Promise<Set<string>> {
  const resources = names.map((name) => ({ type: 'topic' as const, name }))
  const described = names.length === 0 ? [] : await admin.describeConfigs(resources, { signal, keys: [key] })
  return new Set(
    described
      .filter(({ configs }) => configs.some(({ value }) => value?.includes(word)))
      .map(({ name }) => name),
  )
}
