/**
 * Which part of a log compaction may look at, and how much it is worth.
 *
 *   log start            cleaned end                    end of the plan                        log end
 *   ─────┼──── clean ─────────┼─────────── dirty ──────────────┼──── may not be touched ──────────┤
 *          judged before         its keys say what goes          the active segment; what is not committed;
 *                                of both parts                   what is younger than min.compaction.lag.ms
 *
 * The end is always one of a segment, and never above the last stable offset: what
 * may still be cut or aborted must not make a committed record go. Ages are those that retention goes by (ST-15).
 */
import type { LogCore } from '../log-core.ts'
import { isOlderThan } from './retention.ts'
import type { Segment } from '../segment/segment.ts'
import { firstTimestampMs } from '../segment/segment-age.ts'

export interface CompactionPlan {
  /** From the first of the log on; all closed and synced. At least one holds offsets that are dirty. */
  readonly segments: readonly Segment[]
  readonly firstDirtyOffset: number
  /** Where the last of the segments ends. */
  readonly endOffset: number
  /** Dirty bytes as a share of all that may be looked at. */
  readonly dirtyRatio: number
  /** A record has waited for `max.compaction.lag.ms`. */
  readonly isOverdue: boolean
  /** `SegmentList.truncationCount` when it was made. */
  readonly truncationCount: number
}

/**
 * @param nowMs - Wall clock ms, as trusted for retention.
 * @returns Null if nothing may be compacted.
 */
export async function planCompaction(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
): Promise<CompactionPlan | null> {
  const { config } = core
  const { truncationCount } = core.segments
  const all = [...core.segments.all]
  const boundOffset = core.producers.transactions.stableOffset(
    Math.min(highWatermark, core.offsets.durableEnd),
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
    truncationCount,
  }
}

/** Age of the first batch of a segment, as ms since the epoch. */
async function oldestMs(core: LogCore, segment: Segment, nowMs: number): Promise<number> {
  const timestampMs = await firstTimestampMs(segment)
  if (timestampMs >= 0 && timestampMs <= nowMs) return timestampMs
  return (await core.ports.files.stat(segment.path))?.modifiedMs ?? nowMs
}

/** What one segment may hold that takes the place of several. */
export interface GroupLimits {
  readonly bytesMax: number
  readonly offsetsMax: number
  readonly indexBytesMax: number
  /**
   * Ms that the newest records of its predecessors lie apart at most; Infinity: any. It goes by age when its newest record does, and
   * one that took in new neighbours in each pass would never.
   */
  readonly periodMs: number
}

/**
 * Neighbours that become one segment.
 *
 * @param segments - Loaded, if there is a period.
 * @param endOffset - Where the last of them ends.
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
    // One of which nothing is left has no time of its own.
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
