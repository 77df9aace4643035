/** The topics that queues write their dead letters to. Pure. */
import {
  configsOf,
  GROUP_RESOURCE,
  resourceOfKey,
  TOPIC_RESOURCE,
  type ClusterImage,
} from './cluster-image.ts'
import { shareConfigShape } from './config-share.ts'

const topicsByConfigs = new WeakMap<ClusterImage['configs'], ReadonlySet<string>>()

/** Whether the topic holds dead letters and has no `retention.ms` of its own. The brokers' default then deletes nothing from it. */
export function ignoresDefaultRetention(image: ClusterImage, name: string): boolean {
  const { configs } = image
  if (!topicsByConfigs.has(configs)) topicsByConfigs.set(configs, listDeadLetterTopics(configs))
  return (
    topicsByConfigs.get(configs)!.has(name) &&
    !configsOf(image, { type: TOPIC_RESOURCE, name }).has('retention.ms')
  )
}

/** The topics that only their dead letters have spared from the brokers' default retention, and that no queue names any more. */
export function findExposedTopics(before: ClusterImage, after: ClusterImage): string[] {
  const hasOwnRetention = (name: string): boolean =>
    configsOf(after, { type: TOPIC_RESOURCE, name }).has('retention.ms')
  return [...listDeadLetterTopics(before.configs)].filter(
    (name) =>
      after.topicsByName.has(name) &&
      ignoresDefaultRetention(before, name) &&
      !ignoresDefaultRetention(after, name) &&
      !hasOwnRetention(name),
  )
}

function listDeadLetterTopics(configs: ClusterImage['configs']): Set<string> {
  const topics = new Set<string>()
  for (const [key, entries] of configs) {
    const topic = entries.get(shareConfigShape.deadLetterTopic.name)
    if (topic !== undefined && resourceOfKey(key).type === GROUP_RESOURCE) topics.add(topic.trim())
  }
  return topics
}
