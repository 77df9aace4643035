/**
 * Checks a restore against the target cluster and changes nothing. An existing topic is accepted only by `--resume`, and only
 * if it holds a prefix of the backup.
 */
import { pushAll } from '../../base/arrays.ts'
import type { NewTopic, TopicListing } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import {
  acceptConfigs,
  clusterDefaults,
  describeRefused,
  describeStricter,
  liftRetention,
  stricterInherited,
  withInherited,
  type Configs,
} from '../../metadata/copied-configs.ts'
import { withoutLowerMinimum } from '../../metadata/copied-durability.ts'
import { describeSkipped } from '../../metadata/implied-topics.ts'
import { LEVEL_3_TOPICS } from '../../metadata/topic-name.ts'
import { clockOf, isMillrace } from '../cluster-queries.ts'
import { readGroupConfigs } from '../described-configs.ts'
import { inParallel } from '../in-parallel.ts'
import { listRanges, type PartitionRange } from '../partition-ranges.ts'
import { countRepeats } from '../queue-state.ts'
import { counted, type Reporter } from '../reporter.ts'
import { alterGroups, groupConfigsOf } from '../state/group-configs.ts'
import { codeOf, TransferError } from '../transfer-error.ts'
import type { BackupReader } from './backup-reader.ts'
import { readBatchRecords } from './batch-records.ts'
import { isInternalTopic, type Manifest, type SavedGroup, type SavedTopic } from './manifest.ts'
import { encodeRecords, type SavedRecord } from './record-codec.ts'
import { loadingConfigs, withoutTiering, withOverrides } from './restored-configs.ts'
import { markStaleReference } from './stale-references.ts'
import { readReplication, readTargetDefaults, type Replication } from './target-defaults.ts'
import { isSendableTimestamp, type VerifiedBackup, type VerifiedTopic } from './verification.ts'

const READ_TIMEOUT_MS = 120_000
const TIERED = 'remote.storage.enable'

export interface PlanOptions {
  /** The topics that the operator named. Any other was selected as a part of a queue. */
  readonly topic?: readonly string[] | undefined
  readonly prefix?: string
  readonly replicationFactor?: number
  readonly config?: ReadonlyMap<string, string>
  readonly groups: boolean
  readonly resume?: boolean
  readonly keepOffsets?: boolean
  readonly applyRetention?: boolean
  readonly clusterConfigs?: boolean
  readonly dryRun?: boolean
}

export interface TopicPlan extends VerifiedTopic {
  /** The topic's name in the target cluster. */
  readonly name: string
  readonly replicationFactor: number
  readonly configs: Configs
  /** The configs that disable retention limits. They remain set after the restore. */
  readonly lifted: Configs
  readonly exists: boolean
  /** By partition: the end offset that an earlier attempt has reached. */
  readonly restoredEnds: readonly number[]
}

export interface RestorePlan {
  /** Omits topics that an earlier attempt has finished. */
  readonly topics: readonly TopicPlan[]
  readonly groups: readonly SavedGroup[]
  /** Notes on how the restored data differs from the original. A dry run produces the same notes. */
  readonly notes: readonly string[]
}

export async function planRestore(
  reporter: Reporter,
  client: Client,
  reader: BackupReader,
  backup: VerifiedBackup,
  options: PlanOptions,
  signal: AbortSignal,
): Promise<RestorePlan> {
  const { prefix = '' } = options
  const admin = client.admin()
  const existing = new Map((await admin.listTopics({ signal })).map((topic) => [topic.name, topic]))
  const brokerCount = (await admin.describeCluster({ signal })).brokers.length
  const topics: TopicPlan[] = []
  const untiered: string[] = []
  const notes: string[] = []
  const clusterConfigs = options.clusterConfigs === true ? reader.manifest.clusterConfigs : {}
  let defaults: Configs | undefined
  /** By whether the topic exists. */
  const replication = new Map<boolean, Replication>()
  for (const topic of backup.topics) {
    const name = prefix + topic.saved.name
    const found = existing.get(name)
    const exists = found !== undefined
    const isImplied =
      options.topic === undefined ? topic.saved.isImplied : !options.topic.includes(topic.saved.name)
    if (
      exists &&
      isImplied === true &&
      !(options.resume === true && (await isLoading(client, name, topic, signal)))
    ) {
      if (options.resume !== true) await reporter.note(describeSkipped(name))
      else await reporter.note(`Leaving ${name}, a topic of a selected queue, as it is`)
      continue
    }
    const usual = replication.get(exists) ?? (await readReplication(client, name, exists, signal))
    replication.set(exists, usual)
    const replicationFactor =
      found?.replicationFactor ??
      options.replicationFactor ??
      Math.max(topic.saved.replicationFactor, usual.replicationFactor)
    checkTarget(name, found === undefined ? replicationFactor : 0, brokerCount)
    if (found !== undefined && options.resume !== true) {
      throw new TransferError(
        'failed',
        `Cannot restore ${name}: the topic exists`,
        'Nothing was written. Use --prefix, select other topics with --topic, or continue an interrupted restore with --resume',
      )
    }
    defaults ??= await readTargetDefaults(client, name, found !== undefined, clusterConfigs, signal)
    const own =
      replicationFactor > topic.saved.replicationFactor
        ? withoutLowerMinimum(topic.saved.configs, Math.min(usual.minInsyncReplicas, replicationFactor))
        : topic.saved.configs
    const accepted = acceptConfigs(
      { own, inherited: inheritedBy(topic.saved, reader.manifest) },
      replicationFactor,
    )
    const wanted = withOverrides(withInherited(accepted, defaults), options.config ?? new Map())
    const probe = { name, partitions: 1, replicationFactor, configs: wanted }
    const isUntiered =
      options.config?.has(TIERED) !== true && (await lacksBucket(client, probe, found !== undefined, signal))
    if (isUntiered) untiered.push(name)
    const configs = isUntiered ? withoutTiering(wanted) : wanted
    const restoredEnds =
      found === undefined
        ? topic.saved.partitions.map(() => 0)
        : await findRestoredEnds(
            client,
            reader,
            { ...topic, configs },
            found,
            options.keepOffsets ?? false,
            signal,
          )
    if (restoredEnds === null) continue
    const extent = {
      ageMs: clockOf(client).wallTimeMs() - topic.oldestTimestampMs,
      sizeBytes: topic.partitionBytesMax,
    }
    const limits = options.applyRetention === true ? {} : { ...defaults, ...configs }
    const { lifted, notes: onRetention } = liftRetention(name, limits, extent, options.dryRun ?? false)
    pushAll(notes, onRetention)
    for (const key of stricterInherited(configs, accepted.own, defaults))
      if (!(key in lifted) && options.config?.has(key) !== true)
        notes.push(describeStricter(name, key, configs))
    if (accepted.refused.size > 0)
      notes.push(
        `${name} lacks the saved ${describeRefused(accepted).join(', ')}, which Millrace does not accept`,
      )
    if (topic.invalidTimestampCount > 0)
      notes.push(
        `${name} gets ${counted(topic.invalidTimestampCount, 'record')} without a timestamp, which was before 1970 or too large`,
      )
    topics.push({
      ...topic,
      lifted,
      name,
      replicationFactor,
      configs,
      exists: found !== undefined,
      restoredEnds,
    })
  }
  const missing = topics.filter(({ exists }) => !exists)
  for (const configsOf of missing.length === 0 ? [] : [() => ({}), loadingConfigs]) {
    const created = missing.map((topic) => newTopic(topic, { ...topic.configs, ...configsOf(topic) }))
    await admin.createTopics(created, { validateOnly: true, signal })
  }
  for (const name of untiered)
    await reporter.note(
      `${name} was tiered, but this cluster has no bucket. All its records stay on the disks`,
    )

  const names = new Set(topics.map(({ name }) => name))
  const groups = (options.groups ? backup.groups : [])
    .map(({ offsets, ...group }) => ({
      ...group,
      // A restore under a prefix must not reconfigure the groups, which still read the original topics.
      configs: prefix === '' ? group.configs : {},
      offsets: offsets
        .map((position) => ({ ...position, topic: prefix + position.topic }))
        .filter(({ topic }) => names.has(topic)),
    }))
    .filter(({ offsets }) => offsets.length > 0)
  if (groups.length > 0) await checkGroups(client, groups, signal)
  const unstarted =
    options.groups && prefix === '' ? backup.groups.filter(({ offsets }) => offsets.length === 0) : []
  pushAll(notes, await describeRepeats(client, topics, groups, options.keepOffsets ?? false, signal))
  return {
    topics,
    notes,
    groups: [...groups, ...(await planUnstartedGroups(reporter, client, unstarted, signal))],
  }
}

/** Returns the defaults that the topic inherited in the source cluster. Backups of earlier releases record only the cluster-wide configs. */
function inheritedBy({ inheritedConfigs }: SavedTopic, { clusterConfigs }: Manifest): Configs {
  return { ...clusterDefaults(new Map(Object.entries(clusterConfigs))), ...inheritedConfigs }
}

/**
 * Returns a note for each queue that may repeat finished jobs, because the backup lacks its delivery state or the cluster cannot
 * store that state.
 */
async function describeRepeats(
  client: Client,
  topics: readonly TopicPlan[],
  groups: readonly SavedGroup[],
  keepsOffsets: boolean,
  signal: AbortSignal,
): Promise<string[]> {
  const queues = groups.filter(({ type }) => type === 'share')
  if (queues.length === 0) return []
  const storesDelivery = await isMillrace(client, 'Cannot restore the queues', { signal })
  const byName = new Map(topics.map(({ name, saved }) => [name, saved.partitions]))
  return queues.flatMap(({ groupId, offsets }) => {
    const repeatCount = offsets
      .filter(({ delivery }) => !storesDelivery || delivery === undefined)
      .reduce(
        (sum, one) =>
          sum +
          countRepeats(
            one,
            byName.get(one.topic)![one.partition]![keepsOffsets ? 'endOffset' : 'recordCount'],
          ),
        0,
      )
    const cause = storesDelivery
      ? 'the backup has only its start offsets'
      : 'a broker other than Millrace stores only its start offsets'
    return repeatCount === 0
      ? []
      : `Queue ${JSON.stringify(groupId)} may repeat up to ${counted(repeatCount, 'finished job')}: ${cause}`
  })
}

/** Whether the topic is tiered, and the cluster refuses tiering. */
async function lacksBucket(
  client: Client,
  topic: NewTopic & { readonly configs: Configs },
  exists: boolean,
  signal: AbortSignal,
): Promise<boolean> {
  if (topic.configs[TIERED]?.trim().toLowerCase() !== 'true') return false
  const admin = client.admin()
  const options = { validateOnly: true, signal }
  const set = { [TIERED]: 'true', 'cleanup.policy': 'delete' }
  const check = exists
    ? admin.alterConfigs([{ type: 'topic', name: topic.name, set }], options)
    : admin.createTopics([{ ...topic, configs: set }], options)
  return check.then(
    () => false,
    (error: unknown) => {
      if (codeOf(error) === 'INVALID_CONFIG') return true
      throw error
    },
  )
}

/**
 * Plans the groups that have configs but no positions. Nothing ties such a group to the restored topics, so it must neither block
 * the restore nor overwrite existing configs.
 */
async function planUnstartedGroups(
  reporter: Reporter,
  client: Client,
  groups: readonly SavedGroup[],
  signal: AbortSignal,
): Promise<SavedGroup[]> {
  const planned = await inParallel(groups, signal, async (group) => {
    const skip = async (cause: string): Promise<SavedGroup[]> => {
      await reporter.note(`Skipping the configs of group ${JSON.stringify(group.groupId)}: ${cause}`)
      return []
    }
    const current = await readGroupConfigs(client, group.groupId, { signal })
    if (current === null) return skip('this user lacks DESCRIBE_CONFIGS on it')
    if (Object.entries(group.configs).every(([key, value]) => current[key] === value)) return []
    if (Object.keys(current).length > 0) return skip('it has other configs in this cluster')
    try {
      await alterGroups(client, groupConfigsOf(group), { validateOnly: true, signal })
      return [group]
    } catch (error) {
      if (codeOf(error).endsWith('_AUTHORIZATION_FAILED')) return skip('this user lacks the permission')
      throw error
    }
  })
  return planned.flat()
}

export function newTopic({ name, saved, replicationFactor }: TopicPlan, configs: Configs): NewTopic {
  return { name, partitions: saved.partitions.length, replicationFactor, configs }
}

function checkTarget(name: string, replicationFactor: number, brokerCount: number): void {
  if (isInternalTopic(name) || LEVEL_3_TOPICS.includes(name))
    throw new TransferError(
      'usage',
      `Cannot restore ${name}: it is an internal topic's name`,
      'Nothing was written. Restore it under another name with --prefix, or select the other topics with --topic',
    )
  if (replicationFactor <= brokerCount) return
  throw new TransferError(
    'failed',
    `Cannot restore ${name}: it needs ${replicationFactor} replicas, and the cluster has ${counted(brokerCount, 'broker')}`,
    'Nothing was written. Start more brokers, or set --replication-factor',
  )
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
    throw new TransferError(
      'failed',
      `Cannot restore the positions of group ${JSON.stringify(groupId)}: ${hasMembers ? 'it has members' : `it is a ${kind} group here`}`,
      `Nothing was written. ${hasMembers ? 'Stop its consumers' : 'Delete the group'}, or use --no-groups`,
    )
  }
  await alterGroups(client, groups.flatMap(groupConfigsOf), { validateOnly: true, signal })
}

/** @returns Null if the topic is complete and has its final configs. */
async function findRestoredEnds(
  client: Client,
  reader: BackupReader,
  topic: VerifiedTopic & Pick<TopicPlan, 'configs'>,
  { name, partitions: partitionCount }: TopicListing,
  keepsOffsets: boolean,
  signal: AbortSignal,
): Promise<number[] | null> {
  const { saved } = topic
  const mismatch = (cause: string): TransferError =>
    new TransferError(
      'failed',
      `Cannot resume the restore of ${name}: ${cause}`,
      'Nothing was written. Pass --renumber only if the first attempt did. Or delete the topic, or restore under another name with --prefix',
    )
  if (partitionCount !== saved.partitions.length)
    throw mismatch(
      `it has ${counted(partitionCount, 'partition')}, and the backup has ${saved.partitions.length}`,
    )
  const isUnfinished = await isLoading(client, name, topic, signal)
  const partitions = saved.partitions.map((_, partition) => ({ topic: name, partition }))
  const ranges = await listRanges(client, partitions, { signal })
  await inParallel(ranges, signal, async (range, aborted) => {
    const { partition, startOffset, endOffset } = range
    const original = saved.partitions[partition]!
    const [finalStart, finalEnd] = keepsOffsets
      ? [original.startOffset, original.endOffset]
      : [0, original.recordCount]
    const hasValidRange = isUnfinished
      ? startOffset <= finalStart && endOffset <= finalEnd
      : endOffset === finalEnd
    const isPrefix =
      hasValidRange && (await endsLikeBackup(client, range, reader, saved, keepsOffsets, aborted))
    if (!isPrefix) throw mismatch(`partition ${partition} is not a partial restore of this backup`)
  })
  return isUnfinished ? ranges.map(({ endOffset }) => endOffset) : null
}

/** Whether the topic has the configs that mark an unfinished restore. */
async function isLoading(
  client: Client,
  name: string,
  topic: VerifiedTopic & Partial<Pick<TopicPlan, 'configs'>>,
  signal: AbortSignal,
): Promise<boolean> {
  const [described] = await client.admin().describeConfigs([{ type: 'topic', name }], { signal })
  const current = new Map(described!.configs.map((entry) => [entry.name, entry.value]))
  return Object.entries(loadingConfigs({ configs: {}, ...topic })).every(
    ([key, value]) => current.get(key) === value,
  )
}

/** Whether the partition's last record equals the record that a restore of this backup would have written at that offset. */
async function endsLikeBackup(
  client: Client,
  range: PartitionRange,
  reader: BackupReader,
  saved: SavedTopic,
  keepsOffsets: boolean,
  signal: AbortSignal,
): Promise<boolean> {
  const { topic, partition, endOffset } = range
  if (range.startOffset === endOffset) return true
  let expected: SavedRecord | undefined
  let count = 0
  for await (const { records } of reader.chunks(saved, partition)) {
    signal.throwIfAborted()
    const placed = records.map((record) => (keepsOffsets ? record : { ...record, offset: count++ }))
    expected = placed.findLast(({ offset }) => offset < endOffset) ?? expected
    if (placed.at(-1)!.offset >= endOffset) break
  }
  const startOffset = Math.max(range.startOffset, expected?.offset ?? 0)
  const options = { signal, timeoutMs: READ_TIMEOUT_MS }
  const [end] = await client.admin().listOffsets([{ topic, partition, at: 'latest' }], options)
  // Read every record at the end of the partition, committed or not.
  const tail = {
    ...range,
    topicId: '',
    leaderEpoch: end!.leaderEpoch ?? 0,
    startOffset,
    stableOffset: startOffset,
    dropped: [],
    isPinned: false,
  }
  const found: SavedRecord[] = []
  for await (const { batches } of new BackupClient(client).readBatches(tail, options)) {
    for (const batch of batches) for (const record of await readBatchRecords(batch)) found.push(record)
    if (found.length > 1) return false
  }
  if (expected === undefined || expected.offset < startOffset) return found.length === 0
  // Accept a restored dead letter with or without the header that marks its reference to the original record as stale
  // (`markStaleReference`), because release 0.4.0 did not add that header.
  const marked = { ...expected, headers: markStaleReference(expected, reader.manifest.topics) }
  return (
    found.length === 1 &&
    [expected, marked].some((record) => comparable(found[0]!).equals(comparable(record)))
  )
}

function comparable(record: SavedRecord): Buffer {
  const timestamp = isSendableTimestamp(record.timestamp) ? record.timestamp : -1
  return encodeRecords([{ ...record, timestamp }])
}
