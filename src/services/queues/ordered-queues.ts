/** Refuses to add partitions to a topic of a queue with order per key: a key would move while its older jobs are unfinished. Control plane. */
import { GROUP_RESOURCE, resourceOfKey, type ClusterImage } from '../../metadata/cluster-image.ts'
import { isCopy } from '../../metadata/mirrored-topics.ts'
import { CONSUMER_OFFSETS_TOPIC } from '../../metadata/topic-name.ts'
import type { ShareCoordination } from './share-coordination.ts'
import { isHeldBy } from '../groups/state/share/held-topics.ts'

/** The error text for an ordered topic. It omits the queue's name, because the caller may not be authorized to describe the queue. */
const ORDERED =
  'a queue with share.key.order.enable reads it, and keys would move while their older jobs are unfinished. Let the queue empty, turn that setting off, add the partitions, and turn it on again'
const UNKNOWN =
  'a queue with share.key.order.enable may read it, and its coordinator is not available. Try again'

/** @returns The cause for each topic that must not get more partitions. A mirrored topic is exempt, because it must follow its source. */
export async function findOrderedTopics(
  image: ClusterImage,
  shares: ShareCoordination,
  names: readonly string[],
): Promise<Map<string, string>> {
  if (!image.topicsByName.has(CONSUMER_OFFSETS_TOPIC)) return new Map()
  const groupIds = Array.from(image.configs.keys(), resourceOfKey).flatMap(({ type, name }) =>
    type === GROUP_RESOURCE && shares.configOf(name).ordersByKey ? [name] : [],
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
