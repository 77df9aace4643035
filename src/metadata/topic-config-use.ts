/** How a copy and an internal topic treat a topic config. Every config must say so. */
import type { ConfigDefinition } from './config-table.ts'

/** What an internal topic needs; each includes the ones before it. */
export const STRICTNESS = ['compacted', 'clean elections', 'issues numbers'] as const
export type Strictness = (typeof STRICTNESS)[number]

export interface TopicConfigUse {
  /**
   * When a restored or mirrored topic gets the source's value.
   *
   * - `effective`: also if the source inherits it, because it decides which records a topic keeps or accepts.
   * - `if set`: if it is the topic's own.
   * - `initially`: likewise, but it describes the target's safety, so a mirror never replaces the target's own value.
   * - `with a bucket`: likewise, if the target can tier the topic.
   */
  readonly copy: 'effective' | 'if set' | 'initially' | 'with a bucket' | 'never'
  /**
   * The value while a restore writes the topic's records, so that the broker neither rejects, changes nor deletes one. With `ifSet`,
   * only a topic that has the config gets it. `computed`: the restore derives it from the topic.
   */
  readonly whileRestoring: 'unchanged' | 'computed' | { readonly always: string } | { readonly ifSet: string }
  /** `default`: the config has no default on the brokers, and a stored value is ignored. */
  readonly internalTopic: 'any value' | 'default' | { readonly value: string; readonly from: Strictness }
}

export type TopicConfigDefinition<T = unknown> = ConfigDefinition<T> & { readonly use: TopicConfigUse }

/** By default, a config rejects no record and cannot harm an internal topic. */
export function used<T>(
  use: Pick<TopicConfigUse, 'copy'> & Partial<TopicConfigUse>,
  definition: ConfigDefinition<T>,
): TopicConfigDefinition<T> {
  return {
    ...definition,
    use: { whileRestoring: 'unchanged', internalTopic: 'any value', ...use },
  }
}
