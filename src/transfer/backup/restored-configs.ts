/** The configs of a topic while it is restored, and afterwards. Pure. */
import type { ConfigEntry } from '../../client/admin/admin-types.ts'
import { liftedLocalLimit } from '../../metadata/copied-configs.ts'
import type { Configs } from '../../metadata/copied-configs.ts'
import { TOPIC_CONFIGS } from '../../metadata/topic-config.ts'
import type { VerifiedTopic } from './verification.ts'

type ConfiguredTopic = VerifiedTopic & { readonly configs: Configs }

/** The producer's default batch size, and more than a batch header with the framing of a codec. */
const BATCH_BYTES = 1_000_000

const USES = new Map(TOPIC_CONFIGS.map(({ name, use }) => [name, use]))

/** The topic's own configs for the target cluster. @param overrides - An empty value removes a config. */
export function savedConfigs(
  { saved }: VerifiedTopic,
  replicationFactor: number,
  overrides: ReadonlyMap<string, string>,
): Configs {
  const configs = Object.fromEntries(
    Object.entries(saved.configs).filter(([key]) => USES.get(key)?.copy !== 'never'),
  )
  if (Number(configs['min.insync.replicas']) > replicationFactor)
    configs['min.insync.replicas'] = String(replicationFactor)
  const kept = Object.entries(configs).filter(([key]) => !overrides.has(key))
  return Object.fromEntries([...kept, ...[...overrides].filter(([, value]) => value !== '')])
}

export function withoutTiering(configs: Configs): Configs {
  return Object.fromEntries(
    Object.entries(configs).filter(([key]) => USES.get(key)?.copy !== 'with a bucket'),
  )
}

/** With these, the broker neither rejects, restamps nor deletes a restored record. They also mark an unfinished restore. */
export function loadingConfigs({ recordBytesMax, configs }: ConfiguredTopic): Configs {
  const declared = [...USES].flatMap(([key, { whileRestoring: rule }]): [string, string][] => {
    if (typeof rule === 'string') return []
    if ('always' in rule) return [[key, rule.always]]
    return key in configs ? [[key, rule.ifSet]] : []
  })
  return {
    ...Object.fromEntries(declared),
    ...liftedLocalLimit(configs, 'retention.ms'),
    ...liftedLocalLimit(configs, 'retention.bytes'),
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
