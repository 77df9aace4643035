/** Which topics have a copy in the bucket. */
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { INTERNAL_TOPIC_RULES } from '../../metadata/topic-name.ts'

export function copyKindOf(topic: string, config: TopicConfig): 'tiered' | 'compacted' | null {
  if (config.remoteStorageEnable === 'true') return 'tiered'
  const isCopied = config.cleanupPolicy.includes('compact') && config.durability !== 'memory'
  return isCopied && !config.remoteLogCopyDisable && INTERNAL_TOPIC_RULES.get(topic)?.isInBucket !== false
    ? 'compacted'
    : null
}
