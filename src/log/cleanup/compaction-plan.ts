/**
 * Determines the cleanable range of a log and its dirty ratio.
 *
 *   log start            cleaned end                     plan end                               log end
 *   ─────┼──── clean ─────────┼─────────── dirty ──────────────┼──────── uncleanable ─────────────┤
 *         already compacted      its keys supersede records       the active segment, uncommitted records,
 *                                in both ranges                   records within min.compaction.lag.ms
 *
 * The plan ends at a segment boundary at or below the last stable offset: a record that may still be truncated or
 * aborted must not supersede a committed one. Ages are computed as for retention (ST-15).
 */
import type { LogCore } from '../log-core.ts'
import { isOlderThan } from './retention.ts'
import type { Segment } from '../segment/segment.ts'
import { firstTimestampMs } from '../segment/segment-age.ts'
import type { TombstoneBounds } from './cleanup-guard.ts'

export interface CompactionPlan {
  /** A prefix of the log's segments, all closed and synced. At least one has dirty offsets. */
  readonly segments: readonly Segment[]
  readonly firstDirtyOffset: number
  /** The end offset of the last segment. */
  readonly endOffset: number
  /** Dirty bytes divided by cleanable bytes. */
  readonly dirtyRatio: number
  /** A dirty record is older than `max.compaction.lag.ms`. */
  readonly isOverdue: boolean
  /** `SegmentList.truncationCount` at planning time, to detect a truncation. */
  readonly cutCount: number
  /** Whether the pass must retain all tombstones, because a reader has pinned the cleaner (cleaner-pin.ts). */
  readonly keepsTombstones?: boolean
  /** @internal Tombstones at or above this offset are retained until followers have fetched them (missed-tombstones.ts). */
  readonly tombstoneEndOffset?: number
  /** @internal The cluster's limits on removing tombstones. If absent, only this broker's clock and settings apply. */
  readonly clusterBounds?: TombstoneBounds
}

/** @param nowMs - From the `RetentionClock`. @returns Null if nothing is cleanable. */
export async function planCompaction(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
  pinnedOffset = Infinity,
): Promise<CompactionPlan | null> {
  const { config } = core
  const { truncationCount } = core.segments
  const all = [...core.segments.all]
  const boundOffset = core.producers.transactions.stableOffset(
    Math.min(highWatermark, core.offsets.durableEnd, pinnedOffset),
  )
  const segments: Segment[] = []
  for (const [index, segment] of all.slice(0, -1).entries()) {
    if (segment.appendFile !== null || segment.writtenBytes < segment.sizeBytes) break
    if (all[index + 1]!.baseOffset > boundOffset) break
    const { minCompactionLagMs } = config
    const isDirty = all[index + 1]!.baseOffset > core.offsets.cleanedEnd
    if (isDirty && minCompactionLagMs > 0 && !(await isOlderThan(core, segment, nowMs, minCompactionLagMs)))
      break
    segments.push(segment)
  }
  const endOffset = all[segments.length]!.baseOffset
  const firstDirtyOffset = Math.min(Math.max(core.offsets.cleanedEnd, core.offsets.start), endOffset)
  const dirty = segments.filter((_, index) => all[index + 1]!.baseOffset > firstDirtyOffset)
  if (dirty.length === 0) return null
  const sum = (some: readonly Segment[]) => some.reduce((bytes, { sizeBytes }) => bytes + sizeBytes, 0)
  const { maxCompactionLagMs } = config
  const isOverdue =
    maxCompactionLagMs < Infinity && nowMs - (await oldestMs(core, dirty[0]!, nowMs)) > maxCompactionLagMs
  if (core.segments.truncationCount !== truncationCount) return null
  return {
    segments,
    firstDirtyOffset,
    endOffset,
    dirtyRatio: sum(dirty) / sum(segments),
    isOverdue,
    cutCount: truncationCount,
    keepsTombstones: pinnedOffset < Infinity,
  }
}

/** The timestamp of a segment's first batch, or the file's modification time if that timestamp is implausible. */
async function oldestMs(core: LogCore, segment: Segment, nowMs: number): Promise<number> {
  const timestampMs = await firstTimestampMs(segment)
  if (timestampMs >= 0 && timestampMs <= nowMs) return timestampMs
  return (await core.ports.files.stat(segment.path))?.modifiedMs ?? nowMs
}

/** Limits on a segment that is merged from several. */
export interface GroupLimits {
  readonly bytesMax: number
  readonly offsetsMax: number
  readonly indexBytesMax: number
  /**
   * Segments are merged only if their largest timestamps fall into the same period of this length, which may be
   * Infinity. A segment expires with its newest record, so one that absorbed newer segments in every pass would never
   * expire.
   */
  readonly periodMs: number
}

/**
 * Groups adjacent segments that are merged into one.
 *
 * @param segments - Their `maxTimestampMs` must be known if `periodMs` is finite.
 * @param endOffset - The end offset of the last segment.
 */
export function groupSegments(
  segments: readonly Segment[],
  endOffset: number,
  { bytesMax, offsetsMax, indexBytesMax, periodMs }: GroupLimits,
): Segment[][] {
  const groups: Segment[][] = []
  let bytes = 0
  let indexBytes = 0
  let period: number | null = null
  for (const [index, segment] of segments.entries()) {
    const group = groups.at(-1)
    const segmentEnd = segments[index + 1]?.baseOffset ?? endOffset
    const ownIndexBytes = Math.max(segment.offsetIndex.sizeBytes, segment.timeIndex.sizeBytes)
    // A segment without records has no timestamp, and fits any period.
    const ownPeriod = segment.maxTimestampMs < 0 ? null : Math.floor(segment.maxTimestampMs / periodMs)
    if (
      group !== undefined &&
      bytes + segment.sizeBytes <= bytesMax &&
      indexBytes + ownIndexBytes <= indexBytesMax &&
      segmentEnd - group[0]!.baseOffset <= offsetsMax &&
      (period === null || ownPeriod === null || ownPeriod === period)
    ) {
      group.push(segment)
      bytes += segment.sizeBytes
      indexBytes += ownIndexBytes
      period ??= ownPeriod
    } else {
      groups.push([segment])
      bytes = segment.sizeBytes
      indexBytes = ownIndexBytes
      period = ownPeriod
    }
  }
  return groups
}
