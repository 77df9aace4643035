/** Reads the configs of consumer groups and share groups. */
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import { readGroupConfigs } from '../described-configs.ts'
import { inParallel } from '../in-parallel.ts'
import { counted, type Reporter } from '../reporter.ts'
import type { GroupPositions } from '../state/positions.ts'
import { codeOf } from '../transfer-error.ts'
import type { SavedGroup } from './manifest.ts'

/**
 * Returns the groups to save, with their configs: groups with a position in a saved partition, and groups that have configs but
 * no position yet.
 */
export async function withConfigs(
  reporter: Reporter,
  client: Client,
  positions: readonly GroupPositions[],
  partitionCounts: ReadonlyMap<string, number>,
  options: AdminOptions & { readonly signal: AbortSignal },
): Promise<SavedGroup[]> {
  const known = new Set(positions.map(({ groupId }) => groupId))
  const unstarted = (await listConfiguredGroups(reporter, client, options))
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
    await reporter.note(
      `Cannot save the configs of ${counted(deniedCount, 'group')}: this user lacks DESCRIBE_CONFIGS`,
    )
  return groups
    .map((group, index) => ({ ...group, configs: configs[index] ?? {} }))
    .filter((group) => group.offsets.length > 0 || Object.keys(group.configs).length > 0)
}

async function listConfiguredGroups(
  reporter: Reporter,
  client: Client,
  options: AdminOptions,
): Promise<string[]> {
  try {
    return await new BackupClient(client).listConfiguredGroups(options)
  } catch (error) {
    // Older brokers have no group configs.
    if (['UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER'].includes(codeOf(error))) return []
    if (codeOf(error) !== 'CLUSTER_AUTHORIZATION_FAILED') throw error
    await reporter.note(
      'Cannot save the configs of groups that never had a member: this user lacks DESCRIBE_CONFIGS on the cluster',
    )
    return []
  }
}
