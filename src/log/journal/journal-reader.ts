/**
 * Reads the journal files of a directory and indexes their entries by log. It changes nothing.
 *
 * A file ends at its first invalid frame. After a crash that frame is a torn write, and nothing from there on was acknowledged.
 * A block that cannot be read is an error and never counts as torn. Control plane.
 */
import type { File, FileSystem } from '../../env/index.ts'
import { parseJournalName } from '../fs/file-names.ts'
import { corruptAt } from '../log-error.ts'
import { type DecodedEntry, decodeFrame, findFrameSize, FRAME_HEADER_BYTES } from './journal-format.ts'

/** An entry whose batches lie at `position` of the file at `path`. */
export interface StoredEntry {
  readonly path: string
  readonly position: number
  readonly size: number
  readonly baseOffset: number
  readonly endOffset: number
}

/** What the journal holds of one log. */
export interface JournaledWrites {
  readonly topicId: string
  /** By ascending offset, without revoked ones. There are gaps where the log synced its segment instead. */
  readonly entries: StoredEntry[]
}

export interface JournalContents {
  /** Oldest first. */
  readonly paths: readonly string[]
  /** By the name of the log's directory. */
  readonly logs: ReadonlyMap<string, JournaledWrites>
  /** Where files stop being valid before their end. */
  readonly tornEnds: readonly { readonly path: string; readonly position: number; readonly bytes: number }[]
}

/**
 * @param names - Of the entries of `directory`, sorted.
 * @throws {LogError} `LOG_CORRUPT` for a format of a newer release. @throws {FileError}
 */
export async function readJournal(
  files: FileSystem,
  directory: string,
  names: readonly string[],
): Promise<JournalContents> {
  const paths: string[] = []
  const logs = new Map<string, JournaledWrites>()
  const tornEnds: JournalContents['tornEnds'][number][] = []
  for (const name of names) {
    const sequence = parseJournalName(name)
    if (sequence === null) continue
    const path = `${directory}/${name}`
    paths.push(path)
    const file = await files.open(path, 'read')
    try {
      const position = await indexFile(file, path, sequence, logs)
      const bytes = (await file.size()) - position
      if (bytes > 0) tornEnds.push({ path, position, bytes })
    } finally {
      await file.close()
    }
  }
  return { paths, logs, tornEnds }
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

/** @returns The position after the last valid frame. */
async function indexFile(
  file: File,
  path: string,
  sequence: number,
  logs: Map<string, JournaledWrites>,
): Promise<number> {
  for (let position = 0; ;) {
    const size = findFrameSize(await file.read(position, FRAME_HEADER_BYTES), sequence)
    if (size === null) return position
    const entries = decodeFrame(await file.read(position, size))
    if (entries === 'torn') return position
    if (entries === 'unsupported')
      throw corruptAt(path, position, 'the journal format is unknown. Start the release that wrote it')
    for (const entry of entries) indexEntry(logs, entry, path, position)
    position += size
  }
}

function indexEntry(
  logs: Map<string, JournaledWrites>,
  { log, topicId, baseOffset, endOffset, position, size }: DecodedEntry,
  path: string,
  framePosition: number,
): void {
  if (size === 0) {
    logs.delete(log)
    return
  }
  let writes = logs.get(log)
  // Offsets go back, or the topic changes, only if corruption has destroyed a revocation.
  if (writes?.topicId !== topicId || baseOffset < writes.entries.at(-1)!.endOffset) {
    writes = { topicId, entries: [] }
    logs.set(log, writes)
  }
  writes.entries.push({ path, position: framePosition + position, size, baseOffset, endOffset })
}
