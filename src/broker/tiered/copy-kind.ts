/** Which topics have a copy in the bucket. */
import type { TopicConfig } from '../../metadata/topic-config.ts'
import { TRANSACTION_STATE_TOPIC } from '../../metadata/topic-name.ts'

/** A restored cluster has no open transactions, and its producers get new IDs, so it needs no transaction state. */
export function copyKindOf(topic: string, config: TopicConfig): 'tiered' | 'compacted' | null {
  if (config.remoteStorageEnable === 'true') return 'tiered'
  const isCopied = config.cleanupPolicy.includes('compact') && config.durability !== 'memory'
  return isCopied && !config.remoteLogCopyDisable && topic !== TRANSACTION_STATE_TOPIC ? 'compacted' : null
}
