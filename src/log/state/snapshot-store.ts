/**
 * Tracks and prunes the producer snapshot files of one log.
 *
 * A snapshot is written at each segment roll, for truncation, and at each checkpoint, for recovery. One at a segment's
 * base offset lasts as long as the segment. Of the others, the newest two are kept: the one at the recovery point, and
 * its predecessor, which the checkpoint file may still name.
 */
import type { FileSystem, Logger } from '../../env/index.ts'
import { isResourceExhausted, writeAtomically } from '../fs/atomic-file.ts'
import { offsetFileName, SNAPSHOT_SUFFIX } from '../fs/file-names.ts'

const BETWEEN_SEGMENTS_KEPT = 2

/**
 * The most bytes of log that may follow the last snapshot when a checkpoint skips writing one. This is the default index
 * interval: recovery already checks that much before the recovery point, so replaying it adds no risk.
 */
export const DEFERRED_SNAPSHOT_BYTES_MAX = 4096

export class SnapshotStore {
  /** The offset of the last snapshot that a checkpoint wrote in this process, and the size of the active segment at that time. @internal */
  checkpointed: { readonly offset: number; readonly position: number } | null = null
  /** Whether the last checkpoint skipped its snapshot. @internal */
  isDeferred = false
  readonly #files: FileSystem
  readonly #logger: Logger
  readonly #directory: string
  readonly #offsets: Set<number>

  constructor(
    ports: { readonly files: FileSystem; readonly logger: Logger; readonly directory: string },
    offsets: Iterable<number>,
  ) {
    this.#files = ports.files
    this.#logger = ports.logger
    this.#directory = ports.directory
    this.#offsets = new Set(offsets)
  }

  get offsets(): readonly number[] {
    return [...this.#offsets]
  }

  has(offset: number): boolean {
    return this.#offsets.has(offset)
  }

  /**
   * @returns False if the disk is full. That is logged, and only slows the next recovery.
   * @throws {FileError} For any other failure: a failed directory sync may also lose the names of new segments (D4).
   */
  async write(offset: number, bytes: Uint8Array): Promise<boolean> {
    try {
      await this.writeRequired(offset, bytes)
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
      this.#logger.warn('Cannot write a producer snapshot; recovery will start from an older one', {
        event: 'log.snapshot_write_failed',
        path: `${this.#directory}/${offsetFileName(offset, SNAPSHOT_SUFFIX)}`,
        error,
      })
      return false
    }
    return true
  }

  /** Writes a snapshot whose state cannot be rebuilt from the log. @throws {FileError} Unlike `write`, also if the disk is full. */
  async writeRequired(offset: number, bytes: Uint8Array): Promise<void> {
    await writeAtomically(this.#files, this.#directory, offsetFileName(offset, SNAPSHOT_SUFFIX), bytes)
    this.#offsets.add(offset)
  }

  /** Stops tracking the matching offsets and returns them. The caller removes the files. */
  take(isRemoved: (offset: number) => boolean): number[] {
    const removed = [...this.#offsets].filter(isRemoved)
    for (const offset of removed) this.#offsets.delete(offset)
    return removed
  }

  /** Removes the snapshots that recovery no longer needs. @param baseOffsets - The base offsets of the log's segments. */
  async prune(baseOffsets: ReadonlySet<number>): Promise<void> {
    const between = this.offsets.filter((offset) => !baseOffsets.has(offset)).sort((a, b) => b - a)
    const excess = new Set(between.slice(BETWEEN_SEGMENTS_KEPT))
    for (const offset of this.take((candidate) => excess.has(candidate))) {
      await this.#files.remove(`${this.#directory}/${offsetFileName(offset, SNAPSHOT_SUFFIX)}`)
    }
  }
}
