/** Health notes about limits that keep the ready jobs of a queue from its workers. */
import { millraceCommand, nameOrPlaceholder } from '../base/shell-command.ts'
import type { QueueDescription } from '../client.ts'
import type { Finding } from './finding.ts'

export const QUEUE_LIMITS = {
  retries: 'the limit on jobs that wait for a retry, for their key or to become dead letters',
  keys: 'the limit of 10,000 jobs that wait in the order of their keys',
} as const

export function findLimitNotes({
  groupId,
  members,
  partitions,
}: QueueDescription): Omit<Finding, 'status' | 'name'>[] {
  const list = `\`${millraceCommand('queue jobs', nameOrPlaceholder(groupId))}\``
  const advice = {
    retries: `Find the failing jobs or the busy key with ${list}, and fix or cancel those jobs`,
    keys: `Find the oldest jobs with ${list}, and cancel those that keep failing. Otherwise use finer keys`,
  }
  return (['retries', 'keys'] as const).flatMap((limit) => {
    const held = partitions.filter(({ reachedLimit }) => reachedLimit === limit)
    if (held.length === 0 || members.length === 0) return []
    return {
      message: `Queue ${groupId} holds back newer jobs, because it has reached ${QUEUE_LIMITS[limit]}`,
      advice: advice[limit],
      partitions: held.map(({ topic, partition }) => `${topic}-${partition}`),
    }
  })
}
