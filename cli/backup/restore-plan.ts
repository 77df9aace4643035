/**
 * Checks a restore against the target cluster and changes nothing. An existing topic is accepted only by `--resume`, and only
 * if it holds a prefix of the backup.
 */
import type { Client, ConfigChange, ConsumerRecord, NewTopic, TopicListing } from '../../src/index.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { listRanges } from '../offsets.ts'
import type { PartitionRange } from '../offsets.ts'
import { counted } from '../terminal/format.ts'
import type { BackupReader } from './backup-reader.ts'
import { isInternalTopic } from './manifest.ts'
import type { Configs, SavedGroup, SavedTopic } from './manifest.ts'
import { PartitionReader } from './partition-reader.ts'
import { encodeRecords } from './record-codec.ts'
import type { SavedRecord } from './record-codec.ts'
import { loadingConfigs, savedConfigs } from './restored-configs.ts'
import { inParallel } from './transfer.ts'
import { isSendableTimestamp } from './verification.ts'
import type { VerifiedBackup, VerifiedTopic } from './verification.ts'

const READ_TIMEOUT_MS = 120_000

export interface PlanOptions {
  readonly prefix?: string
  readonly replicationFactor?: number
  readonly groups: boolean
  readonly resume?: boolean
}

export interface TopicPlan extends VerifiedTopic {
  /** In the target cluster. */
  readonly name: string
  readonly replicationFactor: number
  readonly configs: Configs
  readonly exists: boolean
  /** By partition: the records that an earlier attempt has written. */
  readonly restoredCounts: readonly number[]
}

export interface RestorePlan {
  /** Omits topics that an earlier attempt has finished. */
  readonly topics: readonly TopicPlan[]
  readonly groups: readonly SavedGroup[]
}

export async function planRestore(
  client: Client,
  reader: BackupReader,
  backup: VerifiedBackup,
  options: PlanOptions,
  signal: AbortSignal,
): Promise<RestorePlan> {
  const { prefix = '' } = options
  const admin = client.admin()
  const existing = new Map((await admin.listTopics({ signal })).map((topic) => [topic.name, topic]))
  const brokerCount = (await admin.describeCluster({ signal })).brokers.filter(
    ({ isFenced }) => !isFenced,
  ).length
  const topics: TopicPlan[] = []
  for (const topic of backup.topics) {
    const name = prefix + topic.saved.name
    const found = existing.get(name)
    const replicationFactor =
      found?.replicationFactor ?? options.replicationFactor ?? topic.saved.replicationFactor
    checkTarget(name, found === undefined ? replicationFactor : 0, brokerCount)
    if (found !== undefined && options.resume !== true) {
      throw new CommandError(
        EXIT.failed,
        `Cannot restore ${name}: the topic exists`,
        'Nothing was written. Use --prefix, select other topics with --topic, or continue an interrupted restore with --resume',
      )
    }
    const restoredCounts =
      found === undefined
        ? topic.saved.partitions.map(() => 0)
        : await findRestoredCounts(client, reader, topic, found, signal)
    if (restoredCounts === null) continue
    const configs = savedConfigs(topic, replicationFactor)
    topics.push({ ...topic, name, replicationFactor, configs, exists: found !== undefined, restoredCounts })
  }
  const missing = topics.filter(({ exists }) => !exists).map((topic) => newTopic(topic, topic.configs))
  if (missing.length > 0) await admin.createTopics(missing, { validateOnly: true, signal })

  const names = new Set(topics.map(({ name }) => name))
  const groups = (options.groups ? backup.groups : [])
    .map(({ offsets, ...group }) => ({
      ...group,
      // A restore beside the original topics must not reconfigure the groups that read them.
      configs: prefix === '' ? group.configs : {},
      offsets: offsets
        .map((position) => ({ ...position, topic: prefix + position.topic }))
        .filter(({ topic }) => names.has(topic)),
    }))
    .filter(({ offsets }) => offsets.length > 0)
  if (groups.length > 0) await checkGroups(client, groups, signal)
  return { topics, groups }
}

export function newTopic({ name, saved, replicationFactor }: TopicPlan, configs: Configs): NewTopic {
  return { name, partitions: saved.partitions.length, replicationFactor, configs }
}

function checkTarget(name: string, replicationFactor: number, brokerCount: number): void {
  if (isInternalTopic(name))
    throw new CommandError(EXIT.usage, `Cannot restore ${name}: it is an internal topic`)
  if (replicationFactor <= brokerCount) return
  throw new CommandError(
    EXIT.failed,
    `Cannot restore ${name}: it needs ${replicationFactor} replicas, and the cluster has ${counted(brokerCount, 'live broker')}`,
    'Nothing was written. Start more brokers, or set --replication-factor',
  )
}

export function groupConfigChanges(groups: readonly SavedGroup[]): ConfigChange[] {
  return groups
    .filter(({ configs }) => Object.keys(configs).length > 0)
    .map(({ groupId, configs }) => ({ type: 'group', name: groupId, set: configs }))
}

async function checkGroups(
  client: Client,
  groups: readonly SavedGroup[],
  signal: AbortSignal,
): Promise<void> {
  const admin = client.admin()
  const types = new Map(groups.map(({ groupId, type }) => [groupId, type]))
  for (const { groupId, kind, state } of await admin.listGroups({ signal })) {
    if (!types.has(groupId)) continue
    const hasMembers = state !== 'Empty' && state !== 'Dead'
    if (!hasMembers && (kind === 'share') === (types.get(groupId) === 'share')) continue
    throw new CommandError(
      EXIT.failed,
      `Cannot restore the positions of group ${JSON.stringify(groupId)}: ${hasMembers ? 'it has members' : `it is a ${kind} group here`}`,
      `Nothing was written. ${hasMembers ? 'Stop its consumers' : 'Delete the group'}, or use --no-groups`,
    )
  }
  const changes = groupConfigChanges(groups)
  if (changes.length > 0) await admin.alterConfigs(changes, { validateOnly: true, signal })
}

/** @returns Null if the topic is complete and has its final configs. */
async function findRestoredCounts(
  client: Client,
  reader: BackupReader,
  topic: VerifiedTopic,
  { name, partitions: partitionCount }: TopicListing,
  signal: AbortSignal,
): Promise<number[] | null> {
  const { saved } = topic
  const mismatch = (cause: string): CommandError =>
    new CommandError(
      EXIT.failed,
      `Cannot resume the restore of ${name}: ${cause}`,
      'Nothing was written. Delete the topic, or restore under another name with --prefix',
    )
  if (partitionCount !== saved.partitions.length)
    throw mismatch(
      `it has ${counted(partitionCount, 'partition')}, and the backup has ${saved.partitions.length}`,
    )
  const [described] = await client.admin().describeConfigs([{ type: 'topic', name }], { signal })
  const current = new Map(described!.configs.map((entry) => [entry.name, entry.value]))
  const isLoading = Object.entries(loadingConfigs(topic)).every(([key, value]) => current.get(key) === value)
  const partitions = saved.partitions.map((_, partition) => ({ topic: name, partition }))
  const ranges = await listRanges(client, partitions, { signal })
  const partitionReader = new PartitionReader(client, READ_TIMEOUT_MS)
  await inParallel(ranges, signal, async (range, aborted) => {
    const { partition, startOffset, endOffset } = range
    const { recordCount } = saved.partitions[partition]!
    const hasValidRange = isLoading
      ? startOffset === 0 && endOffset <= recordCount
      : endOffset === recordCount
    const isPrefix = hasValidRange && (await endsLikeBackup(partitionReader, range, reader, saved, aborted))
    if (!isPrefix) throw mismatch(`partition ${partition} is not a partial restore of this backup`)
  })
  return isLoading ? ranges.map(({ endOffset }) => endOffset) : null
}

/** Whether the partition's last record is the backup's record at that index. */
async function endsLikeBackup(
  partitionReader: PartitionReader,
  range: PartitionRange,
  reader: BackupReader,
  saved: SavedTopic,
  signal: AbortSignal,
): Promise<boolean> {
  if (range.startOffset === range.endOffset) return true
  const offset = range.endOffset - 1
  let last: ConsumerRecord | undefined
  for await (const { records } of partitionReader.read({ ...range, startOffset: offset }, signal))
    last ??= records[0]
  if (last === undefined) return false
  let index = offset
  for await (const records of reader.records(saved, range.partition)) {
    signal.throwIfAborted()
    if (index < records.length) return comparable(records[index]!).equals(comparable(last))
    index -= records.length
  }
  return false
}

function comparable(record: SavedRecord): Buffer {
  const timestamp = isSendableTimestamp(record.timestamp) ? record.timestamp : -1
  return encodeRecords([{ ...record, offset: 0, timestamp }])
}
