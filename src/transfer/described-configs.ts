/** Extracts the configs that backups and mirrors copy from DescribeConfigs results. */
import { QUEUE_OWNER_CONFIG } from '../queue-model/queue-topics.ts'
import type {
  AdminOptions,
  ConfigDescription,
  ConfigEntry,
  ConfigSource,
} from '../client/admin/admin-types.ts'
import type { Client } from '../client/client.ts'
import { copyRuleOf, type Configs, type SourceConfigs } from '../metadata/copied-configs.ts'
import { codeOf } from './transfer-error.ts'

/** The values that are set at one level, without the mark of a queue's own topic, which no copy gets. */
export function configsFrom({ configs }: ConfigDescription, level: ConfigSource): Configs {
  return Object.fromEntries(
    configs.flatMap(({ name, value, source }) =>
      source === level && value !== null && name !== QUEUE_OWNER_CONFIG ? [[name, value]] : [],
    ),
  )
}

export function sourceConfigsOf(entries: readonly ConfigEntry[]): SourceConfigs {
  const valuesOf = (isWanted: (entry: ConfigEntry) => boolean): Configs =>
    Object.fromEntries(
      entries.filter(isWanted).flatMap(({ name, value }) => (value === null ? [] : [[name, value]])),
    )
  return {
    own: valuesOf(({ source }) => source === 'topic'),
    inherited: valuesOf(({ name, source }) => source !== 'topic' && copyRuleOf(name) === 'effective'),
  }
}

/** @returns Null if the user may not read them. */
export async function readGroupConfigs(
  client: Client,
  name: string,
  options: AdminOptions,
): Promise<Configs | null> {
  try {
    const [described] = await client.admin().describeConfigs([{ type: 'group', name }], options)
    return configsFrom(described!, 'group')
  } catch (error) {
    if (codeOf(error) === 'GROUP_AUTHORIZATION_FAILED') return null
    // Older brokers have no group configs.
    if (codeOf(error) === 'INVALID_REQUEST') return {}
    throw error
  }
}
