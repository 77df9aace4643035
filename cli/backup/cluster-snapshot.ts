/**
 * Reads what a backup holds apart from records, and fixes the offset range of each partition.
 *
 * Group positions are read before end offsets. A restored job may therefore repeat input, but its position is not ahead of
 * output that was committed by then.
 */
import type { AdminOptions, Client, TopicDescription } from '../../src/index.ts'
import { withTopic } from '../connect.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { listRanges } from '../offsets.ts'
import type { PartitionRange } from '../offsets.ts'
import { snapshotGroups } from './group-snapshot.ts'
import { configsFrom, isInternalTopic } from './manifest.ts'
import type { Configs, Manifest, SavedTopic } from './manifest.ts'

export interface TopicSnapshot extends Omit<SavedTopic, 'partitions'> {
  readonly topicId: string | null
  readonly ranges: readonly PartitionRange[]
}

export interface ClusterSnapshot extends Omit<Manifest, 'format' | 'version' | 'topics' | 'sections'> {
  readonly topics: readonly TopicSnapshot[]
}

export interface SnapshotOptions {
  /** Default: all user topics. */
  readonly topic?: readonly string[]
  readonly groups: boolean
  readonly timeoutMs: number
  readonly signal: AbortSignal
}

export async function snapshotCluster(
  context: Context,
  client: Client,
  options: SnapshotOptions,
): Promise<ClusterSnapshot> {
  const admin = client.admin()
  const call = { timeoutMs: options.timeoutMs, signal: options.signal }
  const { clusterId } = await admin.describeCluster(call)
  const described = await selectTopics(client, options)
  const configs = await admin.describeConfigs(
    described.map(({ name }) => ({ type: 'topic', name })),
    call,
  )
  const clusterConfigs = await readClusterConfigs(client, call)
  if (clusterConfigs === null)
    await context.err.note(
      'Cannot save cluster-wide configs: this user lacks DESCRIBE_CONFIGS on the cluster',
    )
  const groups = options.groups ? await snapshotGroups(context.err, admin, described, call) : []
  const partitions = described.flatMap(({ name: topic, partitions: all }) =>
    all.map((_, partition) => ({ topic, partition })),
  )
  const createdAtMs = Date.now()
  const ranges = await listRanges(client, partitions, { ...call, isolation: 'read_committed' })
  const topics = described.map(({ name, topicId, partitions: all }, index) => ({
    name,
    topicId,
    // A reassignment in progress lists both old and new replicas.
    replicationFactor: all.reduce((least, { replicas }) => Math.min(least, replicas.length), Infinity),
    configs: configsFrom(configs[index]!, 'topic'),
    // Retention can pass the end offset between the two lookups.
    ranges: ranges
      .splice(0, all.length)
      .map((range) => ({ ...range, endOffset: Math.max(range.startOffset, range.endOffset) })),
  }))
  return { clusterId, createdAtMs, clusterConfigs: clusterConfigs ?? {}, topics, groups }
}

/** A topic that was recreated during the backup may have supplied records of its successor. */
export async function checkSameTopics(
  client: Client,
  { topics }: ClusterSnapshot,
  { timeoutMs, signal }: SnapshotOptions,
): Promise<void> {
  const listed = await client.admin().listTopics({ timeoutMs, signal })
  const topicIds = new Map(listed.map(({ name, topicId }) => [name, topicId]))
  const changed = topics.find(({ name, topicId }) => topicIds.get(name) !== topicId)
  if (changed === undefined) return
  throw new CommandError(
    EXIT.failed,
    `Cannot back up ${changed.name}: it was deleted during the backup`,
    'Run the backup again',
  )
}

async function selectTopics(
  client: Client,
  { topic: selected, timeoutMs, signal }: SnapshotOptions,
): Promise<TopicDescription[]> {
  const describe = (names: string[] | null): Promise<TopicDescription[]> =>
    client.admin().describeTopics(names, { timeoutMs, signal })
  const isUserTopic = ({ name, isInternal }: TopicDescription): boolean =>
    !isInternal && !isInternalTopic(name)
  if (selected === undefined) return (await describe(null)).filter(isUserTopic)
  const topics: TopicDescription[] = []
  for (const name of new Set(selected)) {
    const [topic] = await withTopic(client, name, () => describe([name]))
    if (!isUserTopic(topic!))
      throw new CommandError(EXIT.usage, `Cannot back up ${name}: it is an internal topic`)
    topics.push(topic!)
  }
  return topics
}

/** The dynamic cluster-wide defaults; null if the user may not read them. */
export async function readClusterConfigs(client: Client, options: AdminOptions): Promise<Configs | null> {
  try {
    const [described] = await client.admin().describeConfigs([{ type: 'broker', name: '' }], options)
    return configsFrom(described!, 'cluster-default')
  } catch (error) {
    if (codeOf(error) === 'CLUSTER_AUTHORIZATION_FAILED') return null
    throw error
  }
}
