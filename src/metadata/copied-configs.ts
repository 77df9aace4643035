/** Decides which configs the copy of a topic gets, by the rules in topic-config.ts. Backups, bucket restores and mirrors all use it. Pure. */
import { millraceCommand } from '../base/shell-command.ts'
import { explainConfig, type ConfigLayer } from './config-resolution.ts'
import { isValidConfig, type ConfigEntries } from './config-table.ts'
import type { TopicConfigUse } from './topic-config-use.ts'
import { TOPIC_CONFIGS } from './topic-config.ts'

export type Configs = Readonly<Record<string, string>>

export interface SourceConfigs {
  readonly own: Configs
  /** The configs that the topic inherits from its cluster's defaults. Empty if they are unknown. */
  readonly inherited: Configs
}

export interface AcceptedConfigs extends SourceConfigs {
  /** The source's configs that Millrace does not accept, as `name=value` by name. Some have a substitute value in `own` or `inherited`. */
  readonly refused: ReadonlyMap<string, string>
}

/** The age and size of the restored data, to compare with the retention limits. */
export interface RestoredExtent {
  readonly ageMs: number
  /** The size of the largest partition. */
  readonly sizeBytes: number
}

const DEFINITIONS = new Map(TOPIC_CONFIGS.map((definition) => [definition.name, definition]))

export function copyRuleOf(name: string): TopicConfigUse['copy'] | undefined {
  return DEFINITIONS.get(name)?.use.copy
}

/**
 * The effective values of the topic configs that a restored or mirrored topic must keep even if the source topic only inherits
 * them from its cluster.
 */
export function effectiveConfigs(layers: readonly ConfigLayer[]): Configs {
  const definitions = TOPIC_CONFIGS.filter(({ use }) => use.copy === 'effective')
  return Object.fromEntries(definitions.map((each) => [each.name, explainConfig(each, layers).value]))
}

/** Like `effectiveConfigs`, but only for the values that the cluster-wide defaults in `entries` set. */
export function clusterDefaults(entries: ConfigEntries): Configs {
  const explained = TOPIC_CONFIGS.map((each) =>
    explainConfig(each, [{ source: 'dynamic default broker', entries }]),
  )
  return Object.fromEntries(
    explained.flatMap(({ definition: { name }, value, source }) =>
      source !== 'default' && copyRuleOf(name) === 'effective' ? [[name, value]] : [],
    ),
  )
}

/**
 * Filters a source's configs down to those that Millrace accepts. An unsupported value that could delete records, such as another
 * product's `delete.retention.ms=-1`, is replaced by the value that deletes none.
 */
export function acceptConfigs(source: SourceConfigs, replicationFactor: number): AcceptedConfigs {
  const refused = new Map<string, string>()
  const accept = ([name, value]: [string, string]): [string, string][] => {
    const definition = DEFINITIONS.get(name)
    if (definition?.use.copy === 'never') return []
    if (definition !== undefined && isValidConfig(definition, value))
      return [
        [name, name === 'min.insync.replicas' ? String(Math.min(Number(value), replicationFactor)) : value],
      ]
    refused.set(name, `${name}=${value}`)
    return definition?.use.copy === 'effective' && definition.failSafe !== undefined
      ? [[name, definition.failSafe]]
      : []
  }
  const inherited = Object.entries(source.inherited).filter(
    ([name]) => copyRuleOf(name) === 'effective' && !Object.hasOwn(source.own, name),
  )
  return {
    own: Object.fromEntries(Object.entries(source.own).flatMap(accept)),
    inherited: Object.fromEntries(inherited.flatMap(accept)),
    refused,
  }
}

/** Describes each rejected config, for example `delete.retention.ms=-1 (it has 9223372036854775807 instead)`. */
export function describeRefused({ own, inherited, refused }: AcceptedConfigs): string[] {
  const values = new Map(Object.entries({ ...inherited, ...own }))
  return Array.from(refused, ([name, text]) =>
    values.has(name) ? `${text} (it has ${JSON.stringify(values.get(name))} instead)` : name,
  )
}

/** Returns the configs to set on the copy. A value that the source inherits is included only if the target's default differs. */
export function withInherited({ own, inherited }: SourceConfigs, targetDefaults: Configs): Configs {
  const differing = Object.entries(inherited).filter(([name, value]) => targetDefaults[name] !== value)
  return { ...Object.fromEntries(differing), ...own }
}

/** The retention limits that a copy inherits from its source, where the target's default would keep more. */
export function stricterInherited(configs: Configs, own: Configs, targetDefaults: Configs): string[] {
  const limitOf = (value: string | undefined): number => (Number(value) < 0 ? Infinity : Number(value))
  if (!(configs['cleanup.policy'] ?? targetDefaults['cleanup.policy'] ?? 'delete').includes('delete'))
    return []
  return ['retention.ms', 'retention.bytes'].filter(
    (key) => !(key in own) && limitOf(configs[key]) < limitOf(targetDefaults[key]),
  )
}

export function describeStricter(topic: string, key: string, configs: Configs): string {
  return `${topic} keeps the ${key}=${configs[key]} that it inherited, which deletes records sooner than this cluster's default`
}

/**
 * Disables the retention limits that would delete the restored records at once.
 *
 * @param configs - The effective values.
 */
export function liftRetention(
  topic: string,
  configs: Configs,
  { ageMs, sizeBytes }: RestoredExtent,
  isDryRun: boolean,
): { readonly lifted: Configs; readonly notes: string[] } {
  const deletes = (configs['cleanup.policy'] ?? 'delete').includes('delete')
  const exceeded = Object.entries({ 'retention.ms': ageMs, 'retention.bytes': sizeBytes })
    .filter(([key, used]) => deletes && Number(configs[key]) >= 0 && used > Number(configs[key]))
    .map(([key]) => key)
  return {
    lifted: Object.fromEntries(
      exceeded.flatMap((key) => Object.entries({ [key]: '-1', ...liftedLocalLimit(configs, key) })),
    ),
    notes: exceeded.map(
      (key) =>
        `${topic} ${isDryRun ? 'would have' : 'has'} ${key}=-1, because its limit would delete restored records. To apply the limit: ${millraceCommand('topic alter', topic, `--config ${key}=${configs[key]}`)}`,
    ),
  }
}

/**
 * Resets a topic's local retention limit when a restore disables its overall retention limit. While uploads to tiered storage are
 * disabled, the two limits must be equal.
 */
export function liftedLocalLimit(configs: Configs, key: string): Configs {
  const isBound =
    configs['remote.log.copy.disable']?.trim().toLowerCase() === 'true' && `local.${key}` in configs
  return isBound ? { [`local.${key}`]: '-2' } : {}
}
