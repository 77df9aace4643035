/** Reads the positions and configs of the consumer groups and share groups that have a position in the saved topics. */
import type { Admin, TopicDescription } from '../../src/index.ts'
import { codeOf } from '../errors.ts'
import { counted } from '../terminal/format.ts'
import type { Terminal } from '../terminal/terminal.ts'
import { configsFrom } from './manifest.ts'
import type { Configs, SavedGroup } from './manifest.ts'
import { inParallel } from './transfer.ts'

interface CallOptions {
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export async function snapshotGroups(
  err: Terminal,
  admin: Admin,
  topics: readonly TopicDescription[],
  options: CallOptions,
): Promise<SavedGroup[]> {
  const listed = await admin.listGroups(options)
  const consumerIds = listed.filter(({ kind }) => kind !== 'share').map(({ groupId }) => groupId)
  const consumers = await admin.listGroupOffsets(consumerIds, options)
  const queues = consumerIds.length < listed.length ? await admin.describeQueues(null, options) : []
  const partitionCounts = new Map(topics.map(({ name, partitions }) => [name, partitions.length]))
  const groups = [
    ...consumers.map((group) => ({ ...group, type: 'consumer' as const })),
    ...queues.map(({ groupId, partitions }) => ({
      groupId,
      type: 'share' as const,
      offsets: partitions.map((one) => ({ ...one, offset: one.startOffset, metadata: null })),
    })),
  ]
    .map(({ groupId, type, offsets }) => ({
      groupId,
      type,
      offsets: offsets.flatMap(({ topic, partition, offset, metadata }) =>
        offset !== null && partition < (partitionCounts.get(topic) ?? 0)
          ? { topic, partition, offset, metadata: metadata ?? '' }
          : [],
      ),
    }))
    .filter(({ offsets }) => offsets.length > 0)

  const configs = await inParallel(groups, options.signal, ({ groupId }) =>
    readConfigs(admin, groupId, options),
  )
  const deniedCount = configs.filter((found) => found === null).length
  if (deniedCount > 0)
    await err.note(
      `Cannot save the configs of ${counted(deniedCount, 'group')}: this user lacks DESCRIBE_CONFIGS`,
    )
  return groups.map((group, index) => ({ ...group, configs: configs[index] ?? {} }))
}

/** @returns Null if the user may not read them. */
async function readConfigs(admin: Admin, name: string, options: CallOptions): Promise<Configs | null> {
  try {
    const [described] = await admin.describeConfigs([{ type: 'group', name }], options)
    return configsFrom(described!, 'group')
  } catch (error) {
    if (codeOf(error) === 'GROUP_AUTHORIZATION_FAILED') return null
    // Older brokers have no group configs.
    if (codeOf(error) === 'INVALID_REQUEST') return {}
    throw error
  }
}
