/**
 * Refuses to add partitions to a topic of a queue with order or a limit per key, or with unfinished named jobs: a key or a name would move
 * while its older jobs are unfinished. Control plane.
 */
import type { NodeParts } from '../../../broker/service.ts'
import { mapConcurrently } from '../../../base/map-concurrently.ts'
import { sleep } from '../../../base/wait.ts'
import type { Clock } from '../../../env/index.ts'
import { errorCode } from '../../../protocol/errors.ts'
import type { PeerCall } from '../../../broker/calls/peer-call.ts'
import type { QueueServices } from '../parts.ts'
import { handleFindJobs } from '../requests/job-apis.ts'
import { restrictsKeys } from '../../../queue-model/queue-configs.ts'
import {
  configsOf,
  GROUP_RESOURCE,
  resourceOfKey,
  type ClusterImage,
} from '../../../metadata/cluster-image.ts'
import { isCopy } from '../../../metadata/mirrored-topics.ts'
import { CONSUMER_OFFSETS_TOPIC } from '../../../metadata/topic-name.ts'
import type { ShareCoordination } from '../leader/share-coordination.ts'
import { isHeldBy } from '../../groups/state/share/held-topics.ts'

/** The error text for an ordered topic. It omits the queue's name, because the caller may not be authorized to describe the queue. */
const ORDERED =
  'a queue with share.key.order.enable or share.key.concurrency reads it, and keys would move while their older jobs are unfinished. Let the queue empty, turn that setting off, add the partitions, and turn it on again'
const UNKNOWN =
  'a queue with share.key.order.enable or share.key.concurrency may read it, and its coordinator is not available. Try again'

const NAMED =
  'a queue has unfinished jobs with names in it, and their names would move to other partitions. Let the named jobs finish or cancel them, and then add the partitions'
const NAMES_UNKNOWN =
  'a queue may have jobs with names in it, and a leader or coordinator is not available or is still reading the jobs. Try again'
/** How long the check of names keeps asking, and its pause between two attempts, in ms. */
const NAMES_WAIT = { totalMs: 10_000, pauseMs: 200 }
const CALLS_AT_ONCE = 8

/** Asks a partition's leader how many unfinished jobs have a name. It has its own connection, because the leader may read the jobs first. */
export const COUNT_NAMES: PeerCall<'FindJobs', QueueServices> = {
  api: 'FindJobs',
  connection: 'forward',
  timeoutMs: 5000,
  timesOutLocally: true,
  handle: handleFindJobs,
}

type Parts = Pick<NodeParts, 'image' | 'calls' | 'partitions'>

/** @returns The cause for each topic that must not get more partitions. A mirrored topic is exempt, because it must follow its source. */
export async function findFixedTopics(
  clock: Clock,
  node: Parts,
  shares: ShareCoordination,
  names: readonly string[],
): Promise<Map<string, string>> {
  const image = node.image()
  if (names.length === 0 || !image.topicsByName.has(CONSUMER_OFFSETS_TOPIC)) return new Map()
  const causes = await findOrderedTopics(image, shares, names)
  const deadlineMs = clock.monotonicMs() + NAMES_WAIT.totalMs
  const check = async (name: string): Promise<void> => {
    const topic = image.topicsByName.get(name)
    if (topic === undefined || causes.has(name) || isCopy(image.mirrors.get(topic.id))) return
    let unknown = node.partitions
      .topicConfig(name)
      .retentionShareGroups.flatMap((groupId) =>
        topic.partitions.map((_, partition) => ({ groupId, topicName: name, partition })),
      )
    while (unknown.length > 0) {
      const counts = await mapConcurrently(unknown, CALLS_AT_ONCE, async (place) =>
        clock.monotonicMs() < deadlineMs ? countNames(node, place) : null,
      )
      const isNamed = counts.some((count) => count !== null && count > 0)
      unknown = unknown.filter((_, index) => counts[index] === null)
      if (isNamed || (unknown.length > 0 && clock.monotonicMs() >= deadlineMs)) {
        causes.set(name, isNamed ? NAMED : explainUnknown(node.image(), name, unknown))
        return
      }
      if (unknown.length > 0) await sleep(clock, NAMES_WAIT.pauseMs)
    }
  }
  await Promise.all([...new Set(names)].map(check))
  return causes
}

/**
 * A partition without a leader is refused even if the coordinator knows no unfinished job in it. A named job that no fetch has
 * reached is only in the log, and only a leader knows where the log ends.
 */
function explainUnknown(
  image: ClusterImage,
  name: string,
  unknown: readonly { readonly partition: number }[],
): string {
  const partitions = image.topicsByName.get(name)?.partitions ?? []
  const index = unknown.find(({ partition }) => partitions[partition]?.leader === null)?.partition
  if (index === undefined) return NAMES_UNKNOWN
  return `partition ${index} has no leader, and may hold unfinished jobs with names, which would move to other partitions. Start a broker that has a replica of it (${partitions[index]!.replicas.join(', ')}), and add the partitions once it has a leader`
}

/** @returns Null if the partition's leader cannot tell yet.  */
async function countNames(
  { image, calls }: Parts,
  place: { readonly groupId: string; readonly topicName: string; readonly partition: number },
): Promise<number | null> {
  const leaderId = image().topicsByName.get(place.topicName)?.partitions[place.partition]?.leader ?? null
  const outcome = await calls.toNode(leaderId, COUNT_NAMES, { ...place, queries: [], countsNames: true })
  if (typeof outcome === 'string') return null
  if (outcome.errorCode === errorCode('GROUP_ID_NOT_FOUND')) return 0
  return outcome.errorCode === 0 ? outcome.nameCount : null
}

async function findOrderedTopics(
  image: ClusterImage,
  shares: ShareCoordination,
  names: readonly string[],
): Promise<Map<string, string>> {
  const groupIds = Array.from(image.configs.keys(), resourceOfKey).flatMap(({ type, name }) =>
    type === GROUP_RESOURCE && restrictsKeys(configsOf(image, { type, name })) ? [name] : [],
  )
  const subscriptions = await Promise.all(groupIds.map((groupId) => shares.topicIdsOf(groupId)))
  const orderedIds = new Set(subscriptions.flat())
  const silent = groupIds.filter((_, index) => subscriptions[index] === null)
  const causes = new Map<string, string>()
  for (const name of names) {
    const topicId = image.topicsByName.get(name)?.id
    if (topicId === undefined || isCopy(image.mirrors.get(topicId))) continue
    if (orderedIds.has(topicId)) causes.set(name, ORDERED)
    else if (silent.some((groupId) => isHeldBy(image, name, groupId))) causes.set(name, UNKNOWN)
  }
  return causes
}
