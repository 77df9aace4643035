/**
 * The state of copying one partition. It does no I/O.
 *
 *   describe ─► validate ─► copy        any error, or a new leader epoch at the source, leads back to `describe`
 *
 * The target's log end offset is the only checkpoint. Before a cursor continues there, it verifies that the source still has the history
 * that was copied (docs/development/faults.md MR4): the leader epoch of the last copied batch must not end early, and the source must
 * have the same batch, and no other up to that offset.
 */
import type { MirrorFinding } from '../health/mirror-status.ts'
import type { MirroredPartition } from '../protocol/messages/mirrors.ts'
import {
  attributesAt,
  baseOffsetAt,
  isControl,
  isTransactional,
  lastOffsetAt,
  leaderEpochAt,
  readBatchHeader,
} from '../records/batch-header.ts'
import { fillerBatch } from '../records/batch-filter.ts'
import { stampBatch, summarizeBatch } from '../records/mirrored-batches.ts'
import { BATCHES_MAX, FILLER_OFFSETS_MAX } from '../records/restored-batches.ts'
import { finding, findLateStart } from './findings.ts'
import { LagClock } from './lag-clock.ts'
import { modeOf } from './link-mode.ts'
import { historyOf, nameOf, partitionOf, sinceMsOf, type History, type Link, type LogEnd } from './side.ts'
import type { FetchResult } from './source-fetch.ts'

/** How long the copy may wait for an open transaction before that is reported. Shorter waits are routine. */
const HELD_BACK_MS = 30_000

/** A topic that is being copied. */
export interface FollowedTopic extends Link {
  readonly partitionCount: number
  /** Whether the topic is compacted, so that either side may lack records that the other has. */
  readonly isCompacted: boolean
  /** The source's `delete.retention.ms`. */
  readonly tombstoneMs: number
}

/** Batches that are to be appended next to the target's log. */
export interface Chunk {
  readonly startOffset: number
  readonly endOffset: number
  readonly batches: readonly Uint8Array[]
  readonly bytes: number
}

export class Cursor {
  readonly topic: string
  readonly partition: number
  readonly lag: LagClock
  link: FollowedTopic
  phase: 'describe' | 'validate' | 'copy' = 'describe'
  /** Rises with each restart, so that responses to earlier requests are ignored. */
  attempt = 0
  notBeforeMs = 0
  /**
   * When a fetch last returned records for this partition. The partitions that have waited longest go first in a fetch, because
   * only the first partition with records may return an oversized batch.
   */
  servedMs = 0
  /** The kinds of request in flight. */
  readonly busy = new Set<string>()
  /** The current problem, and when to report it. It is cleared when the copy advances or catches up. */
  problem: { readonly finding: MirrorFinding; readonly reportMs: number } | null = null
  /** The source's leader epoch when the cursor was validated. */
  leaderEpoch = -1
  fetchOffset = 0
  /** The offset below which the target has committed the records. */
  copiedEndOffset: number | null = null
  sourceEndOffset: number | null = null
  /** Whether the copied records are known to be the source's. */
  isVerified = false
  queuedBytes = 0
  /** Offsets that the source deleted before they were copied. They must be recorded before the copy passes them. */
  expired: { readonly startOffset: number; readonly endOffset: number } | null = null
  /**
   * Whether compaction at the source may have removed tombstones before they were copied. This must be stored in the topic's
   * mirror state before copying continues.
   */
  mayLackTombstones = false
  /** The target's leader epoch when its log end was described. Another leader may have a shorter log. */
  targetEpoch = -1
  /** Whether the target had an open transaction when its log end was described. `history` is from the same response. */
  hasOpenTransaction = false
  /** Whether the next batch is the first transaction of a topic that is not consistent yet. */
  awaitsConsistency = false
  history: History = { leaderEpoch: -1, endOffset: 0 }
  #queue: Chunk[] = []
  /** The end of what is copied or queued. */
  #writeOffset = 0
  #sourceStartOffset = 0
  #targetStartOffset = 0
  /** The offset of the source's first open transaction, which cannot be copied yet; -1 if there is none. */
  #openOffset = -1
  /** The last copied batch, until a fetch confirms that the source has the same batch. */
  #tail: LogEnd | null = null

  /** @param caughtUpMs - When the copy last caught up, as an earlier instance reported it. */
  constructor(link: FollowedTopic, partition: number, nowMs: number, caughtUpMs: number | null) {
    this.link = link
    this.topic = link.name
    this.partition = partition
    this.lag = new LagClock(nowMs, caughtUpMs)
  }

  get generation(): number {
    return this.link.generation
  }

  get stored(): MirroredPartition {
    return partitionOf(this.link, this.partition)
  }

  get hasWrite(): boolean {
    return this.isVerified && (this.#queue.length > 0 || this.#logStartFor(this.#writeOffset) > 0)
  }

  /**
   * Notes on records that the copy lacks although it is running: a later start offset, or an open transaction. Both usually
   * resolve themselves.
   */
  notes(nowMs: number): MirrorFinding[] {
    if (!this.isVerified) return []
    const name = nameOf(this)
    const found =
      this.#sourceStartOffset < 0 ? [] : findLateStart(name, this.#sourceStartOffset, this.#targetStartOffset)
    if (this.#openOffset === this.copiedEndOffset && this.lag.lagMs(nowMs) >= HELD_BACK_MS)
      found.push(
        finding(
          'held-back',
          name,
          `The copy of ${name} waits for a transaction that is open at offset ${this.#openOffset}`,
        ),
      )
    return found.map((each) => ({ ...each, severity: 'note' }))
  }

  restart(notBeforeMs: number): void {
    this.phase = 'describe'
    this.attempt++
    this.notBeforeMs = notBeforeMs
    this.isVerified = false
    this.dropQueue()
    this.expired = null
    this.mayLackTombstones = false
    this.awaitsConsistency = false
  }

  dropQueue(): void {
    this.#queue = []
    this.queuedBytes = 0
  }

  /**
   * Applies the description of the target's log end.
   *
   * @returns Why the copy cannot continue, or null. `validated` and `fetched` return the same.
   */
  described(end: LogEnd): MirrorFinding | null {
    const linkOffset = this.stored.offset
    const hasOwnTail = end.recordCount > 0 && end.lastOffset >= linkOffset
    if (hasOwnTail && !end.isMirrored)
      return finding(
        'target-has-data',
        nameOf(this),
        `Cannot copy ${nameOf(this)}: a producer wrote offset ${end.lastOffset} of the target`,
      )
    this.#tail = hasOwnTail ? end : null
    this.hasOpenTransaction = end.hasOpenTransaction
    this.history = historyOf(end, this.stored)
    this.copiedEndOffset = this.#writeOffset = end.endOffset
    this.#targetStartOffset = end.startOffset
    this.fetchOffset = Math.min(end.endOffset, Math.max(end.tailOffset, end.startOffset, linkOffset))
    this.phase = 'validate'
    return null
  }

  /** @param epochEnd - Where `history.leaderEpoch` ends at the source; -1 if the source does not report it. */
  validated(leaderEpoch: number, epochEnd: number, sourceStartOffset: number): MirrorFinding | null {
    const { history } = this
    if (leaderEpoch >= 0 && history.leaderEpoch > leaderEpoch)
      return this.#diverged(`its leader epoch went back from ${history.leaderEpoch} to ${leaderEpoch}`)
    if (epochEnd >= 0 && epochEnd < history.endOffset)
      return this.#diverged(`it was truncated to offset ${epochEnd}`)
    const startOffset = Math.max(this.#writeOffset, this.stored.expiredEndOffset)
    if (sourceStartOffset > startOffset) this.expired = { startOffset, endOffset: sourceStartOffset }
    if (this.#tail !== null && Math.max(sourceStartOffset, this.fetchOffset) > this.#tail.tailOffset)
      this.#tail = null
    this.fetchOffset = Math.max(this.fetchOffset, sourceStartOffset)
    this.leaderEpoch = leaderEpoch
    this.phase = 'copy'
    return null
  }

  /** @param result - The fetch result from `fetchOffset` on. The cursor takes ownership of its batches. */
  fetched(result: FetchResult): MirrorFinding | null {
    const { highWatermark, readableEndOffset, logStartOffset: sourceStartOffset } = result
    const { batches, endOffset, endEpoch } = this.#beforeFirstTransaction(result)
    const startOffset = this.#writeOffset
    const fresh = batches.filter((batch) => baseOffsetAt(batch, 0) >= startOffset)
    for (const batch of batches.slice(0, batches.length - fresh.length)) {
      if (!this.#wasCopied(batch))
        return this.#diverged(`it has another record at offset ${baseOffsetAt(batch, 0)}`)
    }
    // If the fetch returned nothing although the source has more records, wait for a batch before advancing the copy. The
    // source's log may start in the middle of a batch, which could not be appended to a copy that was already advanced to that
    // start offset.
    const awaitsBatch = endOffset === this.fetchOffset && endOffset < highWatermark
    this.fetchOffset = endOffset
    if (endOffset < startOffset) return null
    if (this.#tail !== null && !this.link.isCompacted)
      return this.#diverged(`it lacks the record at offset ${this.#tail.tailOffset}`)
    this.#tail = null
    this.isVerified = true
    this.#sourceStartOffset = sourceStartOffset
    this.#openOffset = readableEndOffset < highWatermark ? readableEndOffset : -1
    if (endOffset === startOffset || awaitsBatch) return null
    for (const batch of fresh) this.lag.saw(readBatchHeader(batch).maxTimestamp)
    const dataEnd = fresh.length === 0 ? startOffset : lastOffsetAt(fresh.at(-1)!, 0) + 1
    if (dataEnd < endOffset && endEpoch >= 0)
      fresh.push(fillerBatch(Math.max(dataEnd, endOffset - FILLER_OFFSETS_MAX), endOffset, endEpoch))
    let bytes = 0
    for (const batch of fresh) {
      stampBatch(batch, this.link.isConsistent)
      bytes += batch.length
    }
    this.#queue.push({ startOffset, endOffset, batches: fresh, bytes })
    this.queuedBytes += bytes
    this.#writeOffset = endOffset
    return null
  }

  /**
   * Call before `fetched` if compaction has removed some of the fetched offsets. A removed record may have been the tombstone of
   * a copied value.
   */
  skippedCompacted(endOffset: number, nowMs: number): void {
    const { tombstoneMs } = this.link
    const isAfterCopy = this.#writeOffset > this.#targetStartOffset && endOffset > this.#writeOffset
    const behindMs = nowMs - Math.max(this.lag.caughtUpMs ?? 0, sinceMsOf(this.link, this.partition))
    this.mayLackTombstones ||= isAfterCopy && behindMs >= tombstoneMs && !this.stored.mayLackTombstones
  }

  /** The queued chunks that fit into one entry of a request. They stay queued until `written`. */
  nextWrite(): Chunk & { readonly logStartOffset: number } {
    let batches: readonly Uint8Array[] = []
    const startOffset = this.#queue[0]?.startOffset ?? this.#writeOffset
    let [endOffset, bytes] = [startOffset, 0]
    for (const chunk of this.#queue) {
      if (batches.length > 0 && batches.length + chunk.batches.length > BATCHES_MAX) break
      batches = batches.concat(chunk.batches)
      endOffset = chunk.endOffset
      bytes += chunk.bytes
    }
    return { startOffset, endOffset, batches, bytes, logStartOffset: this.#logStartFor(endOffset) }
  }

  written({ endOffset, bytes, logStartOffset }: ReturnType<Cursor['nextWrite']>): void {
    this.#queue = this.#queue.filter((chunk) => chunk.endOffset > endOffset)
    this.queuedBytes -= bytes
    this.copiedEndOffset = endOffset
    this.#targetStartOffset = Math.max(this.#targetStartOffset, logStartOffset)
    this.problem = null
  }

  /** In the mode `on-demand`, leaves the first transaction and what follows it to a later fetch. */
  #beforeFirstTransaction(result: FetchResult): FetchResult {
    if (modeOf(this.link) !== 'on-demand') return result
    const { batches } = result
    const index = batches.findIndex(
      (batch) => isTransactional(attributesAt(batch, 0)) && baseOffsetAt(batch, 0) >= this.#writeOffset,
    )
    if (index < 0) return result
    this.awaitsConsistency = true
    const endOffset = Math.max(this.fetchOffset, baseOffsetAt(batches[index]!, 0))
    return { ...result, batches: batches.slice(0, index), endOffset, endEpoch: -1 }
  }

  /**
   * The log start offset to set on the target.
   *
   * @returns 0 if the target's log start offset stays unchanged.
   */
  #logStartFor(endOffset: number): number {
    const visibleEnd = this.link.isConsistent ? this.stored.cutStableOffset : Infinity
    const offset = Math.min(this.#sourceStartOffset, endOffset, visibleEnd)
    return offset > this.#targetStartOffset ? offset : 0
  }

  /**
   * Whether a batch of the source matches what was copied.
   *
   * @param batch - Must begin below the end of the copy.
   */
  #wasCopied(batch: Uint8Array): boolean {
    const tail = this.#tail
    if (lastOffsetAt(batch, 0) >= this.#writeOffset) return false
    if (isControl(attributesAt(batch, 0))) return true
    const baseOffset = baseOffsetAt(batch, 0)
    const { isCompacted } = this.link
    // Without a last copied batch to compare with, accept the batch if the topic is compacted or the batch starts before the
    // fetch offset. In the latter case it contains a log start offset, and so is partly deleted.
    if (tail === null) return isCompacted || baseOffset < this.fetchOffset
    // Compaction at the target may have removed this batch.
    if (isCompacted && baseOffset > tail.lastOffset) return true
    const { lastOffset, checksum, windowlessChecksum, isOriginal } = summarizeBatch(batch)
    this.#tail = null
    // If compaction may have rewritten either batch, compare only its offsets and leader epoch, which compaction preserves.
    const isComparable = !isCompacted || (isOriginal && tail.isOriginal)
    const isSameZstd = windowlessChecksum !== 0 && windowlessChecksum === tail.windowlessChecksum
    const isSame = isComparable
      ? checksum === tail.checksum || isSameZstd
      : leaderEpochAt(batch, 0) === tail.sourceEpoch
    return baseOffset === tail.tailOffset && lastOffset === tail.lastOffset && isSame
  }

  #diverged(cause: string): MirrorFinding {
    const message = `Cannot copy ${nameOf(this)} from offset ${this.#writeOffset}: the source’s log differs from the copy; ${cause}`
    return finding('diverged', nameOf(this), message)
  }
}
