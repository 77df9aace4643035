/**
 * Removes a deleted queue from `retention.share.groups`. Only an explicit deletion triggers this, because a queue that is merely
 * missing may be about to be restored. Control plane.
 */
import type { NodeParts } from '../../../broker/service.ts'
import { TOPIC_RESOURCE } from '../../../metadata/cluster-image.ts'
import { SUBTRACT_OPERATION } from '../../../metadata/config-codes.ts'
import { isHeldBy, RETAINING_GROUPS } from '../../groups/state/share/held-topics.ts'

const TIMEOUT_MS = 5000

/**
 * Removes the queue from every topic that lists it. If that fails, the topic keeps its records, and the health check reports the
 * queue and the remedy.
 */
export async function releaseHolds(
  { image, controller }: Pick<NodeParts, 'image' | 'controller'>,
  groupId: string,
): Promise<void> {
  const configs = [{ name: RETAINING_GROUPS, configOperation: SUBTRACT_OPERATION, value: groupId }]
  const resources = [...image().topicsByName.keys()]
    .filter((topic) => isHeldBy(image(), topic, groupId))
    .map((resourceName) => ({ resourceType: TOPIC_RESOURCE, resourceName, configs }))
  if (resources.length > 0)
    await controller.call('IncrementalAlterConfigs', { resources, validateOnly: false }, TIMEOUT_MS)
}
