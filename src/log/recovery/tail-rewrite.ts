/**
 * Rewrites log tails that may exist only in the page cache.
 *
 * After a failed sync, the kernel may mark the lost pages clean (docs/development/faults.md ST-7). They can still be
 * read, but no later sync writes them, so a successful sync at startup proves nothing. If the no-failure marker is
 * missing (`log-directory.ts`), every segment that may hold such pages is therefore copied to a new file:
 *
 *   00000000000000000000.log ─ read ─► ….log.tmp ─ sync ─► rename over the original ─► sync the directory
 *
 * Invariants:
 * - Segments below the recovery point are skipped: they were synced before it was checkpointed.
 * - The copy is exact, including a torn tail. Recovery validates it afterwards.
 * - The indexes of a copied segment may be affected too. They are removed, and recovery rebuilds them.
 * - A crash at any step leaves the old file or the new one, and the next startup starts over.
 * - An unreadable log affects no other. It must not be opened, and the next startup must not trust the page cache.
 *
 * See docs/development/decisions/0006-after-a-failed-sync.md. Control plane; runs before any log is opened.
 */
import type { FileError, FileSystem, Logger } from '../../env/index.ts'
import { isUnreadable } from '../fs/atomic-file.ts'
import type { OffsetCheckpoint } from '../fs/checkpoint-file.ts'
import {
  LOG_SUFFIX,
  METADATA_TOPIC,
  OFFSET_INDEX_SUFFIX,
  offsetFileName,
  parseLogDirectoryName,
  parseOffsetFileName,
  TEMPORARY_SUFFIX,
  TIME_INDEX_SUFFIX,
} from '../fs/file-names.ts'
import { forEachInParallel } from '../fs/parallel.ts'

/** The size of one read and write, which bounds the memory for each log being rewritten. */
const STEP_BYTES = 2 ** 20

/** A log that could not be rewritten, so its readable bytes may not be durable. */
interface UnreadableLog {
  readonly key: string
  readonly error: FileError
}

/**
 * @param path - The absolute path of the data directory.
 * @param keys - The directory names of the logs. The metadata log stores its own recovery point, so it is rewritten
 *   entirely.
 * @returns The unreadable logs. An unreadable metadata log throws instead.
 * @throws {FileError} Also if the disk is full, because the logs' durability then stays unknown.
 */
export async function rewriteTails(
  ports: { readonly files: FileSystem; readonly logger: Logger },
  path: string,
  keys: readonly string[],
  recoveryPoints: OffsetCheckpoint,
): Promise<readonly UnreadableLog[]> {
  const unreadableLogs: UnreadableLog[] = []
  let bytes = 0
  let count = 0
  await forEachInParallel(keys, async (key) => {
    const directory = `${path}/${key}`
    try {
      const names = await ports.files.list(directory)
      for (const baseOffset of segmentsFromRecoveryPoint(names, recoveryPoints.get(key) ?? 0)) {
        bytes += await rewrite(ports.files, directory, baseOffset)
        count++
      }
    } catch (error) {
      if (!isUnreadable(error) || parseLogDirectoryName(key)?.topic === METADATA_TOPIC) throw error
      unreadableLogs.push({ key, error })
    }
    await ports.files.syncDirectory(directory)
  })
  if (count > 0)
    ports.logger.warn(
      'Rewrote the ends of logs: a write or sync may have failed before the restart, and a later sync would not repair it',
      { event: 'log.tails_rewritten', segments: count, bytes },
    )
  return unreadableLogs
}

/**
 * The base offsets of the segments that may extend past the recovery point. This includes one that ends exactly there,
 * because its indexes are synced only after the next segment starts.
 */
function segmentsFromRecoveryPoint(names: readonly string[], recoveryPoint: number): readonly number[] {
  const offsets = names.flatMap((name) => {
    const file = parseOffsetFileName(name)
    return file?.suffix === LOG_SUFFIX ? [file.offset] : []
  })
  return offsets.filter((_, index) => (offsets[index + 1] ?? Infinity) >= recoveryPoint)
}

/** @returns Bytes written. */
async function rewrite(files: FileSystem, directory: string, baseOffset: number): Promise<number> {
  const path = `${directory}/${offsetFileName(baseOffset, LOG_SUFFIX)}`
  for (const suffix of [OFFSET_INDEX_SUFFIX, TIME_INDEX_SUFFIX])
    await files.remove(`${directory}/${offsetFileName(baseOffset, suffix)}`)
  const temporaryPath = path + TEMPORARY_SUFFIX
  await files.remove(temporaryPath)
  const from = await files.open(path, 'read')
  try {
    const to = await files.open(temporaryPath, 'create')
    try {
      const size = await from.size()
      for (let position = 0; position < size; position += STEP_BYTES)
        await to.append([await from.read(position, Math.min(STEP_BYTES, size - position))])
      await to.sync()
      await from.close() // Windows cannot replace an open file.
      await files.rename(temporaryPath, path)
      return size
    } finally {
      await to.close()
    }
  } finally {
    await from.close()
  }
}
