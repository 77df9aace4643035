/**
 * The files that belong to a data directory as a whole: its lock, identity, markers and checkpoints.
 *
 * Invariants:
 * - One process uses the directory. The lock is taken before the first read and released last.
 * - `meta.properties` names the cluster, node and directory. A mismatch stops startup before any write (ST-14), unless
 *   the directory is unused: a misconfigured first startup must not claim it permanently.
 * - The clean shutdown marker is durably removed before the first write to any log (ST-13). If it exists, the
 *   checkpoints were therefore the last files written.
 * - The no-failure marker, a file that tells the next startup to trust the page cache, exists only while every write and sync
 *   since its creation has succeeded. Its removal starts in the same
 *   event loop turn as a failure and needs no sync: a power cut also clears the page cache that the marker describes.
 * - An unreadable checkpoint counts as missing, and logs are then checked from their start (D5).
 *
 * Control plane.
 */
import { maxOf } from '../../base/arrays.ts'
import { FileError, type FileSystem, type Logger, type Random } from '../../env/index.ts'
import { isResourceExhausted, readCache, readWhole, writeAtomically } from '../fs/atomic-file.ts'
import {
  formatOffsetCheckpoint,
  type OffsetCheckpoint,
  parseOffsetCheckpoint,
} from '../fs/checkpoint-file.ts'
import {
  CLEAN_SHUTDOWN,
  CONFIRMED_RETENTION,
  META_PROPERTIES,
  NO_FAILURE,
  RECOVERY_POINT_CHECKPOINT,
  isLeftoverName,
  type CLEANER_CHECKPOINT,
  type TIMESTAMP_CHECKPOINT,
  type HIGH_WATERMARK_CHECKPOINT,
  type LOG_START_CHECKPOINT,
} from '../fs/file-names.ts'
import { LogError } from '../log-error.ts'
import { formatMetaProperties, type MetaProperties, parseMetaProperties } from './meta-properties.ts'
import { parentOf } from '../../env/paths.ts'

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

/** The maximum size of a clean shutdown marker. Neither Kafka nor Millrace writes a longer one. */
const CLEAN_MARKER_BYTES_MAX = 256

export class LogDirectory {
  readonly path: string
  readonly wasClosedCleanly: boolean
  /** The broker epoch of the last clean shutdown; -1 if there was none, it had no epoch, or logs are missing. */
  cleanBrokerEpoch: number
  /** The checksum of the logs that the clean shutdown marker recorded (logs-checksum.ts). @internal */
  readonly cleanLogsChecksum: number | null
  /**
   * Whether the page cache can be trusted. If false, it may hold pages that a failed sync marked clean without writing them: see
   * `tail-rewrite.ts`.
   */
  readonly trustsPageCache: boolean
  /** The wall time of the last checkpoint or clean shutdown before this startup, or null. */
  readonly lastCheckpointMs: number | null
  /** The file system treats names that differ only in case as one name. */
  readonly isCaseInsensitive: boolean
  /** Whether `.millrace_confirmed_retention` existed at startup. Most directories do not have that file. @internal */
  readonly hadConfirmedRetention: boolean
  readonly #files: FileSystem
  readonly #logger: Logger
  readonly #onUnrecordedFailure: ((markerPath: string) => void) | undefined
  #hasNoFailureMarker: boolean
  #markerRemoval: Promise<void> | null = null
  readonly #lock: { release(): Promise<void> }
  #meta: MetaProperties & { readonly clusterId: string }

  private constructor(
    { files, logger }: LogDirectoryPorts,
    { path, onUnrecordedFailure }: ClaimOptions,
    lock: { release(): Promise<void> },
    meta: MetaProperties & { readonly clusterId: string },
    {
      cleanMarker,
      hasNoFailureMarker,
      lastCheckpointMs,
      isCaseInsensitive,
      hadConfirmedRetention,
    }: DirectoryState,
  ) {
    this.#files = files
    this.#logger = logger
    this.#onUnrecordedFailure = onUnrecordedFailure
    this.#hasNoFailureMarker = hasNoFailureMarker
    this.trustsPageCache = hasNoFailureMarker
    this.lastCheckpointMs = lastCheckpointMs
    this.isCaseInsensitive = isCaseInsensitive
    this.hadConfirmedRetention = hadConfirmedRetention
    this.path = path
    this.#lock = lock
    this.#meta = meta
    this.wasClosedCleanly = cleanMarker !== null
    this.cleanBrokerEpoch = cleanMarker?.brokerEpoch ?? NO_BROKER_EPOCH
    this.cleanLogsChecksum = cleanMarker?.logsChecksum ?? null
  }

  /**
   * Locks and opens a data directory. An empty or missing one is initialized for this node.
   *
   * @param options.clusterId - Null to use the directory's own, or a new one for a new directory.
   * @param options.isUnused - As `LogManagerOptions.isUnused`.
   * @throws {LogError} `LOG_DIRECTORY_MISMATCH`. @throws {FileError} Also `FILE_LOCKED`.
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
      return new LogDirectory(ports, options, lock, meta, {
        cleanMarker,
        hasNoFailureMarker,
        lastCheckpointMs,
        isCaseInsensitive,
        hadConfirmedRetention: names.includes(CONFIRMED_RETENTION),
      })
    } catch (error) {
      await lock.release()
      throw error
    }
  }

  /**
   * Clears `cleanBrokerEpoch` if a log was removed while the broker was down. A clean shutdown tells the controller
   * that the broker has all its data and is eligible to lead (KIP-966), which no longer holds.
   *
   * @param found - The names of the logs that exist.
   * @param recoveryPoints - As checkpointed at the last shutdown.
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

  /** Call when all logs are closed and the checkpoints are final. Nothing may be written afterwards. */
  async writeCleanShutdownMarker(brokerEpoch: number, logsChecksum?: number): Promise<void> {
    const mark = new TextEncoder().encode(JSON.stringify({ version: 0, brokerEpoch, logsChecksum }))
    await writeAtomically(this.#files, this.path, CLEAN_SHUTDOWN, mark)
  }

  /**
   * Creates the marker file that tells the next startup that no write or sync has failed. `recordFailure` removes it. On a full
   * disk the marker is skipped, which only slows the next startup.
   *
   * @throws {FileError} Except for a full disk.
   */
  async writeNoFailureMarker(): Promise<void> {
    if (this.#hasNoFailureMarker || this.#hasRecordedFailure()) return
    try {
      await writeAtomically(this.#files, this.path, NO_FAILURE, new Uint8Array(0))
      this.#hasNoFailureMarker = true
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
    }
    // Remove the marker again if a failure was recorded during the await, before the marker existed.
    if (this.#hasRecordedFailure()) await this.#files.remove(`${this.path}/${NO_FAILURE}`)
  }

  /** Makes the next startup distrust the page cache, after a failed write or sync. `release` waits for the removal. */
  recordFailure(): void {
    this.#markerRemoval ??= this.#files.remove(`${this.path}/${NO_FAILURE}`).catch((error: unknown) => {
      // The data directory was removed. A new directory at the same path must keep its own marker.
      if (error instanceof FileError && error.code === 'FILE_LOCK_LOST') return
      this.#logger.error(
        'Cannot record a failed write or sync; drop the page cache before the next startup, or it will trust unsynced data',
        { event: 'log.failure_marker_failed', directory: this.path, error: error as Error },
      )
      this.#onUnrecordedFailure?.(`${this.path}/${NO_FAILURE}`)
    })
  }

  /** A method rather than a getter, so that TypeScript does not keep a narrowed result across an `await`. */
  #hasRecordedFailure(): boolean {
    return this.#markerRemoval !== null
  }

  async release(): Promise<void> {
    await this.#markerRemoval
    await this.#lock.release()
  }
}

/** Creates the directory and its missing ancestors. Each is synced, or a power cut could lose everything below it. */
async function makeDirectory(files: FileSystem, path: string): Promise<void> {
  if ((await files.stat(path)) !== null) return
  const parent = parentOf(path)
  await makeDirectory(files, parent)
  await files.makeDirectory(path)
  await files.syncDirectory(parent)
}

/** What the previous process left in the directory. */
interface DirectoryState {
  readonly hadConfirmedRetention: boolean
  readonly cleanMarker: CleanShutdownMarker | null
  readonly hasNoFailureMarker: boolean
  readonly isCaseInsensitive: boolean
  readonly lastCheckpointMs: number | null
}

/** The latest modification time among the files; null if none exists. */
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
  return times.length === 0 ? null : maxOf(times)
}

interface ClaimOptions {
  readonly path: string
  readonly clusterId: string | null
  readonly nodeId: number
  readonly isUnused?: (() => Promise<boolean>) | undefined
  readonly onUnrecordedFailure?: ((markerPath: string) => void) | undefined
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
    // The directory was set up for another cluster or node. Give it a new directory ID, because nodes of that cluster may know
    // the old one.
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

/** The content of `.kafka_cleanshutdown`, as in Kafka (KIP-966). */
interface CleanShutdownMarker {
  readonly brokerEpoch: number
  /** A Millrace extension of the format: see logs-checksum.ts. */
  readonly logsChecksum?: number
}

const NO_BROKER_EPOCH = -1

/** Reads the clean shutdown marker file, or returns null if there is none. A marker with unreadable content still means a clean shutdown. */
async function readCleanShutdownMarker(files: FileSystem, path: string): Promise<CleanShutdownMarker | null> {
  const found = await files.stat(path)
  if (found === null) return null
  const content = found.size > CLEAN_MARKER_BYTES_MAX ? null : await readWhole(files, path)
  try {
    const { brokerEpoch, logsChecksum } = JSON.parse(
      new TextDecoder().decode(content ?? undefined),
    ) as Partial<CleanShutdownMarker>
    return {
      brokerEpoch: Number.isSafeInteger(brokerEpoch) ? brokerEpoch! : NO_BROKER_EPOCH,
      ...(typeof logsChecksum === 'number' ? { logsChecksum } : {}),
    }
  } catch {
    return { brokerEpoch: NO_BROKER_EPOCH }
  }
}
