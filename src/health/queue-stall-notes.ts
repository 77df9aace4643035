/** The health note about a queue whose workers neither take nor finish jobs. */
import { humanCount } from '../base/human-count.ts'
import { millraceCommand, nameOrPlaceholder } from '../base/shell-command.ts'
import type { QueueDescription, QueuePartition } from '../client.ts'
import type { Finding } from './finding.ts'

const STALL_MS = 120_000

/** @param isRead - Whether a worker reads the topic. Other notes cover the rest. */
export function findStallNotes(
  { groupId, settings, activity, inFlight, partitions }: QueueDescription,
  isRead: (topic: string) => boolean,
): Omit<Finding, 'status' | 'name'>[] {
  const { paused = false, rateLimit = 0, rateLimitIntervalMs = 1000 } = settings
  const stallMs = STALL_MS + (rateLimit > 0 ? rateLimitIntervalMs / rateLimit : 0)
  if (paused || activity === undefined || activity.idleMs < stallMs) return []
  const waiting = partitions.filter(
    (one) => isRead(one.topic) && countReady(one) > 0 && one.reachedLimit === undefined,
  )
  if (!waiting.some((one) => (one.activity?.oldestReadyAgeMs ?? 0) >= stallMs)) return []
  const count = waiting.reduce((sum, one) => sum + countReady(one), 0)
  const jobs = waiting.some(({ delayed }) => delayed === null)
    ? 'ready jobs'
    : `${humanCount(count)} ready ${count === 1 ? 'job' : 'jobs'}`
  const list = millraceCommand('queue jobs', nameOrPlaceholder(groupId), '--state running')
  return [
    {
      message: `Queue ${groupId} has ${jobs}, but none has ended for ${humanCount(Math.floor(activity.idleMs / 60_000))} minutes`,
      advice:
        inFlight === 0
          ? 'Its workers take no jobs. Check their logs'
          : `See what its workers hold with \`${list}\`. If those jobs hang, give the handler a timeout. Otherwise add workers`,
      partitions: waiting.map(({ topic, partition }) => `${topic}-${partition}`),
    },
  ]
}

function countReady({ depth, inFlight, delayed, deadLetterPending, blocked }: QueuePartition): number {
  return (depth ?? 0) - (inFlight ?? 0) - (delayed ?? 0) - (deadLetterPending ?? 0) - (blocked ?? 0)
}
