/** Checks the header fields that the CRC does not cover, across the batches of a log. Does no I/O. */
import {
  baseOffsetAt,
  batchSizeAt,
  lastOffsetAt,
  leaderEpochAt,
  readBatchHeader,
} from '../../records/batch-header.ts'
import { isFiller } from '../../records/batch-filter.ts'
import type { EpochEntry } from '../fs/checkpoint-file.ts'
import { LeaderEpochCache, NO_EPOCH } from '../state/leader-epoch-cache.ts'

/** The end of a log's valid prefix. `fault` describes what follows, or is null at the end of the log. */
export interface ValidEnd {
  readonly segmentIndex: number
  readonly position: number
  readonly offset: number
  readonly fault: string | null
}

/**
 * Finds the first batch whose base offset or leader epoch is inconsistent. The CRC covers neither field.
 *
 * Offsets must be contiguous. Epochs must not decrease, and must match the epoch checkpoint. A batch that does not
 * match is suspect. If the next batch has the same epoch, the checkpoint is wrong and is rebuilt. Otherwise the suspect batch is
 * corrupt, because an epoch is checkpointed before its first batch is written.
 */
export class ChainCheck {
  fault: string | null = null
  readonly #startOffset: number
  #saved: LeaderEpochCache | null
  #nextOffset: number
  #epoch = -1
  /** Whether a batch below the start offset has been seen. */
  #isBeforeStart = false
  /**
   * The end offset of the batches seen below the start offset. It is computed by adding up their offset counts from a base offset
   * that is known to be right, and is null until such a base offset is found. A corrupt base offset among these batches is left
   * for the background corruption check (the scrub) to repair, so that a sole replica stays online.
   */
  #countedOffset: number | null = null
  #suspect: { readonly epoch: number; readonly fault: string } | null = null
  /** The end of the last batch that is known to be valid. */
  #valid: { segmentIndex: number; position: number; offset: number }

  constructor(
    startOffset: number,
    known: { readonly segmentIndex: number; readonly position: number; readonly offset: number },
    savedEpochs: readonly EpochEntry[] | null,
  ) {
    this.#startOffset = startOffset
    this.#saved = savedEpochs && new LeaderEpochCache(savedEpochs)
    this.#nextOffset = startOffset
    this.#valid = known
  }

  /** @returns False at the first inconsistent batch; `fault` then has the reason. */
  accepts(bytes: Uint8Array, at: number, segmentIndex: number, position: number): boolean {
    const baseOffset = baseOffsetAt(bytes, at)
    const lastOffset = lastOffsetAt(bytes, at)
    const epoch = leaderEpochAt(bytes, at)
    const endPosition = position + batchSizeAt(bytes, at)
    if (this.#nextOffset === this.#startOffset) {
      // Use the offset computed from the preceding batches as well as the batch's own base offset. The base offset may be
      // corrupt, which could put the batch on the wrong side of the start offset.
      const isAdjacent = this.#isBeforeStart && baseOffset === this.#valid.offset
      const counted = position === 0 || isAdjacent ? this.#valid.offset : this.#countedOffset
      const countedEnd = counted === null ? null : counted + (lastOffset - baseOffset) + 1
      if (lastOffset < this.#startOffset && (countedEnd ?? 0) <= this.#startOffset) {
        this.#epoch = epoch
        this.#valid = { segmentIndex, position: endPosition, offset: lastOffset + 1 }
        this.#isBeforeStart = true
        this.#countedOffset = countedEnd
        return true
      }
      const expected = counted ?? (this.#isBeforeStart ? this.#valid.offset : baseOffset)
      if (baseOffset !== expected) {
        this.fault = `Base offset is ${baseOffset}: expected ${expected}`
        return false
      }
      // Accept a filler (an empty batch that covers offsets removed by compaction) that begins below the start offset and ends above it.
      if (baseOffset < this.#startOffset && isFiller(readBatchHeader(bytes, at)))
        this.#nextOffset = baseOffset
    }
    this.fault = this.#findFault(baseOffset, epoch)
    if (this.fault !== null) return false
    this.#epoch = epoch
    this.#nextOffset = lastOffset + 1
    if (this.#suspect === null)
      this.#valid = { segmentIndex, position: endPosition, offset: this.#nextOffset }
    return true
  }

  findBoundaryFault(baseOffset: number): string | null {
    return baseOffset === this.#nextOffset
      ? null
      : `Next segment begins at offset ${baseOffset}: expected ${this.#nextOffset}`
  }

  /** Call at the end of each segment. */
  reached(segmentIndex: number, position: number): void {
    if (this.#suspect === null) this.#valid = { ...this.#valid, segmentIndex, position }
  }

  endBefore(
    fault: string,
    location: { readonly segmentIndex: number; readonly position: number } | null = null,
  ): ValidEnd {
    if (this.#suspect !== null) return { ...this.#valid, fault: this.#suspect.fault }
    return { ...this.#valid, ...location, fault }
  }

  end(): ValidEnd {
    return { ...this.#valid, fault: this.#suspect?.fault ?? null }
  }

  #findFault(baseOffset: number, epoch: number): string | null {
    if (baseOffset !== this.#nextOffset) return `Base offset is ${baseOffset}: expected ${this.#nextOffset}`
    if (epoch < this.#epoch) return `Leader epoch is ${epoch}: expected ${this.#epoch} or more`
    if (this.#suspect !== null) {
      if (this.#suspect.epoch !== epoch) return this.#suspect.fault
      this.#suspect = null
      this.#saved = null
    }
    const saved = this.#saved?.epochAt(baseOffset) ?? epoch
    if (saved !== epoch && !isBeforeFirstEpoch(this.#saved, saved)) {
      this.#suspect = { epoch, fault: `Leader epoch is ${epoch}: the epoch checkpoint says ${saved}` }
    }
    return null
  }
}

/**
 * Whether a lookup found no epoch because the batch precedes the checkpoint's first entry. That is normal for records below the
 * log start offset.
 */
export function isBeforeFirstEpoch(epochs: LeaderEpochCache | null, savedEpoch: number): boolean {
  return savedEpoch === NO_EPOCH && epochs !== null && epochs.entries.length > 0
}
