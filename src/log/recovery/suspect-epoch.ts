/**
 * Handles a log in which only the last batch contradicts the leader epoch checkpoint. The CRC does not cover a batch's epoch, so
 * either the batch is corrupt or the checkpoint is an old copy. The log cannot tell which; the broker decides from the
 * partition's metadata (docs/development/faults.md ST-3).
 */
import type { FileSystem } from '../../env/index.ts'
import { assignOffsets } from '../../records/batch-header.ts'
import { readWhole, writeAtomically } from '../fs/atomic-file.ts'
import type { EpochEntry } from '../fs/checkpoint-file.ts'
import { LOG_SUFFIX, offsetFileName } from '../fs/file-names.ts'
import type { Segment } from '../segment/segment.ts'
import type { SuspectEpoch } from '../state/epoch-store.ts'
import { LeaderEpochCache, NO_EPOCH } from '../state/leader-epoch-cache.ts'

/**
 * Describes the last batch if it is alone in its segment and is the only batch at which `epochs` differs from the `saved`
 * checkpoint. Otherwise returns null.
 */
export async function findSuspectEpoch(
  segments: readonly Segment[],
  saved: readonly EpochEntry[],
  epochs: LeaderEpochCache,
): Promise<SuspectEpoch | null> {
  const last = segments.findLast(({ writtenBytes }) => writtenBytes > 0)
  const savedEpochs = new LeaderEpochCache(saved)
  const differsAt = (offset: number): boolean => {
    const both = [savedEpochs.epochAt(offset), epochs.epochAt(offset)]
    return !both.includes(NO_EPOCH) && both[0] !== both[1]
  }
  // Recovery lets a single batch override the checkpoint only if that batch starts a segment, so check just that case.
  if (last === undefined || !differsAt(last.baseOffset) || differsAt(last.baseOffset - 1)) return null
  let count = 0
  await last.scan(0, false, () => ++count < 2)
  if (count !== 1) return null
  const offset = last.baseOffset
  return { offset, batchEpoch: epochs.epochAt(offset), checkpointEpoch: savedEpochs.epochAt(offset) }
}

/**
 * Overwrites the leader epoch of the batch that contradicts the epoch checkpoint with the checkpoint's epoch. The log must be
 * closed. @throws {FileError}
 */
export async function restoreEpoch(
  files: FileSystem,
  directory: string,
  { offset, checkpointEpoch }: SuspectEpoch,
): Promise<void> {
  const name = offsetFileName(offset, LOG_SUFFIX)
  const bytes = await readWhole(files, `${directory}/${name}`)
  if (bytes === null) return // If the segment file is missing, do nothing here: recovery reports it.
  assignOffsets(bytes, 0, offset, checkpointEpoch)
  await writeAtomically(files, directory, name, bytes)
}
