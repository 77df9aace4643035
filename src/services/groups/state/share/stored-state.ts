/**
 * The delivery state of one share partition as its group's coordinator stores it: a snapshot in slot 0, and up to
 * `UPDATES_MAX` updates after it in slots 1, 2 and so on.
 *
 * The slot is part of the record key, which makes compaction safe. Updates since the last snapshot have distinct keys, so all
 * survive. Older ones may survive too, but they precede that snapshot in the log, and it replaces their effect.
 */
import { minOf } from '../../../../base/arrays.ts'
import { OffsetRuns } from '../../../../bytes/offset-runs.ts'
import { ZERO_UUID } from '../../../../bytes/uuid.ts'
import {
  moveBounds,
  moveSpans,
  NO_MARKS,
  type QueueDelivery,
} from '../../../../protocol/messages/queue-delivery.ts'
import type { CoordinatorRecordOf, CoordinatorValueOf } from '../records/coordinator-record.ts'
import { isReplaced, RecordRanges, RecordState, withStorableReasons } from './record-ranges.ts'
import { NO_COUNTS, NOTHING_BLOCKED, type DelaySpan, type JobCounts } from './stored-types.ts'

type StateRecord = CoordinatorRecordOf<'ShareState'>
export type StateValue = CoordinatorValueOf<'ShareState'>
export type StateHead = Omit<StateValue, 'ranges' | 'spans' | 'marks'>
export type SharePartitionKey = Omit<StateRecord['key'], 'slot'>

export const NO_OFFSET = -1
export const NO_EPOCH = -1
const SNAPSHOT_SLOT = 0
/** The most updates between two snapshots. This amortizes the largest snapshot to a few KiB per write. */
const UPDATES_MAX = 127
/** A state with this few ranges is no larger than an update, so it is always written whole. */
const SMALL_RANGE_COUNT = 4
/**
 * The most ranges in an update record. A larger change is written as a snapshot instead, which stores cancelled offsets in packed
 * form and so fits in a batch.
 */
const UPDATE_RANGES_MAX = 10_000

export class StoredState {
  readonly key: SharePartitionKey
  #head: StateHead = {
    ownerId: ZERO_UUID,
    leaderEpoch: 0,
    sequence: 0,
    nextOffset: NO_OFFSET,
    deadLetteredCount: 0,
    deadLetterError: null,
    resetEpoch: NO_EPOCH,
    counts: NO_COUNTS,
    keyOrder: NOTHING_BLOCKED,
  }
  /**
   * The log start offset that the leader last reported, and the wall-clock time when it was first seen. It is not stored, and
   * affects only the counts.
   */
  #logStart: { readonly offset: number; readonly sinceMs: number } | null = null
  #ranges = new RecordRanges()
  /** The delay spans (offset ranges that hold delayed records), by start offset. */
  #spans = new Map<number, DelaySpan>()
  #lastSlot = SNAPSHOT_SLOT
  /** The highest slot that may have a record in the log. The slot is part of the record key: 0 for the snapshot, and n for the nth update. */
  #highestSlot = SNAPSHOT_SLOT

  /** @param nextOffset - The position to use until a record is replayed. */
  constructor({ groupId, topicId, partition }: SharePartitionKey, nextOffset = NO_OFFSET) {
    this.#head = { ...this.#head, nextOffset }
    this.key = { groupId, topicId, partition }
  }

  get head(): StateHead {
    return this.#head
  }

  get ranges(): Omit<RecordRanges, 'set'> {
    return this.#ranges
  }

  get startOffset(): number {
    return Math.min(
      this.#head.nextOffset,
      this.#ranges.all[0]?.startOffset ?? Infinity,
      minOf(this.#spans.keys()),
    )
  }

  get spans(): DelaySpan[] {
    return [...this.#spans.values()]
  }

  get delayedCount(): number {
    const deleted = { startOffset: 0, endOffset: this.#logStart?.offset ?? 0 }
    const deletedCount = this.#ranges.countWithin(RecordState.DELAYED, deleted) + this.#countDeletedInSpans()
    return this.#ranges.count(RecordState.DELAYED) + this.#countInSpans() - deletedCount
  }

  /** The number of unfinished records below `nextOffset`, minus the records from `nextOffset` on that are already cancelled or deleted. */
  get unfinishedCount(): number {
    const unread = { startOffset: this.#head.nextOffset, endOffset: Infinity }
    const goneCount = this.#ranges.marks.countWithin(unread) + this.#countDeleted()
    return this.#ranges.recordCount + this.#countInSpans() - goneCount
  }

  /** The job counts, including expired records that no leader has counted yet. */
  get counts(): JobCounts {
    const [{ counts }, count] = [this.#head, this.#countDeleted()]
    if (count === 0) return counts
    return {
      ...counts,
      expiredCount: counts.expiredCount + count,
      lastLossMs: Math.max(counts.lastLossMs, this.#logStart!.sinceMs),
    }
  }

  noteLogStart(offset: number, nowMs: number): void {
    if (offset !== this.#logStart?.offset) this.#logStart = { offset, sinceMs: nowMs }
  }

  /** The leader epoch of the log that the offsets refer to; `NO_EPOCH` if it is unknown. */
  get logEpoch(): number {
    const { ownerId, leaderEpoch, resetEpoch } = this.#head
    return ownerId === ZERO_UUID ? resetEpoch : leaderEpoch
  }

  /** Whether the log may have lost records since the state was stored. */
  predatesLoss(lossEpoch: number): boolean {
    return this.logEpoch !== NO_EPOCH && this.logEpoch < lossEpoch
  }

  /** The state without the offsets from `endOffset` on. This object does not change. */
  truncated(endOffset: number): StoredState {
    if (endOffset >= Math.max(this.#head.nextOffset, this.#ranges.marks.endOffset)) return this
    const clamp = (offset: number): number => Math.min(offset, endOffset)
    const copy = new StoredState(this.key)
    const [ranges, spans] = [moveBounds(this.#ranges.withMarks(), clamp), moveSpans(this.spans, clamp)]
    copy.replay(SNAPSHOT_SLOT, {
      ...this.#head,
      nextOffset: clamp(this.#head.nextOffset),
      ranges,
      spans,
      marks: NO_MARKS,
    })
    // An update would apply to the state before the truncation, so the next record must be a snapshot.
    copy.#lastSlot = UPDATES_MAX
    return copy
  }

  /**
   * Exports the state for another cluster. A locked record becomes available, and its interrupted delivery does not count. A
   * locked job that a newer job of the same name has replaced becomes finished.
   *
   * @param mayPack - Whether the receiver can read cancelled offsets in packed form.
   */
  toDelivery(mayPack: boolean): Required<QueueDelivery> {
    const { nextOffset, deadLetteredCount } = this.#head
    const { ranges: stored, marks } = this.#ranges.toStored(mayPack)
    const ranges = stored
      .filter((range) => !isReplaced(range))
      .map(({ startOffset, endOffset, state, deliveryCount, dueMs, isSuspect, isMoved }) => {
        const range = { startOffset, endOffset, state, deliveryCount, dueMs, isSuspect, isMoved }
        return state === RecordState.ACQUIRED
          ? { ...range, state: RecordState.AVAILABLE, deliveryCount: deliveryCount - 1 }
          : range
      })
    const spans = moveSpans(
      this.spans.sort((a, b) => a.startOffset - b.startOffset),
      (offset) => Math.min(offset, nextOffset),
    )
    return { nextOffset, deadLetteredCount, ranges, spans, marks }
  }

  /**
   * Returns the record that replaces this delivery state with one from another cluster. It also fences the partition leader that
   * has the state open.
   *
   * @param mayPack - Whether `millrace.version` 6 is finalized, so that cancelled offsets may be run-length encoded.
   */
  replace(delivery: QueueDelivery, resetEpoch: number, mayPack = false): StateRecord {
    return this.#record(SNAPSHOT_SLOT, {
      ...this.reset(delivery.nextOffset, resetEpoch).value!,
      ...delivery,
      // Keep the counts as they are. A mirror replaces the state repeatedly, and records missing from the new state were finished
      // at the source.
      counts: this.#head.counts,
      ...rangesOf(delivery).toStored(mayPack),
    })
  }

  replay(slot: number, { ranges, spans, marks, ...head }: StateValue): void {
    this.#spans = applySpans(slot === SNAPSHOT_SLOT ? new Map<number, DelaySpan>() : this.#spans, spans)
    if (slot === SNAPSHOT_SLOT) this.#ranges = new RecordRanges(OffsetRuns.unpack(marks))
    for (const range of ranges) this.#ranges.set(range)
    this.#head = head
    this.#lastSlot = slot
    this.#highestSlot = Math.max(this.#highestSlot, slot)
  }

  /**
   * Builds the record that stores the changed ranges and the state's new header fields (`head`).
   * @param mayPack - Whether `millrace.version` 6 is finalized.
   */
  update(value: Omit<StateValue, 'marks'>, mayPack = false): StateRecord {
    const isSmall =
      this.#ranges.all.length + this.#ranges.marks.runCount + this.#spans.size <= SMALL_RANGE_COUNT
    if (!isSmall && this.#lastSlot < UPDATES_MAX && value.ranges.length <= UPDATE_RANGES_MAX)
      return this.#record(this.#lastSlot + 1, { ...value, marks: NO_MARKS })
    const updated = this.#ranges.clone()
    for (const range of value.ranges) updated.set(range)
    const { ranges, marks } = updated.toStored(mayPack)
    const spans = [...applySpans(new Map(this.#spans), value.spans).values()]
    return this.#record(SNAPSHOT_SLOT, { ...value, ranges: withStorableReasons(ranges), spans, marks })
  }

  /**
   * Builds the record that restarts delivery at an offset. It also clears the owner, which fences the partition leader that has
   * the state open.
   */
  reset(nextOffset: number, resetEpoch = NO_EPOCH): StateRecord {
    const head = { ...this.#head, ownerId: ZERO_UUID, nextOffset, deadLetterError: null, resetEpoch }
    return this.#record(SNAPSHOT_SLOT, {
      ...head,
      counts: this.counts,
      keyOrder: NOTHING_BLOCKED,
      ranges: [],
      spans: [],
      marks: NO_MARKS,
    })
  }

  /**
   * The tombstones for the state's snapshot and all its updates. Write them in one batch: a snapshot without its updates would
   * bring finished records back.
   */
  tombstones(): StateRecord[] {
    return Array.from({ length: this.#highestSlot + 1 }, (_, slot) => this.#record(slot, null))
  }

  #countDeleted(): number {
    const { nextOffset } = this.#head
    if (this.#logStart === null || nextOffset === NO_OFFSET) return 0
    return this.#ranges.countExpired(this.#logStart.offset, nextOffset) + this.#countDeletedInSpans()
  }

  /** Counts the waiting records in delay spans that the log has deleted. For a partly deleted span, the count is a lower bound. */
  #countDeletedInSpans(): number {
    return this.spans.reduce((sum, { endOffset, recordCount }) => {
      const keptCount = Math.max(
        0,
        Math.min(endOffset, this.#head.nextOffset) - (this.#logStart?.offset ?? 0),
      )
      return sum + Math.max(0, recordCount - keptCount)
    }, 0)
  }

  #countInSpans(): number {
    return this.spans.reduce((sum, { recordCount }) => sum + recordCount, 0)
  }

  #record(slot: number, value: StateValue | null): StateRecord {
    return { kind: 'ShareState', key: { ...this.key, slot }, value }
  }
}

function rangesOf(delivery: QueueDelivery): RecordRanges {
  const ranges = new RecordRanges()
  for (const range of delivery.ranges) ranges.set({ ...range, memberId: '', reason: '' })
  return ranges
}

function applySpans(
  spans: Map<number, DelaySpan>,
  changes: readonly DelaySpan[] = [],
): Map<number, DelaySpan> {
  for (const span of changes) {
    if (span.recordCount === 0) spans.delete(span.startOffset)
    else spans.set(span.startOffset, span)
  }
  return spans
}
