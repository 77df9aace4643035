/** Declares how a topic config is treated in a copied topic and in an internal topic. Every topic config needs such a declaration. */
import type { ConfigDefinition } from './config-table.ts'

/** The levels of protection that an internal topic can need. Each includes the ones before it. */
export const STRICTNESS = ['compacted', 'clean elections', 'issues numbers'] as const
export type Strictness = (typeof STRICTNESS)[number]

export interface TopicConfigUse {
  /**
   * When a restored or mirrored topic gets the source's value.
   *
   * - `effective`: also if the source inherits it, because it decides which records a topic keeps or accepts.
   * - `if set`: only if the source topic sets it itself.
   * - `initially`: likewise, but it describes the target's safety, so a mirror never replaces the target's own value.
   * - `with a bucket`: likewise, if the target can tier the topic.
   */
  readonly copy: 'effective' | 'if set' | 'initially' | 'with a bucket' | 'never'
  /**
   * The config's value while a restore writes the topic's records, chosen so that the broker does not reject, change or delete
   * any. `ifSet` applies only to a topic that sets the config. `computed` means that the restore derives the value from the
   * topic.
   */
  readonly whileRestoring: 'unchanged' | 'computed' | { readonly always: string } | { readonly ifSet: string }
  /**
   * The value that this config must have in an internal topic. `default` requires the built-in default: the config then has no
   * broker default, and a stored value is ignored. `{ value, from }` requires `value` in internal topics whose protection level
   * (`Strictness`) is `from` or higher.
   */
  readonly internalTopic: 'any value' | 'default' | { readonly value: string; readonly from: Strictness }
}

export type TopicConfigDefinition<T = unknown> = ConfigDefinition<T> & { readonly use: TopicConfigUse }

/**
 * Attaches a `TopicConfigUse` to a definition. By default, a config is unchanged during a restore, and an internal topic may have
 * any value.
 */
export function used<T>(
  use: Pick<TopicConfigUse, 'copy'> & Partial<TopicConfigUse>,
  definition: ConfigDefinition<T>,
): TopicConfigDefinition<T> {
  return {
    ...definition,
    use: { whileRestoring: 'unchanged', internalTopic: 'any value', ...use },
  }
}
