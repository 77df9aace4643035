/** The configs of a topic while it is restored, and afterwards. Pure. */
import type { ConfigEntry } from '../../src/index.ts'
import type { Configs } from './manifest.ts'
import type { VerifiedTopic } from './verification.ts'

type ConfiguredTopic = VerifiedTopic & { readonly configs: Configs }

const INT64_MAX = '9223372036854775807'
/** The producer's default batch size, and more than a batch header with the framing of a codec. */
const BATCH_BYTES = 1_000_000

/** These name brokers of the original cluster. */
const NOT_RESTORED: ReadonlySet<string> = new Set([
  'leader.replication.throttled.replicas',
  'follower.replication.throttled.replicas',
])

const TIERING = /^(remote\.|local\.retention\.)/

/** The topic's own configs for the target cluster. @param overrides - An empty value removes a config. */
export function savedConfigs(
  { saved }: VerifiedTopic,
  replicationFactor: number,
  overrides: ReadonlyMap<string, string>,
): Configs {
  const configs = Object.fromEntries(Object.entries(saved.configs).filter(([key]) => !NOT_RESTORED.has(key)))
  if (Number(configs['min.insync.replicas']) > replicationFactor)
    configs['min.insync.replicas'] = String(replicationFactor)
  const kept = Object.entries(configs).filter(([key]) => !overrides.has(key))
  return Object.fromEntries([...kept, ...[...overrides].filter(([, value]) => value !== '')])
}

export function withoutTiering(configs: Configs): Configs {
  return Object.fromEntries(Object.entries(configs).filter(([key]) => !TIERING.test(key)))
}

/** Without uploads, a local limit must equal the total one, which a restore lifts. */
export function liftedLocalLimit(configs: Configs, key: string): Configs {
  const isBound =
    configs['remote.log.copy.disable']?.trim().toLowerCase() === 'true' && `local.${key}` in configs
  return isBound ? { [`local.${key}`]: '-2' } : {}
}

/** With these, the broker neither rejects, restamps nor deletes a restored record. They also mark an unfinished restore. */
export function loadingConfigs({ recordBytesMax, configs }: ConfiguredTopic): Configs {
  return {
    // Saved records carry the offsets and tokens of their time.
    ...('conditional.append.enable' in configs && { 'conditional.append.enable': 'false' }),
    ...('fencing.lock' in configs && { 'fencing.lock': '' }),
    'cleanup.policy': 'delete',
    // Old records may have the ID of a deleted version.
    ...Object.fromEntries(
      Object.keys(configs).flatMap((key) => (key.endsWith('.schema.validation') ? [[key, 'false']] : [])),
    ),
    'retention.ms': '-1',
    'retention.bytes': '-1',
    ...liftedLocalLimit(configs, 'retention.ms'),
    ...liftedLocalLimit(configs, 'retention.bytes'),
    'message.timestamp.type': 'CreateTime',
    'message.timestamp.before.max.ms': INT64_MAX,
    'message.timestamp.after.max.ms': INT64_MAX,
    // A codec can expand incompressible data by a sixth.
    'max.message.bytes': String(2 * Math.max(recordBytesMax, BATCH_BYTES)),
  }
}

/**
 * The retention limits that would delete restored records as soon as they apply.
 *
 * @param described - The configs of any topic with their synonyms, which give the target cluster's defaults.
 */
export function exceededLimits(
  topic: ConfiguredTopic,
  described: readonly ConfigEntry[],
  nowMs: number,
): { readonly key: string; readonly limit: string }[] {
  const valueOf = (key: string): string =>
    topic.configs[key] ?? clusterDefault(described.find(({ name }) => name === key))
  if (!valueOf('cleanup.policy').includes('delete')) return []
  const usage = {
    'retention.ms': nowMs - topic.oldestTimestampMs,
    'retention.bytes': topic.partitionBytesMax,
  }
  return Object.entries(usage).flatMap(([key, used]) => {
    const limit = valueOf(key)
    return Number(limit) >= 0 && used > Number(limit) ? { key, limit } : []
  })
}

function clusterDefault(entry: ConfigEntry | undefined): string {
  return entry?.synonyms.find(({ source }) => source !== 'topic')?.value ?? '-1'
}
