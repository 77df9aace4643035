/** The health findings about records that are lost, or that an unclean election could lose. */
import { millraceCommand } from '../base/shell-command.ts'
import type { BrokerDescription, PartitionDescription, TopicDescription } from '../client.ts'
import type { Finding } from './finding.ts'

/** The most partitions that a message lists by name. */
const NAMED_MAX = 4
/** The most topics in a suggested command. Even with the longest names, it fits a command line of 32 KiB. */
const ARGUMENTS_MAX = 100

/** Partitions whose only replica started again without its log. */
export function findLostLogs(topics: readonly TopicDescription[]): Finding[] {
  const lost = topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partition, hasUnacceptedLoss }) =>
      hasUnacceptedLoss === true ? { topic, partition } : [],
    ),
  )
  if (lost.length === 0) return []
  const partitions = lost.map(({ topic, partition }) => `${topic}-${partition}`)
  const more = partitions.length > NAMED_MAX ? ` and ${partitions.length - NAMED_MAX} more` : ''
  // List the topics by name, because `--all-topics` would also elect leaders uncleanly in other topics.
  const names = [...new Set(lost.map(({ topic }) => topic))]
  const elect = millraceCommand('topic elect', names.slice(0, ARGUMENTS_MAX), '--unclean')
  const rest =
    names.length > ARGUMENTS_MAX
      ? `, and check the health again for ${names.length - ARGUMENTS_MAX} more`
      : ''
  return [
    {
      status: 'degraded',
      name: 'lost-log',
      message: `The only replica of ${partitions.slice(0, NAMED_MAX).join(', ')}${more} started without its log: acknowledged records may be lost, and their offsets issued again`,
      advice: `If the volume was not mounted, stop the broker, keep a copy of its new data directory and start it with the volume. Check the consumers' offsets, then accept the loss with \`${elect}\`${rest}`,
      partitions,
    },
  ]
}

/**
 * Returns the sentences to append to the advice for leaderless partitions: which brokers the controller waits for, and the risk
 * of not waiting.
 */
export function describeWait(
  partitions: readonly PartitionDescription[],
  brokers: readonly BrokerDescription[],
): string {
  const awaitedIds = new Set(
    partitions.flatMap((one) => candidatesOf(one).filter((id) => one.offlineReplicas.includes(id))),
  )
  const awaited = brokers
    .filter(({ id }) => awaitedIds.has(id))
    .map(({ id, host, port }) => `broker ${id} (${host}:${port})`)
  if (awaited.length === 0) return ''
  const wait = `. The controller waits for ${awaited.join(', ')}`
  const electable = partitions.filter((one) => hasOnline(one, one.replicas))
  if (electable.length === 0) return `${wait}; no other replica is online`
  const staleCount = electable.filter((one) => !hasOnline(one, candidatesOf(one))).length
  if (staleCount === 0)
    return `${wait}. An online replica has acknowledged every committed record, but nothing confirms its log since its restart: an unclean election loses committed records only if that disk has lost them`
  const where = staleCount === partitions.length ? '' : ` of ${staleCount} of the partitions`
  return `${wait}. The online replicas${where} were out of sync: an unclean election loses every record committed since they fell behind`
}

function candidatesOf({
  isr,
  eligibleLeaderReplicas,
  lastKnownEligibleLeaders,
}: PartitionDescription): number[] {
  return [...isr, ...eligibleLeaderReplicas, ...lastKnownEligibleLeaders]
}

function hasOnline({ offlineReplicas }: PartitionDescription, ids: readonly number[]): boolean {
  return ids.some((id) => !offlineReplicas.includes(id))
}
