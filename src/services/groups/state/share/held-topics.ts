/**
 * Finds a topic's queues from the `retention.share.groups` config, the only such link in the cluster metadata. Only a queue's
 * coordinator knows all of the queue's topics.
 */
import type { ClusterImage } from '../../../../metadata/cluster-image.ts'
import { resolveTopicConfig, topicEntries } from '../../../../metadata/config-resolution.ts'
import { RETAINING_GROUPS } from '../../../../queue-model/queue-configs.ts'

/** Whether the topic's `retention.share.groups` lists the queue, as it does after `createQueue`. */
export function isHeldBy(image: ClusterImage, topic: string, groupId: string): boolean {
  const entries = topicEntries(image, topic)
  return (
    entries.has(RETAINING_GROUPS) &&
    resolveTopicConfig([{ source: 'dynamic topic', entries }]).retentionShareGroups.includes(groupId)
  )
}
