/**
 * Describes the log directories that a broker keeps without serving them: stray logs (which belong to no known topic), and
 * quarantined logs (which could not be opened) that have not been renamed. It reads only the start and end of each log, and
 * expects invalid data there. Control plane.
 */
import { FileError, type FileSystem } from '../../env/index.ts'
import { lastOffsetAt } from '../../records/batch-header.ts'
import { uint32At } from '../../records/integers.ts'
import { isResourceExhausted, readCache, writeAtomically } from '../fs/atomic-file.ts'
import { parseEpochCheckpoint } from '../fs/checkpoint-file.ts'
import {
  EPOCH_CHECKPOINT,
  LOG_SUFFIX,
  OFFSET_INDEX_SUFFIX,
  offsetFileName,
  PARTITION_METADATA,
  parseLogDirectoryName,
  parseStrayDirectoryName,
  STRAY_LEVEL_PREFIX,
} from '../fs/file-names.ts'
import { parsePartitionMetadata } from './meta-properties.ts'
import { scanBatches } from '../segment/batch-scan.ts'
import { listLogFiles } from '../segment/log-files.ts'
import { OFFSET_INDEX_ENTRY_BYTES } from '../segment/offset-index.ts'
import { parseSetAsideName } from '../set-aside/set-aside-name.ts'

export interface KeptLog {
  readonly kind: 'stray' | 'quarantined'
  readonly path: string
  readonly topic: string
  readonly partition: number
  /** Null if it cannot be read. */
  readonly topicId: string | null
  readonly startOffset: number
  /** Exclusive. Invalid bytes at the end may hold later offsets. */
  readonly endOffset: number
  /** The last epoch in the log's epoch checkpoint, or null if that cannot be read. */
  readonly leaderEpoch: number | null
  readonly bytes: number
  /** When a segment last changed, in ms since the epoch. */
  readonly timeMs: number
  /** The `millrace.version` feature level at the time when the log became a stray (a log of no known topic), or 0 if that is unknown. */
  readonly featureLevel: number
  /**
   * Whether the log's directory has set-aside files (copies of bytes that were removed from the log), not counting those from
   * torn writes.
   */
  readonly hasSetAsideFiles: boolean
}

export class KeptLogs {
  readonly #files: FileSystem
  readonly #directory: string
  readonly #strayNames = new Set<string>()
  /** Cached descriptions by directory name. A stray log does not change, so it is read only once. */
  readonly #strays = new Map<string, KeptLog>()

  constructor(files: FileSystem, directory: string) {
    this.#files = files
    this.#directory = directory
  }

  /** Registers the stray logs among the given entries of the data directory. */
  adopt(names: readonly string[]): void {
    for (const name of names) if (parseStrayDirectoryName(name) !== null) this.#strayNames.add(name)
  }

  /** Writes a marker with the feature level into a new stray directory. Skipped if the disk is full. @throws {FileError} */
  async recordLevel(name: string, featureLevel: number): Promise<void> {
    const marker = `${STRAY_LEVEL_PREFIX}${featureLevel}`
    await writeAtomically(this.#files, `${this.#directory}/${name}`, marker, new Uint8Array(0)).catch(
      (error: unknown) => {
        if (!isResourceExhausted(error)) throw error
      },
    )
    this.#strays.delete(name)
  }

  /** Lists the stray and quarantined logs, oldest first. Omits directories that were removed or cannot be listed. */
  async list(quarantinedNames: readonly string[] = []): Promise<KeptLog[]> {
    const found: KeptLog[] = []
    for (const name of [...this.#strayNames, ...quarantinedNames]) {
      const log = await this.#find(name).catch(nullIfFileError)
      if (log !== null) found.push(log)
    }
    return found.sort((a, b) => a.timeMs - b.timeMs)
  }

  async #find(name: string): Promise<KeptLog | null> {
    const path = `${this.#directory}/${name}`
    if ((await this.#files.stat(path))?.kind !== 'directory') {
      this.#strayNames.delete(name)
      this.#strays.delete(name)
      return null
    }
    const stray = parseStrayDirectoryName(name)
    if (stray === null)
      return { kind: 'quarantined', ...parseLogDirectoryName(name)!, ...(await describe(this.#files, path)) }
    const log = this.#strays.get(name) ?? { kind: 'stray', ...stray, ...(await describe(this.#files, path)) }
    this.#strays.set(name, log)
    return log
  }
}

async function describe(
  files: FileSystem,
  path: string,
): Promise<Omit<KeptLog, 'kind' | 'topic' | 'partition'>> {
  const { names, baseOffsets } = await listLogFiles(files, path)
  let bytes = 0
  let timeMs = 0
  for (const name of names) {
    const found = await files.stat(`${path}/${name}`)
    bytes += found?.size ?? 0
    if (name.endsWith(LOG_SUFFIX)) timeMs = Math.max(timeMs, Math.floor(found?.modifiedMs ?? 0))
  }
  const metadata = await readCache(files, `${path}/${PARTITION_METADATA}`)
  const checkpoint = await readCache(files, `${path}/${EPOCH_CHECKPOINT}`)
  const lastBase = baseOffsets.at(-1) ?? 0
  const marker = names.find((name) => name.startsWith(STRAY_LEVEL_PREFIX))
  return {
    path,
    topicId: metadata && parsePartitionMetadata(metadata),
    startOffset: baseOffsets[0] ?? 0,
    endOffset: (await findEndOffset(files, path, lastBase).catch(nullIfFileError)) ?? lastBase,
    leaderEpoch: (checkpoint && parseEpochCheckpoint(checkpoint)?.at(-1)?.epoch) ?? null,
    bytes,
    timeMs,
    featureLevel: Number(marker?.slice(STRAY_LEVEL_PREFIX.length)) || 0,
    hasSetAsideFiles: names.some((name) => (parseSetAsideName(name)?.cause ?? 'torn') !== 'torn'),
  }
}

/** Finds a segment's end offset by scanning from its last index entry, or from its start if that entry points to no batch. */
async function findEndOffset(
  files: FileSystem,
  directory: string,
  baseOffset: number,
): Promise<number | null> {
  const index = await readCache(files, `${directory}/${offsetFileName(baseOffset, OFFSET_INDEX_SUFFIX)}`)
  const entriesEnd = index === null ? 0 : index.length - (index.length % OFFSET_INDEX_ENTRY_BYTES)
  const file = await files.open(`${directory}/${offsetFileName(baseOffset, LOG_SUFFIX)}`, 'read')
  try {
    const endPosition = await file.size()
    const ends: number[] = []
    for (const startPosition of entriesEnd === 0 ? [0] : [uint32At(index!, entriesEnd - 4), 0]) {
      await scanBatches(file, { startPosition, endPosition, verifies: false }, (bytes, at) => {
        ends[0] = lastOffsetAt(bytes, at) + 1
        return true
      })
      if (Number.isSafeInteger(ends[0])) return ends[0]!
    }
    return null
  } finally {
    await file.close()
  }
}

/** Ignores file errors, so that a listing reports what it can. Errors are expected, because these logs are often damaged. */
function nullIfFileError(error: unknown): null {
  if (error instanceof FileError) return null
  throw error
}
