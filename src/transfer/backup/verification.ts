/**
 * The first pass of a restore: reads every record file to its end, before the cluster is changed. It also computes what the
 * second pass needs, including the new offset of each group position if offsets are renumbered.
 */
import { inParallel } from '../in-parallel.ts'
import type { Reporter } from '../reporter.ts'
import type { BackupReader } from './backup-reader.ts'
import { total } from './manifest.ts'
import type { SavedGroup, SavedTopic } from './manifest.ts'
import { encodedSize } from './record-codec.ts'

/** The header of a batch, and a filler for a gap before it. */
const BATCH_OVERHEAD_BYTES = 122

export interface VerifiedTopic {
  readonly saved: SavedTopic
  /** Of the largest record or batch. */
  readonly recordBytesMax: number
  /** Of the largest partition, uncompressed. */
  readonly partitionBytesMax: number
  /** Infinity if no record has a timestamp. */
  readonly oldestTimestampMs: number
  /** Records whose timestamp the producer cannot send. */
  readonly invalidTimestampCount: number
}

export interface VerifiedBackup {
  readonly topics: readonly VerifiedTopic[]
  /** Positions in the selected topics, as offsets of the restored partitions. Includes the groups that only have configs. */
  readonly groups: readonly SavedGroup[]
}

type Statistics = { -readonly [K in keyof VerifiedTopic]: VerifiedTopic[K] }

/** The producer's range; -1 is no timestamp. */
export function isSendableTimestamp(timestampMs: number): boolean {
  return timestampMs >= -1 && timestampMs < Number.MAX_SAFE_INTEGER
}

export async function verifyBackup(
  reporter: Reporter,
  reader: BackupReader,
  selected: readonly SavedTopic[],
  keepsOffsets: boolean,
  signal: AbortSignal,
): Promise<VerifiedBackup> {
  const positions = new Map(
    selected.map(({ name, partitions }) => [name, partitions.map((): { offset: number }[] => [])]),
  )
  const groups = reader.manifest.groups
    .filter(({ offsets }) => offsets.length === 0 || offsets.some(({ topic }) => positions.has(topic)))
    .map(({ offsets, ...group }) => ({
      ...group,
      offsets: offsets.filter(({ topic }) => positions.has(topic)).map((position) => ({ ...position })),
    }))
  for (const position of keepsOffsets ? [] : groups.flatMap(({ offsets }) => offsets))
    positions.get(position.topic)![position.partition]!.push(position)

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
    const pending = positions.get(topic.saved.name)![partition]!.sort((a, b) => b.offset - a.offset)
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
        while (pending.length > 0 && pending.at(-1)!.offset <= record.offset)
          pending.pop()!.offset = recordCount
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
    for (const position of pending) position.offset = recordCount
    topic.partitionBytesMax = Math.max(topic.partitionBytesMax, bytes)
  })
  return { topics, groups }
}
