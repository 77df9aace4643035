/**
 * Keeps the brokers' default retention from deleting dead letters. It covers a topic that has no `retention.ms` of its own, such as one
 * that was created after a queue chose it. Control plane.
 */
import type { Hold, HoldSource } from '../../../broker/retention-port.ts'
import {
  configsOf,
  GROUP_RESOURCE,
  resourceOfKey,
  TOPIC_RESOURCE,
  type ClusterImage,
} from '../../../metadata/cluster-image.ts'
import { shareConfigShape } from '../../../metadata/config-share.ts'

const HOLD: Hold = {
  offset: 0,
  note: {
    message: "Dead letters are kept beyond the brokers' retention in",
    advice: "Set the topic's own retention.ms: -1 to keep them, or a time after which they may expire",
  },
}

export function deadLetterHolds(image: () => ClusterImage): HoldSource {
  const topicsByConfigs = new WeakMap<ClusterImage['configs'], ReadonlySet<string>>()
  return {
    appliesTo(_, name) {
      const { configs } = image()
      if (!topicsByConfigs.has(configs)) topicsByConfigs.set(configs, listDeadLetterTopics(configs))
      const hasOwn = configsOf(image(), { type: TOPIC_RESOURCE, name }).has('retention.ms')
      return !hasOwn && topicsByConfigs.get(configs)!.has(name)
    },
    find: () => Promise.resolve([HOLD]),
  }
}

function listDeadLetterTopics(configs: ClusterImage['configs']): Set<string> {
  const topics = new Set<string>()
  for (const [key, entries] of configs) {
    const topic = entries.get(shareConfigShape.deadLetterTopic.name)
    if (topic !== undefined && resourceOfKey(key).type === GROUP_RESOURCE) topics.add(topic.trim())
  }
  return topics
}
