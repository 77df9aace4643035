/** Reads the configs of consumer groups and share groups. */
import type { AdminOptions } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import { readGroupConfigs } from '../described-configs.ts'
import { inParallel } from '../in-parallel.ts'
import { counted } from '../reporter.ts'
import type { GroupPositions } from '../state/positions.ts'
import { codeOf } from '../transfer-error.ts'
import type { SavedGroup } from './manifest.ts'

/**
 * Returns the groups to save, with their configs: groups with a position in a saved partition, and groups that have configs but
 * no position yet.
 *
 * @param isWhole - False if topics were selected. A group without positions then belongs only to the topic of its name.
 */
export async function withConfigs(
  client: Client,
  positions: readonly GroupPositions[],
  partitionCounts: ReadonlyMap<string, number>,
  isWhole: boolean,
  options: AdminOptions & { readonly signal: AbortSignal },
): Promise<{ readonly groups: SavedGroup[]; readonly omissions: string[] }> {
  const known = new Set(positions.map(({ groupId }) => groupId))
  const configured = await listConfiguredGroups(client, options)
  const unstarted = (configured ?? [])
    .filter((groupId) => !known.has(groupId))
    .map((groupId): GroupPositions => ({ groupId, type: 'consumer', offsets: [] }))
  const groups = [...positions, ...unstarted].flatMap((group) => {
    const offsets = group.offsets.filter(
      ({ topic, partition }) => partition < (partitionCounts.get(topic) ?? 0),
    )
    const isUnstarted = group.offsets.length === 0 && (isWhole || partitionCounts.has(group.groupId))
    return offsets.length > 0 || isUnstarted ? { ...group, offsets } : []
  })
  const configs = await inParallel(groups, options.signal, ({ groupId }) =>
    readGroupConfigs(client, groupId, options),
  )
  const deniedCount = configs.filter((found) => found === null).length
  const omissions: string[] = []
  if (deniedCount > 0) omissions.push(`this user lacks DESCRIBE_CONFIGS on ${counted(deniedCount, 'group')}`)
  if (configured === null && isWhole)
    omissions.push(
      'this user lacks DESCRIBE_CONFIGS on the cluster, to list the groups that never had a member',
    )
  return {
    groups: groups
      .map((group, index) => ({ ...group, configs: configs[index] ?? {} }))
      .filter((group) => group.offsets.length > 0 || Object.keys(group.configs).length > 0),
    omissions,
  }
}

/** @returns Null if the user may not list them. */
async function listConfiguredGroups(client: Client, options: AdminOptions): Promise<string[] | null> {
  try {
    return await new BackupClient(client).listConfiguredGroups(options)
  } catch (error) {
    // Older brokers have no group configs.
    if (['UNSUPPORTED_VERSION', 'CLIENT_UNSUPPORTED_BY_BROKER'].includes(codeOf(error))) return []
    if (codeOf(error) === 'CLUSTER_AUTHORIZATION_FAILED') return null
    throw error
  }
}
