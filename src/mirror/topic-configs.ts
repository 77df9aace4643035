/** Which configs a mirrored topic takes from its source. Pure. */
import { QUEUE_OWNER_CONFIG } from '../queue-model/queue-topics.ts'
import type { ConfigEntry } from '../client/admin/admin-types.ts'
import { acceptConfigs, copyRuleOf, describeRefused } from '../metadata/copied-configs.ts'
import { sourceConfigsOf } from '../transfer/described-configs.ts'

const MINIMUM = 'min.insync.replicas'
const RETENTION = 'retention.ms'

export interface ConfigPlan {
  /** The config changes for the target. A null value removes the config. */
  readonly changes: readonly (readonly [string, string | null])[]
  /** Tiering configs, which need a bucket. A mirror never turns tiering off, because that deletes records. */
  readonly tiering: readonly (readonly [string, string])[]
  /** The configs that are set at the source but not copied. */
  readonly leftOut: readonly string[]
  readonly isCompacted: boolean
}

/** The source's `delete.retention.ms`, as Millrace reads it. */
export function tombstoneMsOf(source: readonly ConfigEntry[]): number {
  const { own, inherited } = acceptConfigs(sourceConfigsOf(source), 1)
  return Number({ ...inherited, ...own }['delete.retention.ms'] ?? Infinity)
}

export function compacts(entries: readonly ConfigEntry[]): boolean {
  return entries.some(({ name, value }) => name === 'cleanup.policy' && value?.includes('compact') === true)
}

/**
 * Whether the copy has a `retention.ms=-1` of its own, or as the default for dead letters, which a limit that the source only inherits
 * would replace.
 */
export function isUnlimitedOnlyAtTarget(
  source: readonly ConfigEntry[],
  target: readonly ConfigEntry[],
): boolean {
  const [theirs, ours] = [source, target].map((entries) => entries.find(({ name }) => name === RETENTION))
  const isUnlimited = ours?.value === '-1' && (ours.source === 'topic' || ours.source === 'default')
  return isUnlimited && theirs?.source !== 'topic' && theirs?.value !== '-1'
}

/** @param holdsDeadLetters - Whether a queue at the target has ended the topic's inherited retention, which must not return. */
export function planConfigs(
  source: readonly ConfigEntry[],
  target: readonly ConfigEntry[],
  replicationFactor: number,
  holdsDeadLetters = false,
): ConfigPlan {
  const current = new Map(target.map((entry) => [entry.name, entry]))
  const changes: [string, string | null][] = []
  const tiering: [string, string][] = []
  const accepted = acceptConfigs(sourceConfigsOf(source), replicationFactor)
  const values = new Map(Object.entries({ ...accepted.inherited, ...accepted.own }))
  const leftOut = describeRefused(accepted)
  const isTiered = source.some(({ name, value }) => name === 'remote.storage.enable' && value === 'true')
  for (const { name, source: origin } of source) {
    const [own, rule, value] = [current.get(name), copyRuleOf(name), values.get(name)]
    const [isSet, isOwnSet] = [origin === 'topic', own?.source === 'topic']
    if (value === undefined && accepted.refused.has(name)) continue
    if (name === RETENTION && holdsDeadLetters) continue
    if (own === undefined || rule === undefined || rule === 'never') {
      if (isSet && name !== QUEUE_OWNER_CONFIG) leftOut.push(name)
    } else if (value === undefined) {
      if (rule === 'if set' && isOwnSet) changes.push([name, null])
    } else if (rule === 'with a bucket') {
      if (isTiered && !isOwnSet) tiering.push([name, value])
    } else if (rule === 'initially') {
      if (!isOwnSet && own.value !== value) changes.push([name, value])
    } else if (own.value !== value || (isSet && !isOwnSet)) changes.push([name, value])
  }
  const isCompacted = [source, target].some(compacts)
  const minimumIn = (entries: readonly ConfigEntry[]): number =>
    Number(entries.find(({ name }) => name === MINIMUM)?.value)
  const minimum = Number(new Map(changes).get(MINIMUM) ?? minimumIn(target))
  if (minimum < minimumIn(source)) leftOut.push(`${MINIMUM}=${minimumIn(source)} (it has ${minimum} instead)`)
  return { changes, tiering, leftOut, isCompacted }
}
