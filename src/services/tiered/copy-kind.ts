/** Which topics have a copy in the bucket. */
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { INTERNAL_TOPIC_RULES } from '../../metadata/topic-name.ts'
import type { RetentionPort } from '../../broker/retention-port.ts'

/**
 * Whether the topic might be compacted, and so copied, if this node's default `cleanup.policy` differs from other brokers'. If
 * so, its existing copy is kept.
 */
export function mayBeCompacted(topic: string, config: TopicConfig, retention: RetentionPort): boolean {
  const kind = copyKindOf(topic, { ...config, cleanupPolicy: ['compact'] })
  return kind === 'compacted' && retention.isPolicyLocal(topic)
}

export function copyKindOf(topic: string, config: TopicConfig): 'tiered' | 'compacted' | null {
  if (config.remoteStorageEnable === 'true') return 'tiered'
  const isCopied = config.cleanupPolicy.includes('compact') && config.durability !== 'memory'
  return isCopied && !config.remoteLogCopyDisable && INTERNAL_TOPIC_RULES.get(topic)?.isInBucket !== false
    ? 'compacted'
    : null
}
