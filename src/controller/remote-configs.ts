/** The rules for the tiered storage settings of a topic, which are Kafka's (KIP-405, KIP-950). */
import { ConfigError } from '../metadata/config-table.ts'
import { REMOTE_STORAGE_ENABLE } from '../metadata/remote-logs.ts'
import type { TopicConfig } from '../metadata/topic-config.ts'
import type { DecisionContext } from './operation.ts'

const SYSTEM_ENABLE = 'remote.log.storage.system.enable'
/** The value of a local retention limit that means "the same as the limit of the whole log". */
const AS_TOTAL = -2

/** @throws {ConfigError} `CONFIG_INVALID` */
export function checkRemoteConfigs(config: TopicConfig, wasTiered: boolean, context: DecisionContext): void {
  const isTiered = config.remoteStorageEnable === 'true'
  if (wasTiered && !isTiered && !config.remoteLogDeleteOnDisable)
    throw invalid(
      'Cannot disable tiered storage: that deletes the records in the bucket. Confirm it with remote.log.delete.on.disable=true, or stop only the uploads with remote.log.copy.disable=true',
    )
  const cause = isTiered ? ((wasTiered ? null : findMissingSupport(context)) ?? findConflict(config)) : null
  if (cause !== null) throw invalid(`Cannot use tiered storage: ${cause}`)
}

function findMissingSupport({ settings }: DecisionContext): string | null {
  if (settings.staticEntries.get(SYSTEM_ENABLE)?.toLowerCase() !== 'true')
    return `the active controller has no bucket. Set ${SYSTEM_ENABLE}=true and remote.log.storage.url on every broker and controller`
  return null
}

function findConflict(config: TopicConfig): string | null {
  if (config.cleanupPolicy.includes('compact'))
    return 'the topic is compacted. Compacted topics stay on disk, and are copied to the bucket without this setting'
  if (config.durability === 'memory') return 'the topic has durability=memory'
  for (const [unit, local, total] of [
    ['bytes', config.localRetentionBytes, config.retentionBytes],
    ['ms', config.localRetentionMs, config.retentionMs],
  ] as const) {
    if (local === AS_TOTAL) continue
    if (total >= 0 && (local < 0 || local > total))
      return `local.retention.${unit} (${local}) exceeds retention.${unit} (${total})`
    if (config.remoteLogCopyDisable && local !== total)
      return `remote.log.copy.disable=true requires local.retention.${unit} to be -2 or equal to retention.${unit}`
  }
  return null
}

function invalid(message: string): ConfigError {
  return new ConfigError('CONFIG_INVALID', REMOTE_STORAGE_ENABLE, message)
}
