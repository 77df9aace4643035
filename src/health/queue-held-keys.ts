/** Finds the keys that stay taken because an aborted handler still runs, and words the health note about them. */
import { millraceCommand, nameOrPlaceholder } from '../base/shell-command.ts'
import type { Admin, AdminOptions, Job, QueueDescription } from '../client.ts'
import { KEY_HELD } from '../queue-model/held-key.ts'
import type { Finding } from './finding.ts'

/** How many running jobs of a queue are examined. */
const RUNNING_JOBS_MAX = 10_000
const NAMED_KEYS_MAX = 5
const KEY_LENGTH_MAX = 100

export interface QueueWithHeldKeys extends QueueDescription {
  /** The jobs that workers hold only for their keys. */
  readonly heldJobs?: readonly Job[]
}

/** Adds `heldJobs` to the queues that limit keys, if their jobs can be listed. */
export async function withHeldKeys(
  admin: Pick<Admin, 'listJobs'>,
  queues: readonly QueueDescription[],
  options: AdminOptions,
): Promise<QueueWithHeldKeys[]> {
  return Promise.all(
    queues.map(async (queue) => {
      const { groupId, settings, inFlight } = queue
      const limitsKeys = settings.orderByKey === true || (settings.keyConcurrency ?? 0) > 0
      if (!limitsKeys || (inFlight ?? 0) === 0) return queue
      // Ignore a failure: other findings report unavailable leaders, and the user may not read the jobs.
      const running = await admin
        .listJobs(groupId, { ...options, states: ['running'], limit: RUNNING_JOBS_MAX })
        .catch(() => [])
      return { ...queue, heldJobs: running.filter(({ error }) => error === KEY_HELD) }
    }),
  )
}

export function findHeldKeyNotes({
  groupId,
  heldJobs = [],
}: QueueWithHeldKeys): Omit<Finding, 'status' | 'name'>[] {
  if (heldJobs.length === 0) return []
  const named = heldJobs.slice(0, NAMED_KEYS_MAX).map(({ key, topic, partition, offset }) => {
    const text = new TextDecoder().decode(key ?? undefined).slice(0, KEY_LENGTH_MAX)
    return `${JSON.stringify(text)} (job ${topic}:${partition}:${offset})`
  })
  const rest = heldJobs.length > named.length ? ` and ${heldJobs.length - named.length} more` : ''
  const list = millraceCommand('queue jobs', nameOrPlaceholder(groupId), '--state running')
  return [
    {
      message: `Queue ${groupId} has aborted handlers that still run, and hold their keys: ${named.join(', ')}${rest}`,
      advice: `Find their workers with \`${list}\`, and restart those. Make the handler honour its signal`,
      partitions: [...new Set(heldJobs.map(({ topic, partition }) => `${topic}-${partition}`))],
    },
  ]
}
