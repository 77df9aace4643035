/** Finds the changes of brokers' settings that shorten the retention of the topics that inherit them. Pure. */
import type { ConfigEntry } from '../../client/admin/admin-types.ts'
import { TOPIC_CONFIGS } from '../../metadata/topic-config.ts'
import { RETENTION_CONFIGS, shortensRetention } from '../../metadata/retention-changes.ts'

export interface Shortening {
  /** The topic config. */
  readonly name: string
  readonly from: string
  readonly to: string
}

/**
 * @param entries - One broker's settings, with synonyms.
 * @param set - The new values. Null removes one.
 * @param scope - Whether the change is for that broker, or for all.
 */
export function findBrokerShortenings(
  entries: readonly ConfigEntry[],
  set: Readonly<Record<string, string | null>>,
  scope: 'broker' | 'cluster-default',
): Shortening[] {
  // In order of precedence. One broker's own value says nothing about the others.
  const sources = [...(scope === 'broker' ? ['broker'] : []), 'cluster-default', 'static', 'default']
  const stored = entries.flatMap(({ synonyms }) => synonyms)
  return TOPIC_CONFIGS.filter(({ name }) => RETENTION_CONFIGS.includes(name)).flatMap((config) => {
    const resolve = (changes: typeof set): string => {
      for (const source of sources)
        for (const { name, factor } of config.synonyms) {
          const value =
            source === scope && name in changes
              ? changes[name]
              : stored.find((each) => each.name === name && each.source === source)?.value
          if (typeof value === 'string')
            return factor === 1 ? value : String(Math.max(-1, Number(value) * factor))
        }
      return config.fallback
    }
    const [from, to] = [resolve({}), resolve(set)]
    return shortensRetention(config.name, from, to) ? { name: config.name, from, to } : []
  })
}
