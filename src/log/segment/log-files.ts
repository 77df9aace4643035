/**
 * Lists, creates and removes the files in a log's directory.
 *
 * Truncation removes segments newest first and retention oldest first, so a crash in between never leaves a gap. One
 * directory sync follows each removal. Control plane.
 */
import type { FileSystem } from '../../env/index.ts'
import {
  INCOMPLETE_MARKER,
  isLeftoverName,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetFileName,
  parseJournalName,
  parseOffsetFileName,
  SNAPSHOT_SUFFIX,
  TIME_INDEX_SUFFIX,
  TRANSACTION_INDEX_SUFFIX,
} from '../fs/file-names.ts'
import type { LogConfig } from '../log-config.ts'
import { Segment, type SegmentPorts } from './segment.ts'

export interface LogFiles {
  /** Base offsets of segments, ascending. */
  readonly baseOffsets: readonly number[]
  /** Offsets of producer snapshots, ascending. */
  readonly snapshots: readonly number[]
  /** Base offsets of transaction indexes, ascending. */
  readonly transactionIndexes: readonly number[]
  /** The names of leftover files, such as unfinished atomic writes and indexes without a segment. */
  readonly leftovers: readonly string[]
  /** Whether journal entries were saved here while the log could not be opened. */
  readonly hasSavedJournal: boolean
  readonly hasIncompleteMarker: boolean
  /** The whole directory listing. */
  readonly names: readonly string[]
}

/** Lists and classifies a log's files. Files with unknown names belong to the user, and appear only in `names`. */
export async function listLogFiles(
  files: FileSystem,
  directory: string,
  listed?: readonly string[],
): Promise<LogFiles> {
  const names = listed ?? (await files.list(directory))
  const parsed = names.map((name) => ({ name, file: parseOffsetFileName(name) }))
  const offsetsOf = (suffix: string) =>
    parsed.flatMap(({ file }) => (file?.suffix === suffix ? [file.offset] : []))
  const baseOffsets = offsetsOf(LOG_SUFFIX)
  const withLog = new Set(baseOffsets)
  const leftovers = parsed.flatMap(({ name, file }) => {
    const isOrphan =
      (file?.suffix === OFFSET_INDEX_SUFFIX || file?.suffix === TIME_INDEX_SUFFIX) &&
      !withLog.has(file.offset)
    return isOrphan || isLeftoverName(name) ? [name] : []
  })
  return {
    baseOffsets,
    snapshots: offsetsOf(SNAPSHOT_SUFFIX),
    transactionIndexes: offsetsOf(TRANSACTION_INDEX_SUFFIX),
    leftovers,
    hasSavedJournal: names.some((name) => parseJournalName(name) === 0),
    hasIncompleteMarker: names.includes(INCOMPLETE_MARKER),
    names,
  }
}

/**
 * Whether the log's oldest segment file was lost. A first segment above the checkpointed start offset does not prove that,
 * because on a full disk retention deletes before it saves the offset. The lost segment's index must also still exist.
 */
export function hasLostFirstSegment(
  { baseOffsets, leftovers }: LogFiles,
  savedStartOffset: number,
  recoveryPoint: number,
): boolean {
  if (savedStartOffset >= Math.min(baseOffsets[0] ?? 0, recoveryPoint)) return false
  return leftovers.some((name) => {
    const file = parseOffsetFileName(name)
    return file?.suffix === OFFSET_INDEX_SUFFIX && file.offset <= savedStartOffset
  })
}

/** Creates the objects of existing segments, oldest first, without reading their files. */
export async function openSegments(
  ports: SegmentPorts,
  baseOffsets: readonly number[],
  config: LogConfig,
  nowMs: number,
  listed?: ReadonlySet<string>,
): Promise<Segment[]> {
  const sizeOf = async (offset: number, suffix: string): Promise<number | null> => {
    const name = offsetFileName(offset, suffix)
    if (listed?.has(name) === false) return null
    return (await ports.files.stat(`${ports.directory}/${name}`))?.size ?? null
  }
  const segments: Segment[] = []
  for (const baseOffset of baseOffsets) {
    const log = (await sizeOf(baseOffset, LOG_SUFFIX)) ?? 0
    const offsetIndex = await sizeOf(baseOffset, OFFSET_INDEX_SUFFIX)
    const timeIndex = await sizeOf(baseOffset, TIME_INDEX_SUFFIX)
    segments.push(Segment.existing(ports, baseOffset, config, nowMs, { log, offsetIndex, timeIndex }))
  }
  return segments
}

/** Creates the empty file of a new segment and syncs its directory. */
export async function createSegmentFile(ports: SegmentPorts, segment: Segment): Promise<void> {
  const file = await ports.files.open(segment.path, 'append')
  await file.close()
  await ports.files.syncDirectory(ports.directory)
}

/** Removes files of segments and snapshots, in the order given, and syncs the directory if there were any. */
export async function removeLogFiles(
  ports: SegmentPorts,
  segments: readonly Segment[],
  snapshots: readonly number[],
  leftovers: readonly string[] = [],
): Promise<void> {
  const names = [...snapshots.map((offset) => offsetFileName(offset, SNAPSHOT_SUFFIX)), ...leftovers]
  for (const name of names) await ports.files.remove(`${ports.directory}/${name}`)
  for (const segment of segments) {
    await segment.appendFile?.close()
    segment.appendFile = null
    for (const path of segment.paths) {
      await ports.files.remove(path)
      await ports.pool.retire(path)
    }
  }
  if (segments.length + names.length > 0) await ports.files.syncDirectory(ports.directory)
}
