/**
 * Carries out a restore: creates topics, writes records, commits group positions, and applies the topics' own configs last.
 * Every step can be repeated, and a topic that has its own configs is completely restored. `--resume` relies on both.
 */
import type { ConfigChange } from '../../client/admin/admin-types.ts'
import { BackupClient } from '../../client/backup/backup-client.ts'
import type { Client } from '../../client/client.ts'
import type { Producer } from '../../client/producer/producer.ts'
import type { CodecName } from '../../records/compression/codec.ts'
import { inParallel } from '../in-parallel.ts'
import { takeOverEpochs } from '../leader-epochs.ts'
import type { Progress, Reporter } from '../reporter.ts'
import { groupConfigKind, groupConfigsOf } from '../state/group-configs.ts'
import { writeGroup } from '../state/positions.ts'
import { TransferError } from '../transfer-error.ts'
import type { BackupReader } from './backup-reader.ts'
import { writeAtOffsets } from './kept-offsets.ts'
import { total } from './manifest.ts'
import { encodedSize } from './record-codec.ts'
import { newTopic, type RestorePlan, type TopicPlan } from './restore-plan.ts'
import { loadingConfigs } from './restored-configs.ts'
import { markStaleReference } from './stale-references.ts'
import { isSendableTimestamp } from './verification.ts'

export interface StepOptions {
  readonly compression: CodecName | 'none'

  readonly keepOffsets?: boolean
  readonly dryRun?: boolean
}

export async function runRestore(
  reporter: Reporter,
  client: Client,
  reader: BackupReader,
  { topics, groups }: RestorePlan,
  options: StepOptions,
  signal: AbortSignal,
): Promise<void> {
  const admin = client.admin()
  const missing = topics
    .filter(({ exists }) => !exists)
    .map((topic) => newTopic(topic, { ...topic.configs, ...loadingConfigs(topic) }))
  if (missing.length > 0) await admin.createTopics(missing, { signal })

  const backups = new BackupClient(client)
  const producer = client.producer({ compression: options.compression, mayCreateTopics: false })
  const recordCount = total(
    topics.map(({ saved }) => saved),
    'recordCount',
  )
  const progress = reporter.progress('Restoring', recordCount)
  const partitions = topics.flatMap((topic) =>
    topic.saved.partitions.map((_, partition) => ({ topic, partition })),
  )
  try {
    await inParallel(partitions, signal, ({ topic, partition }, aborted) =>
      options.keepOffsets === true
        ? writeAtOffsets(backups, reader, topic, partition, {
            progress,
            compression: options.compression,
            signal: aborted,
          })
        : writePartition(producer, reader, topic, partition, progress, aborted),
    )
  } finally {
    // Abort instead of closing. After a failure, `close` would wait for records that no longer matter.
    await producer.abort()
  }
  await continueEpochs(reporter, client, topics, options, signal)
  await groupConfigKind.write(client, groups.flatMap(groupConfigsOf), { signal })
  await inParallel(
    groups.filter(({ offsets }) => offsets.length > 0),
    signal,
    (group) => writeGroup(client, group, { signal }),
  )
  if (topics.length > 0) await admin.alterConfigs(topics.map(finalConfigs), { signal })
}

/**
 * Carries over the source's leader epochs, so that running consumers can continue. This applies only to topics that keep their
 * name and offsets.
 */
export async function continueEpochs(
  reporter: Reporter,
  client: Client,
  topics: readonly TopicPlan[],
  { keepOffsets = false, dryRun = false }: StepOptions,
  signal: AbortSignal,
): Promise<void> {
  const continued = topics
    .filter(({ name, saved }) => keepOffsets && name === saved.name)
    .map(({ name, saved }) => ({
      name,
      sourceTopicId: saved.topicId,
      leaderEpochs: saved.partitions.map(({ leaderEpoch }) => leaderEpoch),
    }))
  for (const note of await takeOverEpochs(client, continued, signal, dryRun)) await reporter.note(note)
}

async function writePartition(
  producer: Producer,
  reader: BackupReader,
  { name: topic, saved, restoredEnds }: TopicPlan,
  partition: number,
  progress: Progress,
  signal: AbortSignal,
): Promise<void> {
  let nextOffset = restoredEnds[partition]!
  let readCount = 0
  for await (const { records: chunk } of reader.chunks(saved, partition)) {
    const records = chunk.slice(nextOffset - readCount)
    readCount += chunk.length
    const ranges = await producer.sendAll(
      records.map(({ key, value, headers, timestamp }) => ({
        topic,
        partition,
        key,
        value,
        headers:
          headers.length === 0
            ? undefined
            : markStaleReference({ key, value, headers }, reader.manifest.topics).map(
                (header) => [header.key, header.value] as const,
              ),
        timestamp: isSendableTimestamp(timestamp) ? timestamp : -1,
      })),
      { signal },
    )
    for (const { baseOffset, count } of ranges.toSorted((a, b) => a.baseOffset - b.baseOffset)) {
      // Fail if the offsets are not consecutive, because the group positions were computed for a partition with only the restored
      // records.
      if (baseOffset >= 0 && baseOffset !== nextOffset) {
        throw new TransferError(
          'failed',
          `Cannot restore ${topic}-${partition}: another producer is writing to it`,
          'Stop that producer, delete the topic, and repeat the restore with --resume',
        )
      }
      nextOffset += count
    }
    progress.advance(
      chunk.length,
      records.length,
      records.reduce((sum, record) => sum + encodedSize(record), 0),
    )
  }
}

function finalConfigs(topic: TopicPlan): ConfigChange {
  const own = Object.keys(loadingConfigs(topic)).map((key) => [key, topic.configs[key] ?? null] as const)
  return { type: 'topic', name: topic.name, set: { ...Object.fromEntries(own), ...topic.lifted } }
}
