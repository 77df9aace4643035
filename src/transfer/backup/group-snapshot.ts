/** Reads the configs of consumer groups and share groups. */
import { BackupClient } from '../../index.ts'
import type { AdminOptions, Client } from '../../index.ts'
import { codeOf } from '../../../cli/errors.ts'
import { counted } from '../../../cli/terminal/format.ts'
import type { Terminal } from '../../../cli/terminal/terminal.ts'
import { configsFrom } from './manifest.ts'
import type { Configs, SavedGroup } from './manifest.ts'
import { inParallel } from '../../../cli/backup/transfer.ts'

/** In all topics. */
export type GroupPositions = Omit<SavedGroup, 'configs'>

/** The groups with a position in the saved partitions, and those that have configs and no position at all yet. */
export async function withConfigs(
  err: Terminal,
  client: Client,
  positions: readonly GroupPositions[],
  partitionCounts: ReadonlyMap<string, number>,
  options: AdminOptions & { readonly signal: AbortSignal },
): Promise<SavedGroup[]> {
  const known = new Set(positions.map(({ groupId }) => groupId))
  const unstarted = (await listConfiguredGroups(err, client, options))
    .filter((groupId) => !known.has(groupId))
    .map((groupId): GroupPositions => ({ groupId, type: 'consumer', offsets: [] }))
  const groups = [...positions, ...unstarted].flatMap((group) => {
    const offsets = group.offsets.filter(
      ({ topic, partition }) => partition < (partitionCounts.get(topic) ?? 0),
    )
    return offsets.length === 0 && group.offsets.length > 0 ? [] : { ...group, offsets }
  })
  const configs = await inParallel(groups, options.signal, ({ groupId }) =>
    readGroupConfigs(client, groupId, options),
  )
  const deniedCount = configs.filter((found) => found === null).length
  if (deniedCount > 0)
    await err.note(
      `Cannot save the configs of ${counted(deniedCount, 'group')}: this user lacks DESCRIBE_CONFIGS`,
    )
  return groups
    .map((group, index) => ({ ...group, configs: configs[index] ?? {} }))
    .filter((group) => group.offsets.length > 0 || Object.keys(group.configs).length > 0)
}

async function listConfiguredGroups(err: Terminal, client: Client, options: AdminOptions): Promise<string[]> {
  try {
    return await new BackupClient(client).listConfiguredGroups(options)
  } catch (error) {
    // Older brokers have no group configs.
    if (['UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER'].includes(codeOf(error))) return []
    if (codeOf(error) !== 'CLUSTER_AUTHORIZATION_FAILED') throw error
    await err.note(
      'Cannot save the configs of groups that never had a member: this user lacks DESCRIBE_CONFIGS on the cluster',
    )
    return []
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
