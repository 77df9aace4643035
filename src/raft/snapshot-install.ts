/**
 * Receives a snapshot from the leader, validates it, and installs it in place of the log. A crash at any step leaves
 * either the old state or an installation that the next start completes (MQ-8).
 *
 *   1  <name>.checkpoint.part          the chunks, appended in order; then synced, read back and validated
 *   2  <name>.checkpoint.installing    an empty marker file: the log is about to be replaced
 *   3  .part renamed to <name>.checkpoint
 *   4  the log emptied and restarted at the snapshot's end offset
 *   5  .installing removed
 *
 * Each step is durable before the next. Without the marker, a log that ends before a snapshot has lost records and is
 * rejected (M11). With it, the next start runs steps 4 and 5 if step 3 was done.
 */
import { FileError, type File, type FileSystem } from '../env/index.ts'
import { isResourceExhausted } from '../log/fs/atomic-file.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { QuorumError } from './metadata-quorum.ts'
import { readSnapshot, snapshotFileName, type ReadSnapshot, type SnapshotId } from './snapshot-file.ts'

const PART_SUFFIX = '.part'
const MARKER_SUFFIX = '.installing'
const MARKER = /^(\d{20})-(\d{10})\.checkpoint\.installing$/

/** Receives one snapshot at a time. Calls must not overlap. */
export class SnapshotReceiver {
  readonly #files: FileSystem
  readonly #directory: string
  #part: { readonly name: string; readonly file: File; size: number } | null = null

  constructor(files: FileSystem, directory: string) {
    this.#files = files
    this.#directory = directory
  }

  /** @param position - 0 starts a new file; otherwise the end of the last chunk. @throws {FileError} */
  async write(id: SnapshotId, position: number, chunk: Uint8Array): Promise<void> {
    const name = snapshotFileName(id)
    if (position === 0) {
      await this.abort()
      const path = `${this.#directory}/${name}${PART_SUFFIX}`
      await this.#files.remove(path)
      this.#part = { name, file: await this.#files.open(path, 'create'), size: 0 }
    }
    const part = this.#part
    if (part?.name !== name || part.size !== position) return // Ignore a chunk that belongs to an aborted snapshot transfer.
    await part.file.append([chunk])
    part.size += chunk.length
  }

  /**
   * Validates the received snapshot and installs it (steps 1 to 5 above).
   * @param accepts - Whether the valid snapshot may replace the log.
   * @returns The snapshot, from which the log now continues; null if nothing has changed and it must be refetched.
   * @throws {FileError | LogError} The node must stop. The next start completes or discards the installation.
   */
  async install(
    id: SnapshotId,
    log: PartitionLog,
    accepts: (snapshot: ReadSnapshot) => boolean = () => true,
  ): Promise<ReadSnapshot | null> {
    const part = this.#part
    if (part?.name !== snapshotFileName(id)) return null
    await part.file.sync()
    await this.close()
    const path = `${this.#directory}/${part.name}`
    let snapshot
    let marker
    try {
      snapshot = await readSnapshot(this.#files, this.#directory, id, part.name + PART_SUFFIX)
      if (!accepts(snapshot)) return null
      marker = await this.#files.open(path + MARKER_SUFFIX, 'append')
    } catch (error) {
      // The leader's file is corrupt or changed during the transfer, or this process has run out of file handles.
      if (error instanceof QuorumError || isResourceExhausted(error)) return null
      throw error
    }
    await marker.close()
    await this.#files.syncDirectory(this.#directory)
    await this.#files.rename(path + PART_SUFFIX, path)
    await this.#files.syncDirectory(this.#directory)
    await finishInstall(this.#files, this.#directory, id, log)
    return snapshot
  }

  /** Deletes the partial file. @throws {FileError} */
  async abort(): Promise<void> {
    const part = this.#part
    await this.close()
    if (part !== null) await this.#files.remove(`${this.#directory}/${part.name}${PART_SUFFIX}`)
  }

  async close(): Promise<void> {
    const part = this.#part
    this.#part = null
    await part?.file.close()
  }
}

/**
 * The snapshot whose installation was interrupted after its file got the final name (step 3 above), or null. Removes the remains
 * of earlier steps.
 */
export async function findInstall(files: FileSystem, directory: string): Promise<SnapshotId | null> {
  let found: SnapshotId | null = null
  for (const name of await files.list(directory)) {
    if (name.endsWith(PART_SUFFIX)) await files.remove(`${directory}/${name}`)
    const match = MARKER.exec(name)
    if (match === null) continue
    const id = { endOffset: Number(match[1]), epoch: Number(match[2]) }
    const exists = (await files.stat(`${directory}/${snapshotFileName(id)}`)) !== null
    if (!exists) await files.remove(`${directory}/${name}`)
    else if (found === null || id.endOffset > found.endOffset) found = id
  }
  return found
}

/** Restarts the log at the snapshot's end and removes the marker (steps 4 and 5 above). */
export async function finishInstall(
  files: FileSystem,
  directory: string,
  id: SnapshotId,
  log: PartitionLog,
): Promise<void> {
  // Skip the restart if it has already happened. The marker reappears if its removal was not durable, and the log may have grown since.
  const hasHappened = log.logStartOffset >= id.endOffset
  if (!hasHappened) {
    await log.truncateFullyAndStartAt(id.endOffset)
    log.startEpoch(id.epoch, id.endOffset)
  }
  await files.remove(`${directory}/${snapshotFileName(id)}${MARKER_SUFFIX}`)
  await files.syncDirectory(directory)
}

/** Reads a snapshot chunk for another node; null if there is none at `position`. @throws {FileError} */
export async function readSnapshotChunk(
  files: FileSystem,
  directory: string,
  id: SnapshotId,
  position: number,
  maxBytes: number,
): Promise<{ readonly size: number; readonly chunk: Uint8Array } | null> {
  let file
  try {
    file = await files.open(`${directory}/${snapshotFileName(id)}`, 'read')
  } catch (error) {
    if (error instanceof FileError && error.code === 'FILE_NOT_FOUND') return null
    throw error
  }
  try {
    const size = await file.size()
    if (position < 0 || position >= size) return null
    return { size, chunk: await file.read(position, maxBytes) }
  } finally {
    await file.close()
  }
}
