/**
 * The delivery state of one share partition as its group's coordinator stores it: a snapshot in slot 0, and up to
 * `UPDATES_MAX` updates after it in slots 1, 2 and so on.
 *
 * The slot is part of the record key, which makes compaction safe. Updates since the last snapshot have distinct keys, so all
 * survive. Older ones may survive too, but they precede that snapshot in the log, and it replaces their effect.
 *
 * Packed retries can exceed a batch, so a snapshot refers to parts, which are written before it. New parts never have the keys of
 * the parts in use. So a crash between the parts and their snapshot leaves the previous state whole, also after compaction.
 */
import { REACHED_LIMITS } from '../../../../protocol/messages/share-state.ts'
import { joinBytes } from '../../../../bytes/join-bytes.ts'
import { isSameBytes } from '../../../../bytes/is-same-bytes.ts'
import { crc32c } from '../../../../bytes/crc32c.ts'
import { PackedRetries } from '../../../../queue-model/packed-retries.ts'
import { minOf } from '../../../../base/arrays.ts'
import { OffsetRuns, type OffsetSpan } from '../../../../queue-model/offset-runs.ts'
import { ZERO_UUID } from '../../../../bytes/uuid.ts'
import {
  moveBounds,
  moveMarks,
  moveSpans,
  retriesOf,
  type QueueDelivery,
} from '../../../../protocol/messages/queue-delivery.ts'
import type { CoordinatorRecordOf, CoordinatorValueOf } from '../records/coordinator-record.ts'
import {
  NO_MARKS,
  gapsOf,
  isReplaced,
  plainRange,
  RecordRanges,
  RecordState,
  withStorableReasons,
} from '../../../../queue-model/record-ranges.ts'
import {
  NO_CANCELLATIONS,
  REPLACEMENTS_MAX,
  NO_COUNTS,
  NOTHING_BLOCKED,
  type DelaySpan,
  type JobCounts,
} from '../../../../queue-model/stored-types.ts'

export type StateRecord = CoordinatorRecordOf<'ShareState' | 'ShareRetries'>
export type StateValue = CoordinatorValueOf<'ShareState'>
export type StateHead = Omit<StateValue, 'ranges' | 'spans' | 'marks' | 'retries'>
export type SharePartitionKey = Omit<CoordinatorRecordOf<'ShareState'>['key'], 'slot'>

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
/** A state gets one more update between snapshots for this many packed retries, which amortizes their parts to 2 KiB per write. */
const RETRIES_PER_UPDATE = 256
/** The bound on the keys of those further updates, whose tombstones must fit in one batch. */
const FURTHER_KEYS_BYTES_MAX = 524_288
const PART_BYTES = 524_288
/** The parts of a snapshot are numbered from 0 or from this number. */
const PARTS_MAX = 64
const NO_PARTS: StateValue['retries'] = {
  firstPart: 0,
  partCount: 0,
  checksum: 0,
  startOffset: 0,
  endOffset: 0,
}

/** Whether the record deletes its whole state. Other tombstones remove parts and updates that a snapshot has replaced. */
export function deletesState({ kind, key, value }: StateRecord): boolean {
  return value === null && kind === 'ShareState' && key.slot <= UPDATES_MAX
}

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
    cancellations: NO_CANCELLATIONS,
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
  /** The number of ranges in the updates since the snapshot. */
  #updatedCount = 0
  /** The parts that have a record in the log, by number, and those of them that the snapshot uses. */
  #parts = new Map<number, Uint8Array>()
  #usedParts = NO_PARTS
  #damagedSpan: OffsetSpan | null = null
  /** The limit that a leader last reported. It is not stored. */
  #reached: { readonly ownerId: string; readonly limit: number } | null = null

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
    return Math.min(this.#head.nextOffset, this.#ranges.startOffset, minOf(this.#spans.keys()))
  }

  /** The log start offset that the leader last reported, or 0. */
  get logStartOffset(): number {
    return this.#logStart?.offset ?? 0
  }

  get spans(): DelaySpan[] {
    return [...this.#spans.values()]
  }

  /**
   * Counts the delayed records, except those in `findUncountedSpans`. A delay stays stored after it is due until a leader ends it, so
   * only the time tells.
   *
   * @param nowMs - Wall clock.
   */
  countDelayed(nowMs: number): number {
    const { logStartOffset } = this
    let count = this.#ranges.retries.countLater(logStartOffset, nowMs)
    for (const range of this.#ranges.within({ startOffset: logStartOffset, endOffset: Infinity }))
      if (range.state === RecordState.DELAYED && range.dueMs > nowMs)
        count += range.endOffset - range.startOffset
    for (const span of this.#spans.values()) if (this.#isAllDelayed(span, nowMs)) count += span.recordCount
    return count
  }

  /** The delay spans that are partly due or deleted. Only the log tells how many of their records are delayed. */
  findUncountedSpans(nowMs: number): DelaySpan[] {
    return this.spans.filter((span) => !this.#isAllDelayed(span, nowMs))
  }

  /** The number of unfinished records below `nextOffset`, minus the records from `nextOffset` on that are already cancelled or deleted. */
  get unfinishedCount(): number {
    const unread = { startOffset: this.#head.nextOffset, endOffset: Infinity }
    const goneCount = this.#ranges.marks.countWithin(unread) + this.#countDeleted()
    return this.#ranges.recordCount + this.#ranges.retries.count + this.#countInSpans() - goneCount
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

  /** The limit that keeps the present owner from delivering newer records, out of `REACHED_LIMITS`. */
  get reachedLimit(): number {
    return this.#reached?.ownerId === this.#head.ownerId ? this.#reached.limit : REACHED_LIMITS.none
  }

  /** The offsets that are delivered again because the parts of the last snapshot are damaged, or null if the parts are whole. */
  get damagedSpan(): OffsetSpan | null {
    return this.#damagedSpan
  }

  noteLimit(limit: number): void {
    this.#reached = { ownerId: this.#head.ownerId, limit }
  }

  hasPart(part: number, bytes: Uint8Array): boolean {
    return isSameBytes(this.#parts.get(part) ?? NO_MARKS, bytes)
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
    const { cancellations } = this.#head
    const [ranges, spans] = [moveBounds(this.#ranges.withMarks(), clamp), moveSpans(this.spans, clamp)]
    copy.replay(SNAPSHOT_SLOT, {
      ...this.#head,
      nextOffset: clamp(this.#head.nextOffset),
      cancellations: { ...cancellations, unreported: moveMarks(cancellations.unreported, clamp) },
      ranges,
      spans,
      marks: NO_MARKS,
      retries: NO_PARTS,
    })
    const retries = this.#ranges.retries.clone()
    retries.set({ startOffset: endOffset, endOffset: Infinity })
    const kept = copy.#ranges.withMarks()
    copy.#ranges = new RecordRanges(undefined, retries)
    for (const range of kept) copy.#ranges.set(range)
    copy.#parts = this.#parts
    copy.#usedParts = this.#usedParts
    copy.#highestSlot = this.#highestSlot
    // An update would apply to the state before the truncation, so the next record must be a snapshot.
    copy.#lastSlot = Infinity
    return copy
  }

  /**
   * Exports the state for another cluster. A locked record becomes available, and its interrupted delivery does not count. A
   * locked job that is cancelled, or that a newer job of its name has replaced, becomes finished.
   */
  toDelivery(): Required<QueueDelivery> {
    const { nextOffset, deadLetteredCount } = this.#head
    const { ranges: stored, marks } = this.#ranges.toStored()
    const ranges = stored
      .filter((range) => !isReplaced(range) && !range.isStopped)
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
    return { nextOffset, deadLetteredCount, ranges, spans, marks, retries: this.#ranges.retries.pack() }
  }

  /**
   * Returns the records that replace this delivery state with one from another cluster. It also fences the partition leader that
   * has the state open.
   */
  replace(delivery: QueueDelivery, resetEpoch: number): StateRecord[] {
    const ranges = rangesOf(delivery)
    return this.#snapshot(ranges.retries, {
      ...this.#resetValue(delivery.nextOffset, resetEpoch),
      ...delivery,
      // Keep the counts as they are. A mirror replaces the state repeatedly, and records missing from the new state were finished
      // at the source.
      counts: this.#head.counts,
      ...ranges.toStored(),
    })
  }

  /** Replays a record for which `deletesState` is false. */
  apply({ kind, key, value }: StateRecord): void {
    if (kind === 'ShareRetries') {
      if (value === null) this.#parts.delete(key.part)
      else this.#parts.set(key.part, new Uint8Array(value.bytes))
    } else if (value === null) this.#highestSlot = Math.min(this.#highestSlot, UPDATES_MAX)
    else this.replay(key.slot, value)
  }

  replay(slot: number, { ranges, spans, marks, retries, ...head }: StateValue): void {
    this.#spans = applySpans(slot === SNAPSHOT_SLOT ? new Map<number, DelaySpan>() : this.#spans, spans)
    if (slot === SNAPSHOT_SLOT) this.#load(OffsetRuns.unpack(marks), retries)
    this.#updatedCount = slot === SNAPSHOT_SLOT ? 0 : this.#updatedCount + ranges.length
    for (const range of ranges) this.#ranges.set(range)
    // Copy the bytes, because they are a view of a request or of the log.
    const { unreported } = head.cancellations
    head.cancellations = {
      ...(slot === SNAPSHOT_SLOT ? head.cancellations : this.#withReplacements(head.cancellations)),
      unreported: unreported.length > 0 ? new Uint8Array(unreported) : NO_MARKS,
    }
    this.#head = head
    this.#lastSlot = slot
    this.#highestSlot = Math.max(this.#highestSlot, slot)
  }

  /** Builds the records that store the changed ranges and the state's new header fields (`head`). */
  update(value: Omit<StateValue, 'marks' | 'retries'>): StateRecord[] {
    const isSmall =
      this.#ranges.all.length +
        this.#ranges.marks.runCount +
        this.#spans.size +
        this.#ranges.retries.count +
        this.#head.cancellations.replacements.length <=
      SMALL_RANGE_COUNT
    if (!isSmall && this.#lastSlot < this.#updatesMax() && value.ranges.length <= UPDATE_RANGES_MAX)
      return [this.#record(this.#lastSlot + 1, { ...value, marks: NO_MARKS, retries: NO_PARTS })]
    const updated = this.#ranges.clone()
    for (const range of value.ranges) updated.set(range)
    const { ranges, marks } = updated.toStored()
    const spans = [...applySpans(new Map(this.#spans), value.spans).values()]
    const cancellations = this.#withReplacements(value.cancellations)
    const whole = { ...value, ranges: withStorableReasons(ranges), spans, marks, cancellations }
    return this.#snapshot(updated.retries, whole)
  }

  /** Applies an update's changes to the stored replacements. */
  #withReplacements(update: StateHead['cancellations']): StateHead['cancellations'] {
    const { replacements } = this.#head.cancellations
    if (update.replacements.length === 0) return { ...update, replacements }
    const merged = new Map([...replacements, ...update.replacements].map((one) => [one.offset, one]))
    const kept = [...merged.values()].filter(({ firstOffset }) => firstOffset >= 0)
    return { ...update, replacements: kept.slice(-REPLACEMENTS_MAX) }
  }

  /**
   * Builds the records that restart delivery at an offset. It also clears the owner, which fences the partition leader that has
   * the state open.
   */
  reset(nextOffset: number, resetEpoch = NO_EPOCH): StateRecord[] {
    return this.#snapshot(new PackedRetries(), this.#resetValue(nextOffset, resetEpoch))
  }

  /**
   * The tombstones for the state's snapshot and all its updates. Write them in one batch: a snapshot without its updates would
   * bring finished records back.
   */
  tombstones(): StateRecord[] {
    const slots = Array.from({ length: this.#highestSlot + 1 }, (_, slot) => this.#record(slot, null))
    return slots.concat(Array.from(this.#parts.keys(), (part) => this.#partRecord(part, null)))
  }

  #resetValue(nextOffset: number, resetEpoch: number): Omit<StateValue, 'retries'> {
    const head = {
      ...this.#head,
      ownerId: ZERO_UUID,
      nextOffset,
      deadLetterError: null,
      resetEpoch,
      cancellations: NO_CANCELLATIONS,
    }
    return { ...head, counts: this.counts, keyOrder: NOTHING_BLOCKED, ranges: [], spans: [], marks: NO_MARKS }
  }

  /** The updates beyond `UPDATES_MAX` end once they have half as many ranges as there are packed retries, which bounds a load. */
  #updatesMax(): number {
    const { count } = this.#ranges.retries
    if (2 * this.#updatedCount >= count) return UPDATES_MAX
    const keyBytesMax = 3 * this.key.groupId.length + 64
    return (
      UPDATES_MAX + Math.floor(Math.min(count / RETRIES_PER_UPDATE, FURTHER_KEYS_BYTES_MAX / keyBytesMax))
    )
  }

  /** Returns the new parts, if the packed retries have changed, then the snapshot, then tombstones for what it replaces. */
  #snapshot(table: Omit<PackedRetries, 'set'>, value: Omit<StateValue, 'retries'>): StateRecord[] {
    const [packed, used] = [table.pack(), this.#usedParts]
    const parts = Array.from({ length: Math.ceil(packed.length / PART_BYTES) }, (_, index) =>
      packed.subarray(index * PART_BYTES, (index + 1) * PART_BYTES),
    )
    const isStored = parts.every((bytes, index) => this.hasPart(used.firstPart + index, bytes))
    const firstPart = isStored ? used.firstPart : PARTS_MAX - used.firstPart
    const { startOffset, endOffset } = table
    const retries =
      parts.length === 0
        ? NO_PARTS
        : { firstPart, partCount: parts.length, checksum: crc32c(packed) | 0, startOffset, endOffset }
    const records = isStored ? [] : parts.map((bytes, index) => this.#partRecord(firstPart + index, bytes))
    records.push(this.#record(SNAPSHOT_SLOT, { ...value, retries }))
    for (const part of this.#parts.keys())
      if (part < firstPart || part >= firstPart + parts.length) records.push(this.#partRecord(part, null))
    for (let slot = UPDATES_MAX + 1; slot <= this.#highestSlot; slot++) records.push(this.#record(slot, null))
    return records
  }

  #load(marks: OffsetRuns, used: StateValue['retries']): void {
    const packed = joinBytes(
      Array.from(
        { length: used.partCount },
        (_, index) => this.#parts.get(used.firstPart + index) ?? NO_MARKS,
      ),
    )
    const retries = (crc32c(packed) | 0) === used.checksum ? PackedRetries.unpack(packed) : null
    this.#usedParts = used
    this.#damagedSpan = retries === null ? used : null
    this.#ranges = new RecordRanges(marks, retries ?? undefined)
    // Compaction removes the parts of a snapshot that a later one replaces. If none follows, the log is damaged. Deliver all
    // offsets of the retries again then, because treating them as finished would lose jobs.
    if (retries === null)
      for (const gap of gapsOf(used, marks.within(used)))
        this.#ranges.set(plainRange(gap, RecordState.AVAILABLE))
  }

  #partRecord(part: number, bytes: Uint8Array | null): StateRecord {
    return { kind: 'ShareRetries', key: { ...this.key, part }, value: bytes && { bytes } }
  }

  #isAllDelayed({ startOffset, dueMs }: DelaySpan, nowMs: number): boolean {
    return dueMs > nowMs && startOffset >= this.logStartOffset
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
  const ranges = new RecordRanges(undefined, retriesOf(delivery))
  for (const range of delivery.ranges) ranges.set({ ...range, isStopped: false, memberId: '', reason: '' })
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
