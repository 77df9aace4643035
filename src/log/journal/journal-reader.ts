/**
 * Reads the journal files of a directory and indexes their entries by log. It changes nothing.
 *
 * An invalid frame is damage if a later frame records that it was synced, or if later data exists and no interrupted write
 * explains it (`torn-write.ts`); reading continues after it. Otherwise it is torn, and ends its file. Zeros at the end
 * of a file may be padding (`journal-file.ts`), so they do not make the frame before them torn. A block that cannot be read
 * is damage, and never counts as torn. Control plane.
 */
import type { File, FileSystem } from '../../env/index.ts'
import { isUnreadable } from '../fs/atomic-file.ts'
import { parseJournalName } from '../fs/file-names.ts'
import { findDataEnd, findNextValid, hasZeroSector } from '../fs/torn-write.ts'
import { corruptAt } from '../log-error.ts'
import {
  type DecodedEntry,
  decodeFrame,
  findFrameSize,
  FRAME_HEADER_BYTES,
  syncedBytesOf,
} from './journal-format.ts'

/** An entry whose batches lie at `position` of the file at `path`. */
export interface StoredEntry {
  readonly path: string
  readonly position: number
  readonly size: number
  readonly baseOffset: number
  readonly endOffset: number
  /**
   * The number of damaged ranges that precede this entry in the journal. Such a range may have held a revocation (an entry that
   * cancels the log's earlier entries), so replay does not continue across one.
   */
  readonly stretch: number
}

/** The journal's entries for one log. */
export interface JournaledWrites {
  readonly topicId: string
  /**
   * The log's entries that no later truncation or deletion has cancelled, in offset order. Offsets are missing where the log
   * synced its segment instead of using the journal.
   */
  readonly entries: StoredEntry[]
  /** Whether the log's last entry comes after all damaged ranges. If so, no lost entry of this log is newer. */
  readonly isAfterDamage: boolean
}

export interface JournalContents {
  /** The paths of the journal files, oldest first. */
  readonly paths: readonly string[]
  /** Each log's entries, keyed by the name of its directory. */
  readonly logs: ReadonlyMap<string, JournaledWrites>
  /** The torn tails: for each affected file, where the invalid bytes begin and how many there are. */
  readonly tornEnds: readonly { readonly path: string; readonly position: number; readonly bytes: number }[]
  /** Files in which only zeros follow the last frame. */
  readonly paddedPaths: readonly string[]
  /**
   * The damaged ranges, in which synced entries of unknown logs are lost. `position` is null if the file
   * could not be read.
   */
  readonly damage: readonly {
    readonly path: string
    readonly position: number | null
    readonly fault: string
  }[]
}

interface Index {
  readonly logs: Map<string, Omit<JournaledWrites, 'isAfterDamage'>>
  readonly tornEnds: JournalContents['tornEnds'][number][]
  readonly paddedPaths: string[]
  readonly damage: JournalContents['damage'][number][]
}

interface OpenJournal {
  readonly file: File
  readonly path: string
  readonly sequence: number
  readonly size: number
  /** No later journal file exists. */
  readonly isLast: boolean
}

interface Frame {
  readonly entries: readonly DecodedEntry[]
  readonly size: number
  readonly syncedBytes: number | null
}

/**
 * @param names - The sorted listing of `directory`.
 * @throws {LogError} `LOG_CORRUPT` for a format of a newer release. @throws {FileError}
 */
export async function readJournal(
  files: FileSystem,
  directory: string,
  names: readonly string[],
): Promise<JournalContents> {
  const index: Index = { logs: new Map(), tornEnds: [], paddedPaths: [], damage: [] }
  const paths: string[] = []
  const journalNames = names.filter((name) => parseJournalName(name) !== null)
  for (const name of journalNames) {
    const path = `${directory}/${name}`
    paths.push(path)
    try {
      const file = await files.open(path, 'read')
      try {
        const isLast = name === journalNames.at(-1)
        await indexFile(
          { file, path, sequence: parseJournalName(name)!, size: await file.size(), isLast },
          index,
        )
      } finally {
        await file.close()
      }
    } catch (error) {
      if (!isUnreadable(error)) throw error
      index.damage.push({ path, position: null, fault: error.message })
    }
  }
  const logs = new Map<string, JournaledWrites>()
  for (const [log, writes] of index.logs) {
    const isAfterDamage = writes.entries.at(-1)!.stretch === index.damage.length
    logs.set(log, { ...writes, isAfterDamage })
  }
  return { ...index, paths, logs }
}

/** Yields the batches of each entry. @throws {LogError} `LOG_CORRUPT` if a file has shrunk. @throws {FileError} */
export async function* readEntries(
  files: FileSystem,
  entries: readonly StoredEntry[],
): AsyncGenerator<readonly [StoredEntry, Uint8Array]> {
  for (const path of new Set(entries.map((entry) => entry.path))) {
    const file = await files.open(path, 'read')
    try {
      for (const entry of entries) {
        if (entry.path !== path) continue
        const batches = await file.read(entry.position, entry.size)
        if (batches.length < entry.size)
          throw corruptAt(path, entry.position, 'the file ends within an entry')
        yield [entry, batches]
      }
    } finally {
      await file.close()
    }
  }
}

async function indexFile(journal: OpenJournal, index: Index): Promise<void> {
  const { path, size } = journal
  for (let position = 0; position < size;) {
    const frame = await readFrame(journal, position)
    if (frame !== null) {
      for (const entry of frame.entries) indexEntry(index, entry, path, position)
      position += frame.size
      continue
    }
    const dataEnd = await findDataEnd(journal.file, position, size)
    if (dataEnd === position) {
      index.paddedPaths.push(path)
      return
    }
    const next = await findNextFrame(journal, position + 1)
    if (!(await isCorrupt(journal, position, next, dataEnd))) {
      index.tornEnds.push({ path, position, bytes: size - position })
      return
    }
    index.damage.push({
      path,
      position,
      fault: 'A frame is invalid, and later data shows that it was synced',
    })
    position = next ?? size
  }
}

/**
 * Whether the invalid frame at `position` is corrupt rather than torn.
 *
 * @param next - The position of the next valid frame in the file.
 * @param dataEnd - Only zeros follow this position.
 */
async function isCorrupt(
  journal: OpenJournal,
  position: number,
  next: number | null,
  dataEnd: number,
): Promise<boolean> {
  const { file, sequence, size } = journal
  for (let later = next; later !== null;) {
    const frame = await readFrame(journal, later)
    if ((frame?.syncedBytes ?? 0) > position) return true
    later = await findNextFrame(journal, later + (frame?.size ?? 1))
  }
  if (next === null && journal.isLast) return false
  const frameSize = findFrameSize(await file.read(position, FRAME_HEADER_BYTES), sequence)
  // A write to a full disk ends the file within a frame.
  if (next === null && position + (frameSize ?? FRAME_HEADER_BYTES) > size) return false
  if (await hasZeroSector(file, position, position + FRAME_HEADER_BYTES)) return false
  if (frameSize !== null && (await hasZeroSector(file, position, Math.min(position + frameSize, size))))
    return false
  return !(await hasZeroSector(file, position, next ?? dataEnd))
}

/** @returns Null if no valid frame begins there. */
async function readFrame({ file, path, sequence }: OpenJournal, position: number): Promise<Frame | null> {
  const size = findFrameSize(await file.read(position, FRAME_HEADER_BYTES), sequence)
  if (size === null) return null
  const bytes = await file.read(position, size)
  const entries = decodeFrame(bytes)
  if (entries === 'torn') return null
  if (entries === 'unsupported')
    throw corruptAt(path, position, 'the journal format is unknown. Start the release that wrote it')
  return { entries, size, syncedBytes: syncedBytesOf(bytes) }
}

async function findNextFrame(journal: OpenJournal, startPosition: number): Promise<number | null> {
  const isValid = async (position: number): Promise<boolean> => (await readFrame(journal, position)) !== null
  if (await isValid(startPosition)) return startPosition
  return findNextValid(journal.file, startPosition, journal.size, {
    headerBytes: FRAME_HEADER_BYTES,
    mayBegin: (bytes, at) => findFrameSize(bytes, journal.sequence, at) !== null,
    isValid,
  })
}

function indexEntry(
  { logs, damage }: Index,
  { log, topicId, baseOffset, endOffset, position, size }: DecodedEntry,
  path: string,
  framePosition: number,
): void {
  if (size === 0) {
    logs.delete(log)
    return
  }
  let writes = logs.get(log)
  // Drop the log's earlier entries if the offsets go back or the topic ID changes. A truncation or deletion first writes a
  // revocation (an entry that cancels the earlier ones), so this happens only if corruption has destroyed that revocation.
  if (writes?.topicId !== topicId || baseOffset < writes.entries.at(-1)!.endOffset) {
    writes = { topicId, entries: [] }
    logs.set(log, writes)
  }
  writes.entries.push({
    path,
    position: framePosition + position,
    size,
    baseOffset,
    endOffset,
    stretch: damage.length,
  })
}
