/**
 * The first pass of a restore: reads every record file to its end, before the cluster is changed. It also computes what the
 * second pass needs, including the new offset of each group position if offsets are renumbered.
 */
import type { TopicPartition } from '../../client/cluster/topic-info.ts'
import { schemaIdIn } from '../../schemas/core/used-schemas.ts'
import { inParallel } from '../in-parallel.ts'
import { clampPosition, offsetsIn, renumberPosition, withAddedPartitions } from '../queue-state.ts'
import type { Reporter } from '../reporter.ts'
import type { BackupReader } from './backup-reader.ts'
import { total, type SavedGroup, type SavedTopic } from './manifest.ts'
import { encodedSize } from './record-codec.ts'

/** The size of two batch headers: one for the batch, and one for a filler (an empty batch that covers an offset gap) before it. */
const BATCH_OVERHEAD_BYTES = 122

export interface VerifiedTopic {
  readonly saved: SavedTopic
  /** The size of the largest record or batch. */
  readonly recordBytesMax: number
  /** The uncompressed size of the largest partition. */
  readonly partitionBytesMax: number
  /** Infinity if no record has a timestamp. */
  readonly oldestTimestampMs: number
  /**
   * The number of records whose timestamp the producer cannot send. It is counted only if the restore sends records through the
   * producer, and not if it writes the saved batches unchanged.
   */
  readonly invalidTimestampCount: number
}

export interface VerifiedBackup {
  readonly topics: readonly VerifiedTopic[]
  /** Positions in the selected topics, as offsets of the restored partitions. Includes the groups that only have configs. */
  readonly groups: readonly SavedGroup[]
  /** The saved schema IDs that appear at the start of a record. */
  readonly usedSchemaIds: ReadonlySet<number>
}

type Statistics = { -readonly [K in keyof VerifiedTopic]: VerifiedTopic[K] }

/** Whether the producer accepts the timestamp. -1 means no timestamp. */
export function isSendableTimestamp(timestampMs: number): boolean {
  return timestampMs >= -1 && timestampMs < Number.MAX_SAFE_INTEGER
}

export async function verifyBackup(
  reporter: Reporter,
  reader: BackupReader,
  selected: readonly SavedTopic[],
  keepsOffsets: boolean,
  signal: AbortSignal,
  savedSchemaIds: ReadonlySet<number> = new Set(),
): Promise<VerifiedBackup> {
  const byName = new Map(selected.map((topic) => [topic.name, topic.partitions]))
  const groups = reader.manifest.groups
    .filter(({ offsets }) => offsets.length === 0 || offsets.some(({ topic }) => byName.has(topic)))
    .map((group) => {
      const offsets = group.offsets.filter(({ topic }) => byName.has(topic))
      if (group.type !== 'share') return { ...group, offsets }
      const all = withAddedPartitions(offsets, (topic) => byName.get(topic)!.length)
      return {
        ...group,
        offsets: all.map((one) => clampPosition(one, byName.get(one.topic)![one.partition]!.endOffset)),
      }
    })
  /** By topic and partition: the new offset of each offset that a position names. */
  const newOffsets = new Map(
    selected.map(({ name, partitions }) => [name, partitions.map(() => new Map<number, number>())]),
  )
  const newOffsetsOf = ({ topic, partition }: TopicPartition): Map<number, number> =>
    newOffsets.get(topic)![partition]!
  for (const { groupId, offsets } of keepsOffsets ? [] : groups)
    for (const position of offsets)
      for (const offset of offsetsIn(groupId, position)) newOffsetsOf(position).set(offset, 0)
  const usedSchemaIds = new Set<number>()
  const noteSchema = (id: number): unknown => id > 0 && savedSchemaIds.has(id) && usedSchemaIds.add(id)

  const topics = selected.map((saved): Statistics => ({
    saved,
    recordBytesMax: 0,
    partitionBytesMax: 0,
    oldestTimestampMs: Infinity,
    invalidTimestampCount: 0,
  }))
  const progress = reporter.progress('Verifying', total(selected, 'recordCount'))
  const partitions = topics.flatMap((topic) =>
    topic.saved.partitions.map((_, partition) => ({ topic, partition })),
  )
  await inParallel(partitions, signal, async ({ topic, partition }, aborted) => {
    // A restored partition has no gaps, so a position becomes the number of records before it.
    const renumbered = newOffsetsOf({ topic: topic.saved.name, partition })
    const pending = [...renumbered.keys()].sort((a, b) => b - a)
    let recordCount = 0
    let bytes = 0
    for await (const { records, batches } of reader.chunks(topic.saved, partition)) {
      aborted.throwIfAborted()
      const bytesBefore = bytes
      const keptBatches = keepsOffsets ? batches : null
      for (const { length } of keptBatches ?? [])
        topic.recordBytesMax = Math.max(topic.recordBytesMax, length)
      if (keepsOffsets) bytes += (batches ?? records).length * BATCH_OVERHEAD_BYTES
      for (const record of records) {
        while (pending.length > 0 && pending.at(-1)! <= record.offset)
          renumbered.set(pending.pop()!, recordCount)
        noteSchema(schemaIdIn(record.key))
        noteSchema(schemaIdIn(record.value))
        recordCount++
        const size = encodedSize(record)
        bytes += size
        topic.recordBytesMax = Math.max(topic.recordBytesMax, size)
        if (keptBatches === null && !isSendableTimestamp(record.timestamp)) topic.invalidTimestampCount++
        else if (record.timestamp >= 0)
          topic.oldestTimestampMs = Math.min(topic.oldestTimestampMs, record.timestamp)
      }
      progress.advance(records.length, records.length, bytes - bytesBefore)
    }
    for (const offset of pending) renumbered.set(offset, recordCount)
    topic.partitionBytesMax = Math.max(topic.partitionBytesMax, bytes)
  })
  const renumber = (group: SavedGroup): SavedGroup => ({
    ...group,
    offsets: group.offsets.map((one) =>
      renumberPosition(group.groupId, one, (offset) => newOffsetsOf(one).get(offset)!),
    ),
  })
  return { topics, groups: keepsOffsets ? groups : groups.map(renumber), usedSchemaIds }
}
