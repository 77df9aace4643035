/**
 * Writes a replacement segment to `<base offset>.log.cleaned`: the retained batches, and fillers (batches without records) that
 * cover removed offsets. Its indexes are built in memory.
 *
 * Invariants:
 * - Offsets are contiguous over the range of the replaced segments, so recovery, followers and `verify` can distinguish
 *   compacted offsets from lost ones.
 * - A filler spans one leader epoch, so the log still shows where each epoch starts.
 * - A filler that records the removal of a tombstone ends where the tombstone's batch ended, so a follower that already has that
 *   batch need not refetch (`missed-tombstones.ts`).
 * - This class renames nothing. Startup deletes any `.cleaned` file (docs/development/faults.md ST-12).
 */
import type { File, FileSystem } from '../../env/index.ts'
import { lastOffsetAt, leaderEpochAt, maxTimestampAt, baseOffsetAt } from '../../records/batch-header.ts'
import { fillerBatch, hadTombstone } from '../../records/batch-filter.ts'
import { CLEANED_SUFFIX, LOG_SUFFIX, offsetFileName } from '../fs/file-names.ts'
import { type LogConfig, SEGMENT_BYTES_MAX } from '../log-config.ts'
import { LogError } from '../log-error.ts'
import { Segment, type SegmentPorts } from '../segment/segment.ts'

/** A range of removed offsets whose filler batch has not been written yet. */
interface Gap {
  readonly baseOffset: number
  endOffset: number
  readonly leaderEpoch: number
  hadMarker: boolean
  /** The end offset of the last batch in this range from which a tombstone was removed; `baseOffset` if there is none. */
  tombstoneEndOffset: number
}

export class CleanedSegmentWriter {
  readonly segment: Segment
  readonly path: string
  /** Whether the content differs from that of the replaced segments. */
  hasChanged = false
  /** Marker offsets of the aborted transactions that have no batch left. */
  readonly emptyTransactions = new Set<number>()
  readonly #file: File
  #chunks: Uint8Array[] = []
  #chunkBytes = 0
  #gap: Gap | null = null

  private constructor(segment: Segment, path: string, file: File) {
    this.segment = segment
    this.path = path
    this.#file = file
  }

  /** @throws {FileError} */
  static async open(
    ports: SegmentPorts & { readonly files: FileSystem },
    baseOffset: number,
    config: LogConfig,
    nowMs: number,
  ): Promise<CleanedSegmentWriter> {
    const path = `${ports.directory}/${offsetFileName(baseOffset, LOG_SUFFIX)}${CLEANED_SUFFIX}`
    await ports.files.remove(path) // Remove any `.cleaned` file that an earlier compaction pass left behind.
    const file = await ports.files.open(path, 'create')
    return new CleanedSegmentWriter(Segment.fresh(ports, baseOffset, config, nowMs), path, file)
  }

  get bufferedBytes(): number {
    return this.#chunkBytes
  }

  /** Appends a retained batch. @param batch - The writer takes ownership of the buffer. */
  add(batch: Uint8Array): void {
    this.#closeGap()
    this.#add(batch)
  }

  /** Replaces the batch with a filler: a batch without records that covers the same offsets. */
  drop(batch: Uint8Array, hadMarker = false, removedTombstone = false): void {
    const baseOffset = baseOffsetAt(batch, 0)
    const endOffset = lastOffsetAt(batch, 0) + 1
    const leaderEpoch = leaderEpochAt(batch, 0)
    if (this.#gap?.leaderEpoch === leaderEpoch) {
      this.#gap.endOffset = endOffset
      this.#gap.hadMarker ||= hadMarker
    } else {
      this.#closeGap()
      this.#gap = { baseOffset, endOffset, leaderEpoch, hadMarker, tombstoneEndOffset: baseOffset }
    }
    if (removedTombstone || hadTombstone(batch, 0)) this.#gap.tombstoneEndOffset = endOffset
  }

  /** @throws {FileError} */
  async flush(): Promise<void> {
    const chunks = this.#chunks
    if (chunks.length === 0) return
    this.#chunks = []
    this.#chunkBytes = 0
    await this.#file.append(chunks)
  }

  /** Flushes and syncs. @returns The segment, whose file is still named `path`. @throws {FileError} */
  async finish(): Promise<Segment> {
    this.#closeGap()
    await this.flush()
    await this.#file.sync()
    await this.#file.close()
    this.segment.writtenBytes = this.segment.sizeBytes
    this.segment.seal()
    return this.segment
  }

  /** Closes the file. Removes it too, unless the directory has failed and must not be changed (D4). */
  async discard(files: FileSystem, hasFailed = false): Promise<void> {
    await this.#file.close()
    if (!hasFailed) await files.remove(this.path)
  }

  #closeGap(): void {
    if (this.#gap === null) return
    const { baseOffset, endOffset, leaderEpoch, hadMarker, tombstoneEndOffset } = this.#gap
    this.#gap = null
    if (tombstoneEndOffset > baseOffset)
      this.#add(fillerBatch(baseOffset, tombstoneEndOffset, leaderEpoch, hadMarker, true))
    if (tombstoneEndOffset < endOffset)
      this.#add(fillerBatch(tombstoneEndOffset, endOffset, leaderEpoch, hadMarker))
  }

  #add(batch: Uint8Array): void {
    if (this.segment.sizeBytes + batch.length > SEGMENT_BYTES_MAX) {
      throw new LogError(
        'LOG_NOT_CLEANABLE',
        `Cannot compact ${this.path}: the rewritten segment would exceed ${SEGMENT_BYTES_MAX} bytes`,
      )
    }
    this.segment.addBatch(lastOffsetAt(batch, 0), batch.length, maxTimestampAt(batch, 0))
    this.#chunks.push(batch)
    this.#chunkBytes += batch.length
  }
}
