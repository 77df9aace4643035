/** The configs of a topic while it is restored, and afterwards. Pure. */
import { liftedLocalLimit, type Configs } from '../../metadata/copied-configs.ts'
import { TOPIC_CONFIGS } from '../../metadata/topic-config.ts'
import type { VerifiedTopic } from './verification.ts'

type ConfiguredTopic = VerifiedTopic & { readonly configs: Configs }

/** The producer's default batch size. It also exceeds the size of a batch header plus a codec's framing. */
const BATCH_BYTES = 1_000_000

const USES = new Map(TOPIC_CONFIGS.map(({ name, use }) => [name, use]))

/** @param overrides - An empty value removes a config. */
export function withOverrides(configs: Configs, overrides: ReadonlyMap<string, string>): Configs {
  const kept = Object.entries(configs).filter(([key]) => !overrides.has(key))
  return Object.fromEntries([...kept, ...[...overrides].filter(([, value]) => value !== '')])
}

export function withoutTiering(configs: Configs): Configs {
  return Object.fromEntries(
    Object.entries(configs).filter(([key]) => USES.get(key)?.copy !== 'with a bucket'),
  )
}

/**
 * The temporary configs under which the broker neither rejects nor deletes a restored record, nor changes its timestamp.
 * Their presence also marks an unfinished restore.
 */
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
    // Double the size, because a codec can expand incompressible data by a sixth.
    'max.message.bytes': String(2 * Math.max(recordBytesMax, BATCH_BYTES)),
  }
}
