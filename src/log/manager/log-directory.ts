/**
 * A data directory as a whole: whose it is, and the marks it keeps for all its logs.
 *
 * Invariants:
 * - One process at a time: the lock is taken before anything is read, and given back last.
 * - `meta.properties` names cluster, node and directory; a mismatch stops the start before anything is written (ST-14),
 *   unless the directory was made by a start that came to nothing: that one's mistake must not stick to it.
 * - The clean-shutdown mark is removed, for good, before the first write to any log (ST-13). So a mark that is there says
 *   that the checkpoints beside it were written last of all.
 * - The mark that nothing has failed is there only while every write and sync of a log has succeeded since it was written. It is
 *   removed in the turn in which one fails; for that to be seen by the next start the removal need not be on the disk, since
 *   a power cut takes away with it the page cache that the mark vouches for.
 * - A checkpoint that cannot be read counts as missing: logs are then checked from their start (D5).
 *
 * Control plane.
 */
import { FileError, type FileSystem, type Logger, type Random } from '../../env/index.ts'
import { isResourceExhausted, readCache, readWhole, writeAtomically } from '../fs/atomic-file.ts'
import {
  formatOffsetCheckpoint,
  type OffsetCheckpoint,
  parseOffsetCheckpoint,
} from '../fs/checkpoint-file.ts'
import type {
  CLEANER_CHECKPOINT,
  TIMESTAMP_CHECKPOINT,
  HIGH_WATERMARK_CHECKPOINT,
  LOG_START_CHECKPOINT,
} from '../fs/file-names.ts'
import {
  CLEAN_SHUTDOWN,
  META_PROPERTIES,
  NO_FAILURE,
  RECOVERY_POINT_CHECKPOINT,
  isLeftoverName,
} from '../fs/file-names.ts'
import { LogError } from '../log-error.ts'
import { formatMetaProperties, type MetaProperties, parseMetaProperties } from './meta-properties.ts'

export interface LogDirectoryPorts {
  readonly files: FileSystem
  readonly logger: Logger
  readonly random: Random
}

/** An offset of one log, for a checkpoint. */
export interface OffsetEntry {
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

export type CheckpointName =
  | typeof RECOVERY_POINT_CHECKPOINT
  | typeof LOG_START_CHECKPOINT
  | typeof HIGH_WATERMARK_CHECKPOINT
  | typeof CLEANER_CHECKPOINT
  | typeof TIMESTAMP_CHECKPOINT

/** Bytes of a clean mark, at most; a longer file is none of ours and Kafka's. */
const CLEAN_MARKER_BYTES_MAX = 256

export class LogDirectory {
  readonly path: string
  /** The node stopped by `close` last time. */
  readonly wasClosedCleanly: boolean
  /** Epoch of the broker that did; -1 if it did not, or had none, or if what it left is not whole. */
  cleanBrokerEpoch: number
  /**
   * Whether what files show is on the disk once they are synced. If not, pages may be in the cache that a failed sync has
   * marked clean: `tail-rewrite.ts`.
   */
  readonly trustsPageCache: boolean
  /** When the last life wrote down how far it was, by its wall clock; null if it never did. */
  readonly lastCheckpointMs: number | null
  /** The file system treats names that differ only in case as one name. */
  readonly isCaseInsensitive: boolean
  readonly #files: FileSystem
  readonly #logger: Logger
  #hasNoFailureMarker: boolean
  #markerRemoval: Promise<void> | null = null
  readonly #lock: { release(): Promise<void> }
  #meta: MetaProperties & { readonly clusterId: string }

  private constructor(
    { files, logger }: LogDirectoryPorts,
    path: string,
    lock: { release(): Promise<void> },
    meta: MetaProperties & { readonly clusterId: string },
    { cleanMarker, hasNoFailureMarker, lastCheckpointMs, isCaseInsensitive }: DirectoryState,
  ) {
    this.#files = files
    this.#logger = logger
    this.#hasNoFailureMarker = hasNoFailureMarker
    this.trustsPageCache = hasNoFailureMarker
    this.lastCheckpointMs = lastCheckpointMs
    this.isCaseInsensitive = isCaseInsensitive
    this.path = path
    this.#lock = lock
    this.#meta = meta
    this.wasClosedCleanly = cleanMarker !== null
    this.cleanBrokerEpoch = cleanMarker?.brokerEpoch ?? NO_BROKER_EPOCH
  }

  /**
   * Takes possession of a data directory; an empty or missing one becomes this node's.
   *
   * @param options.clusterId - Null when nobody has said: the directory's own, and a new one for a new directory.
   * @param options.isUnused - As `LogManagerOptions.isUnused`.
   * @throws {LogError} `LOG_DIRECTORY_MISMATCH`. @throws {FileError} `FILE_LOCKED` and what the port throws.
   */
  static async open(ports: LogDirectoryPorts, options: ClaimOptions): Promise<LogDirectory> {
    const { files } = ports
    const { path } = options
    await makeDirectory(files, path)
    const lock = await files.lock(path)
    try {
      const meta = await claim(ports, options)
      const cleanMarker = await readCleanShutdownMarker(files, `${path}/${CLEAN_SHUTDOWN}`)
      const lastCheckpointMs = await latestModifiedMs(files, path, [
        RECOVERY_POINT_CHECKPOINT,
        CLEAN_SHUTDOWN,
      ])
      await files.remove(`${path}/${CLEAN_SHUTDOWN}`)
      const names = await files.list(path)
      const probe = META_PROPERTIES.toUpperCase()
      const isCaseInsensitive = !names.includes(probe) && (await files.stat(`${path}/${probe}`)) !== null
      for (const name of names) {
        if (isLeftoverName(name)) await files.remove(`${path}/${name}`)
      }
      await files.syncDirectory(path)
      const hasNoFailureMarker = (await files.stat(`${path}/${NO_FAILURE}`)) !== null
      return new LogDirectory(ports, path, lock, meta, {
        cleanMarker,
        hasNoFailureMarker,
        lastCheckpointMs,
        isCaseInsensitive,
      })
    } catch (error) {
      await lock.release()
      throw error
    }
  }

  /**
   * Who stopped cleanly has everything that it had then, and so do those who may lead by that (KIP-966): not if a log that it had
   * is not here any more, because somebody removed it.
   *
   * @param found - Names of the logs that are here.
   * @param recoveryPoints - What the last stop wrote down of each.
   */
  checkForMissingLogs(found: readonly string[], recoveryPoints: OffsetCheckpoint): void {
    const present = new Set(found)
    const lost = [...recoveryPoints].flatMap(([log, offset]) =>
      offset > 0 && !present.has(log) ? [log] : [],
    )
    if (this.cleanBrokerEpoch === NO_BROKER_EPOCH || lost.length === 0) return
    this.cleanBrokerEpoch = NO_BROKER_EPOCH
    this.#logger.warn(
      'Cannot find logs that existed at the last shutdown; these replicas are out of sync until they are fetched again',
      { event: 'log.missing_at_startup', directory: this.path, count: lost.length, first: lost[0]! },
    )
  }

  get clusterId(): string {
    return this.#meta.clusterId
  }

  get directoryId(): string {
    return this.#meta.directoryId
  }

  /** The offsets in a checkpoint; none when it is missing or damaged. */
  async readCheckpoint(name: CheckpointName): Promise<OffsetCheckpoint> {
    const content = await readCache(this.#files, `${this.path}/${name}`)
    return (content && parseOffsetCheckpoint(content)) ?? new Map<string, number>()
  }

  async writeCheckpoint(name: CheckpointName, entries: Iterable<OffsetEntry>): Promise<void> {
    await writeAtomically(this.#files, this.path, name, formatOffsetCheckpoint(entries))
  }

  /** Records whether the directory may need a journal replay, which makes older releases reject it. @throws {FileError} */
  async markJournal(usesJournal: boolean): Promise<void> {
    if (usesJournal === (this.#meta.usesJournal === true)) return
    const meta = { ...this.#meta, usesJournal }
    await writeAtomically(this.#files, this.path, META_PROPERTIES, formatMetaProperties(meta))
    this.#meta = meta
  }

  /** Says that all logs are closed and the checkpoints final. Nothing may be written after it. */
  async writeCleanShutdownMarker(brokerEpoch: number): Promise<void> {
    const mark = new TextEncoder().encode(JSON.stringify({ version: 0, brokerEpoch }))
    await writeAtomically(this.#files, this.path, CLEAN_SHUTDOWN, mark)
  }

  /**
   * Says that all that files show is on the disk, or will be once they are synced, until `recordFailure`. Without room for the mark
   * it is not said: that costs the next start time.
   *
   * @throws {FileError} But for lack of room.
   */
  async writeNoFailureMarker(): Promise<void> {
    if (this.#hasNoFailureMarker || this.#hasRecordedFailure()) return
    try {
      await writeAtomically(this.#files, this.path, NO_FAILURE, new Uint8Array(0))
      this.#hasNoFailureMarker = true
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
    }
    // Re-read: something may have failed meanwhile, before there was a mark to remove.
    if (this.#hasRecordedFailure()) await this.#files.remove(`${this.path}/${NO_FAILURE}`)
  }

  /** A write or sync has failed: from now on the next start must not believe what it reads. Done by `release`. */
  recordFailure(): void {
    this.#markerRemoval ??= this.#files.remove(`${this.path}/${NO_FAILURE}`).catch((error: unknown) => {
      // There is no next start on a directory that is gone, and the mark of another that came in its place stays.
      if (error instanceof FileError && error.code === 'FILE_LOCK_LOST') return
      this.#logger.error(
        'Cannot record a failed write or sync; drop the page cache before the next startup, or it will trust unsynced data',
        { event: 'log.failure_marker_failed', directory: this.path, error: error as Error },
      )
    })
  }

  /** A method, so that the compiler does not take it for unchanged by a wait. */
  #hasRecordedFailure(): boolean {
    return this.#markerRemoval !== null
  }

  async release(): Promise<void> {
    await this.#markerRemoval
    await this.#lock.release()
  }
}

/** With those above it that are missing, each for good: a power cut would take everything below one that is not. */
async function makeDirectory(files: FileSystem, path: string): Promise<void> {
  if ((await files.stat(path)) !== null) return
  const parent = path.slice(0, Math.max(1, path.lastIndexOf('/')))
  await makeDirectory(files, parent)
  await files.makeDirectory(path)
  await files.syncDirectory(parent)
}

/** What the last life left behind. */
interface DirectoryState {
  readonly cleanMarker: CleanShutdownMarker | null
  readonly hasNoFailureMarker: boolean
  readonly isCaseInsensitive: boolean
  readonly lastCheckpointMs: number | null
}

/** When the last of some files was written, in ms since the epoch; null if there is none. */
async function latestModifiedMs(
  files: FileSystem,
  path: string,
  names: readonly string[],
): Promise<number | null> {
  const times: number[] = []
  for (const name of names) {
    const found = await files.stat(`${path}/${name}`)
    if (found !== null) times.push(found.modifiedMs)
  }
  return times.length === 0 ? null : Math.max(...times)
}

interface ClaimOptions {
  readonly path: string
  readonly clusterId: string | null
  readonly nodeId: number
  readonly isUnused?: (() => Promise<boolean>) | undefined
}

async function claim(
  { files, logger, random }: LogDirectoryPorts,
  { path, clusterId, nodeId, isUnused }: ClaimOptions,
): Promise<MetaProperties & { readonly clusterId: string }> {
  const content = await readWhole(files, `${path}/${META_PROPERTIES}`)
  let found = content && parseMetaProperties(content)
  if (content !== null && found === null) {
    throw new LogError(
      'LOG_DIRECTORY_MISMATCH',
      `Cannot open the data directory ${path}: its ${META_PROPERTIES} cannot be read, so its cluster and node are unknown`,
    )
  }
  const problem = found === null ? null : findMismatch(path, found, clusterId, nodeId)
  if (problem !== null) {
    if ((await isUnused?.()) !== true) throw problem
    logger.info('Adopted an unused data directory', {
      event: 'log.directory_adopted',
      path,
      was: problem.message,
    })
    // With an id of its own: the old one may be known to nodes of the other cluster.
    found = null
  }
  const foundClusterId = found?.clusterId ?? null
  const meta = {
    clusterId: foundClusterId ?? clusterId ?? random.uuid(),
    nodeId,
    directoryId: found?.directoryId ?? random.uuid(),
    usesJournal: found?.usesJournal === true,
  }
  if (found?.directoryId !== meta.directoryId || found.clusterId !== meta.clusterId) {
    await writeAtomically(files, path, META_PROPERTIES, formatMetaProperties(meta))
  }
  return meta
}

function findMismatch(
  path: string,
  found: Pick<MetaProperties, 'clusterId' | 'nodeId'>,
  clusterId: string | null,
  nodeId: number,
): LogError | null {
  if (found.nodeId !== nodeId) return mismatch(path, 'node', found.nodeId, nodeId)
  if (found.clusterId === null || clusterId === null || found.clusterId === clusterId) return null
  return mismatch(path, 'cluster', found.clusterId, clusterId)
}

function mismatch(path: string, what: string, found: string | number, expected: string | number): LogError {
  return new LogError(
    'LOG_DIRECTORY_MISMATCH',
    `Cannot open the data directory ${path}: it belongs to ${what} ${found}, and this is ${what} ${expected}`,
  )
}

/** What `.kafka_cleanshutdown` holds; the fields are Kafka's (KIP-966). */
interface CleanShutdownMarker {
  readonly brokerEpoch: number
}

const NO_BROKER_EPOCH = -1

/** A mark that is there says that the stop was clean, also when the epoch in it cannot be read. */
async function readCleanShutdownMarker(files: FileSystem, path: string): Promise<CleanShutdownMarker | null> {
  const found = await files.stat(path)
  if (found === null) return null
  const content = found.size > CLEAN_MARKER_BYTES_MAX ? null : await readWhole(files, path)
  try {
    const { brokerEpoch } = JSON.parse(
      new TextDecoder().decode(content ?? undefined),
    ) as Partial<CleanShutdownMarker>
    return { brokerEpoch: Number.isSafeInteger(brokerEpoch) ? brokerEpoch! : NO_BROKER_EPOCH }
  } catch {
    return { brokerEpoch: NO_BROKER_EPOCH }
  }
}
