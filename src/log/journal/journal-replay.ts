/**
 * Uses the journal at startup: extends a log that lost its unsynced end, and keeps the entries of a log that cannot be opened.
 *
 * Invariants:
 * - Replay only appends batches that continue the valid end of a log. It never replaces a valid batch, so it can be interrupted
 *   and repeated, and it does nothing when the page cache has survived.
 * - The batches belong to the segment in which the valid part ends: the first write of a segment never goes to the journal.
 * - Journal files are removed only when each of their logs is synced or has its own copy of the entries.
 *
 * Control plane.
 */
import type { FileSystem, Logger } from '../../env/index.ts'
import { baseOffsetAt, batchSizeAt } from '../../records/batch-header.ts'
import { findHeaderFault } from '../../records/batch-validator.ts'
import { JOURNAL_SUFFIX, offsetFileName, TEMPORARY_SUFFIX } from '../fs/file-names.ts'
import type { LogPorts } from '../log-config.ts'
import { NO_OFFSETS } from '../set-aside/set-aside-name.ts'
import type { SetAsideStore } from '../set-aside/set-aside-store.ts'
import { encodeOwner, FrameBuilder } from './journal-format.ts'
import {
  type JournalContents,
  type JournaledWrites,
  readEntries,
  readJournal,
  type StoredEntry,
} from './journal-reader.ts'

/** The sequence number of the journal copy that `saveWrites` stores in a log's directory. */
const SAVED_SEQUENCE = 0
export const SAVED_JOURNAL = offsetFileName(SAVED_SEQUENCE, JOURNAL_SUFFIX)

interface ReplayPorts {
  readonly files: FileSystem
  readonly logger: Logger
  /** The log's directory. */
  readonly directory: string
}

/** The entries that continue a log which ends at `endOffset`. The first one may begin below it. */
export function entriesAfter({ entries }: JournaledWrites, endOffset: number): StoredEntry[] {
  const found: StoredEntry[] = []
  let nextOffset = endOffset
  for (const entry of entries) {
    if (entry.endOffset <= nextOffset) continue
    if (entry.baseOffset > nextOffset) break
    // Stop if the journal is damaged between two entries: the lost bytes may have held an entry that cancelled the earlier ones.
    if (found.length > 0 && entry.stretch !== found[0]!.stretch) break
    found.push(entry)
    nextOffset = entry.endOffset
  }
  return found
}

/**
 * Appends the batches from `endOffset` on to a segment. Recovery then checks and syncs them like any others.
 *
 * @param path - The last segment, which ends with a valid batch at `endOffset`.
 * @param entries - From `entriesAfter`.
 */
export async function replayEntries(
  { files, logger }: ReplayPorts,
  path: string,
  endOffset: number,
  entries: readonly StoredEntry[],
): Promise<void> {
  let bytes = 0
  const file = await files.open(path, 'append')
  try {
    for await (const [, batches] of readEntries(files, entries)) {
      let start = 0
      // Skip the batches that the segment already has. Stop at an invalid header, which is appended for recovery to treat as damage.
      while (
        findHeaderFault(batches, start, batches.length - start) === null &&
        baseOffsetAt(batches, start) < endOffset
      )
        start += batchSizeAt(batches, start)
      await file.append([batches.subarray(start)])
      bytes += batches.length - start
    }
    await file.sync()
  } finally {
    await file.close()
  }
  logger.info('Restored the end of a log from the journal', {
    event: 'log.journal_replayed',
    path,
    startOffset: endOffset,
    endOffset: entries.at(-1)!.endOffset,
    bytes,
  })
}

/** Copies a log's entries into its own directory, where they wait until the log can be opened or is deleted. */
export async function saveWrites(
  files: FileSystem,
  dataDirectory: string,
  log: string,
  { topicId, entries }: JournaledWrites,
): Promise<void> {
  const path = `${dataDirectory}/${log}/${SAVED_JOURNAL}`
  const owner = encodeOwner(log, topicId)
  const builder = new FrameBuilder()
  await files.remove(path + TEMPORARY_SUFFIX)
  const file = await files.open(path + TEMPORARY_SUFFIX, 'create')
  try {
    for await (const [{ baseOffset, endOffset, size }, batches] of readEntries(files, entries)) {
      builder.add({ owner, baseOffset, endOffset, size, chunks: [batches] })
      await file.append([builder.seal(SAVED_SEQUENCE)])
    }
    await file.sync()
  } finally {
    await file.close()
  }
  await files.rename(path + TEMPORARY_SUFFIX, path)
  await files.syncDirectory(`${dataDirectory}/${log}`)
}

/**
 * Reads the file that `saveWrites` left in a log's directory. The file was synced before it was renamed and
 * is never padded, so a torn end or padding counts as damage.
 */
export async function readSavedWrites({
  files,
  directory,
}: ReplayPorts): Promise<{ readonly writes: JournaledWrites | undefined; readonly isDamaged: boolean }> {
  const { logs, tornEnds, paddedPaths, damage } = await readJournal(files, directory, [SAVED_JOURNAL])
  const [writes] = logs.values()
  return { writes, isDamaged: tornEnds.length + paddedPaths.length + damage.length > 0 }
}

/**
 * Removes journal files oldest first, each durably, so that a crash cannot bring back an entry without the later entry that
 * revoked it. Damaged files and torn ends are set aside.
 *
 * @param damagedPaths - The files to keep whole.
 */
export async function removeJournalFiles(
  ports: LogPorts,
  store: SetAsideStore,
  directory: string,
  { paths, tornEnds }: JournalContents,
  damagedPaths: ReadonlySet<string>,
): Promise<void> {
  const { files } = ports
  for (const path of paths) {
    if (damagedPaths.has(path)) {
      await store.keepJournal(ports, directory, path)
      continue
    }
    const torn = tornEnds.find((end) => end.path === path)
    if (torn !== undefined) {
      const range = { path, startPosition: torn.position, endPosition: torn.position + torn.bytes }
      await store.save(ports, directory, { ...NO_OFFSETS, cause: 'torn' }, [range], true)
    }
    await files.remove(path)
    await files.syncDirectory(directory)
  }
}
