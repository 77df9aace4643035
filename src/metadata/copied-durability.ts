/** A restore never lowers the durability of its target by itself. Backups and bucket restores share these rules. Pure. */
import type { Configs } from './copied-configs.ts'

const MINIMUM = 'min.insync.replicas'

interface Rule {
  readonly topicConfig: string
  /** A safer value has a higher rank. */
  readonly rankOf: (value: string) => number
}

/** The cluster-wide configs that decide whether acknowledged records survive. */
export const DURABILITY_CONFIGS: ReadonlyMap<string, Rule> = new Map<string, Rule>([
  [MINIMUM, { topicConfig: MINIMUM, rankOf: Number }],
  [
    'unclean.leader.election.enable',
    {
      topicConfig: 'unclean.leader.election.enable',
      rankOf: (value) => Number(value.trim().toLowerCase() === 'false'),
    },
  ],
  [
    'log.durability',
    { topicConfig: 'durability', rankOf: (value) => ['memory', 'os', 'disk'].indexOf(value.trim()) },
  ],
])

/**
 * The names of the saved cluster-wide configs that a restore must not apply.
 *
 * @param current - The target's effective values, by cluster-wide name. An unknown value counts as the safest.
 */
export function findLowering(saved: Configs, current: Configs): string[] {
  return Object.keys(saved).filter((name) => {
    const rankOf = DURABILITY_CONFIGS.get(name)?.rankOf
    // The origin of the minimum describes the saved cluster, and only a controller writes it.
    if (rankOf === undefined) return name === `${MINIMUM}.origin`
    // A minimum of 1 never raises anything, and would replace a default that depends on the number of replicas.
    if (name === MINIMUM && Number(saved[name]) <= 1) return true
    return current[name] === undefined || rankOf(saved[name]!) < rankOf(current[name])
  })
}

/** @param names - The result of `findLowering`. */
export function describeKept(names: readonly string[], saved: Configs, current: Configs): string[] {
  return names
    .filter((name) => DURABILITY_CONFIGS.has(name) && saved[name] !== current[name])
    .map(
      (name) => `Keeping this cluster's ${name}, because the saved ${saved[name]} could lower its durability`,
    )
}

/** Drops a topic's own minimum that is below the target's. Use it for a topic that gets more replicas than it had. */
export function withoutLowerMinimum(configs: Configs, targetMinimum: number): Configs {
  return Object.fromEntries(
    Object.entries(configs).filter(([name, value]) => name !== MINIMUM || Number(value) >= targetMinimum),
  )
}
