/**
 * A log's leader epochs and their file, `leader-epoch-checkpoint`.
 *
 * Invariant: an epoch is in the file before its first batch is written, so recovery can distinguish a new epoch from a
 * flipped bit (docs/development/faults.md ST-3). The log's writer waits for `save` when `isDirty` is set. The file may
 * list epochs that start at or above the log end offset, if their leaders wrote nothing or their batches were lost.
 */
import type { Lanes } from '../../base/serial-queue.ts'
import type { FileSystem } from '../../env/index.ts'
import { writeAtomically } from '../fs/atomic-file.ts'
import { formatEpochCheckpoint } from '../fs/checkpoint-file.ts'
import { EPOCH_CHECKPOINT } from '../fs/file-names.ts'
import type { LeaderEpochCache } from './leader-epoch-cache.ts'

/**
 * The state of the epoch checkpoint file. `absent`: there is no file, and no epoch to save. `stale`: the file is missing or
 * differs from the log.
 */
export type EpochFileState = 'current' | 'absent' | 'stale'

/** Describes a log's last batch when it is the only one whose leader epoch contradicts the epoch checkpoint. */
export interface SuspectEpoch {
  /** The base offset of the batch and of its segment, which holds no other batch. */
  readonly offset: number
  readonly batchEpoch: number
  readonly checkpointEpoch: number
}

export class EpochStore {
  readonly cache: LeaderEpochCache
  /**
   * The batch that contradicts the checkpoint file, if any. While this is set, the file is kept as evidence: only an append or a
   * change of the epochs may replace it. @internal
   */
  suspect: SuspectEpoch | null = null
  readonly #files: FileSystem
  readonly #directory: string
  readonly #lanes: Lanes
  #isDirty: boolean
  /** The most recent save, which the next one waits for. */
  #saving: Promise<void> = Promise.resolve()

  /** @param isDirty - The file is missing or differs from `cache`. @internal */
  constructor(files: FileSystem, directory: string, cache: LeaderEpochCache, isDirty: boolean, lanes: Lanes) {
    this.#lanes = lanes
    this.#files = files
    this.#directory = directory
    this.cache = cache
    this.#isDirty = isDirty
  }

  /** Whether the cache has changes that no pending save will write. */
  get isDirty(): boolean {
    return this.#isDirty
  }

  assign(epoch: number, startOffset: number): boolean {
    return this.#changed(this.cache.assign(epoch, startOffset))
  }

  /** See `LeaderEpochCache`. */
  truncateFromEnd(endOffset: number, keepsEpochAt: boolean): void {
    this.#changed(this.cache.truncateFromEnd(endOffset, keepsEpochAt))
  }

  /** See `LeaderEpochCache`. */
  truncateFromStart(startOffset: number): void {
    this.#changed(this.cache.truncateFromStart(startOffset))
  }

  /** See `LeaderEpochCache`. */
  restart(startOffset: number): void {
    this.#changed(this.cache.restart(startOffset))
  }

  /**
   * Resolves when the epochs known at the call are durable.
   *
   * @throws {FileError} The file is then unchanged, and `isDirty` is set again.
   */
  save(): Promise<void> {
    this.#isDirty = false
    this.suspect = null
    const previous = this.#saving.catch(() => undefined) // The error goes to the caller of that earlier save.
    this.#saving = previous.then(async () => {
      try {
        await this.#lanes.run(() =>
          writeAtomically(
            this.#files,
            this.#directory,
            EPOCH_CHECKPOINT,
            formatEpochCheckpoint(this.cache.entries),
          ),
        )
      } catch (error) {
        this.#isDirty = true
        throw error
      }
    })
    return this.#saving
  }

  /** Resolves when no save is pending. */
  async settle(): Promise<void> {
    await this.#saving.catch(() => undefined) // The error goes to the caller of `save`.
  }

  #changed(hasChanged: boolean): boolean {
    if (!hasChanged) return false
    this.#isDirty = true
    this.suspect = null
    return true
  }
}
