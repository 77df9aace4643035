/** How a backup, a restore and an internal topic treat a topic config. Every config must say so. */
import type { ConfigDefinition } from './config-table.ts'

/** What an internal topic needs; each includes the ones before it. */
export const STRICTNESS = ['compacted', 'clean elections', 'issues numbers'] as const
export type Strictness = (typeof STRICTNESS)[number]

export interface TopicConfigUse {
  /** Whether a topic that is restored from a backup gets the saved value. */
  readonly backup: 'restored' | 'restored if there is a bucket' | 'not restored'
  /**
   * The value while a restore writes the topic's records, so that the broker neither rejects, changes nor deletes one. With `ifSet`,
   * only a topic that has the config gets it. `computed`: the restore derives it from the topic.
   */
  readonly whileRestoring: 'unchanged' | 'computed' | { readonly always: string } | { readonly ifSet: string }
  /** `default`: the config has no default on the brokers, and a stored value is ignored. */
  readonly internalTopic: 'any value' | 'default' | { readonly value: string; readonly from: Strictness }
}

export type TopicConfigDefinition<T = unknown> = ConfigDefinition<T> & { readonly use: TopicConfigUse }

/** @param exceptions - From a config that is restored as saved, rejects no record, and cannot harm an internal topic. */
export function used<T>(
  exceptions: Partial<TopicConfigUse>,
  definition: ConfigDefinition<T>,
): TopicConfigDefinition<T> {
  return {
    ...definition,
    use: { backup: 'restored', whileRestoring: 'unchanged', internalTopic: 'any value', ...exceptions },
  }
}

/** A config without exceptions. */
export function ordinary<T>(definition: ConfigDefinition<T>): TopicConfigDefinition<T> {
  return used({}, definition)
}
