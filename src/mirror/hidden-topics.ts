/**
 * Finds the topics that a source's ACLs hide from the mirror. The list of topics omits them without an error, but the brokers' log
 * directories show them to a user with DESCRIBE on the cluster.
 */
import { ClientError } from '../client/client-error.ts'
import { atSource } from './findings.ts'
import type { Sides } from './side.ts'
import { readSelection } from './stored-selection.ts'
import { isSelected, type TopicFilter } from './topic-filter.ts'

/** Limits how long a hanging broker can delay the search. Its partitions usually have other replicas. */
const TIMEOUT_MS = 5000
const INTERNAL_PREFIX = '__'
/** Matches hardly any ACL, so that the request only shows whether the source has an authorizer, and lets the user describe it. */
const PROBE = { resourceType: 'TOPIC', resourceName: 'millrace-mirror-probe' } as const

/**
 * @param filter - The mirror's selection. Default: the stored one.
 * @returns The names of the selected ones, sorted. None if the user may not describe the cluster.
 */
export async function findHiddenTopics(sides: Sides, filter?: TopicFilter): Promise<string[]> {
  const {
    source: { admin },
    signal,
  } = sides
  const options = { signal, timeoutMs: TIMEOUT_MS }
  if ((await orNull(admin.describeAcls(PROBE, options))) === null) return []
  const { brokers } = await atSource(admin.describeCluster({ signal }))
  const directories = await Promise.all(brokers.map(({ id }) => orNull(admin.describeLogDirs([id], options))))
  const names = new Set(
    directories
      .flatMap((some) => some ?? [])
      .flatMap(({ partitions }) => partitions.map(({ topic }) => topic)),
  )
  // List the topics afterwards, so that a new one does not look hidden.
  for (const { name } of await atSource(admin.listTopics({ signal }))) names.delete(name)
  const selection = filter ?? (await readSelection(sides))
  return [...names].filter((name) => !name.startsWith(INTERNAL_PREFIX) && isSelected(selection, name)).sort()
}

function orNull<T>(request: Promise<T>): Promise<T | null> {
  return request.catch((error: unknown) => {
    if (!(error instanceof ClientError) || error.code === 'CLIENT_ABORTED') throw error
    return null
  })
}
