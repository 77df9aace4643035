/**
 * Selects the segments that exceed time-based or size-based retention. It never passes the high watermark
 * (docs/development/faults.md R12), nor, in a tiered log, the end offset of the data committed to object storage (O1).
 *
 * A segment's age is that of its largest timestamp. The file's modification time is used instead if that timestamp is
 * missing or in the future, which would keep the segment forever (ST-15), or if the segment is corrupt or unreadable
 * (ST-2, ST-10). An active segment that has expired entirely is replaced by an empty one.
 */
import { isCorruptOrUnreadable } from '../log-error.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogCore } from '../log-core.ts'
import { NO_TIMESTAMP } from '../../records/batch-header.ts'
import { CLOCK_TOLERANCE_MS, type RetentionBounds, type RetentionRule } from './cleanup-guard.ts'

/**
 * When another node's retention rule is applied, a timestamp up to this far in the future is still used. A later one is replaced
 * by the file's modification time, which comes from this node's clock. The value is the default of
 * `message.timestamp.after.max.ms`.
 */
const NEAR_FUTURE_MS = 3_600_000

/** As `countExpiredSegments`, restricted to the segments that `clusterBounds` allows. */
export async function countDeletableSegments(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
  clusterBounds: RetentionBounds | undefined,
): Promise<number> {
  // In a tiered log, deleting a local segment that is already in the bucket loses no record, so no other node has to agree.
  const isEviction = core.config.keepsUncopied === true
  const hold = clusterBounds?.hold
  let ownCount = await countExpiredSegments(core, nowMs, highWatermark)
  if (hold !== undefined && ownCount > 0) {
    hold.onExpired(core.segments.all[ownCount]?.baseOffset ?? core.offsets.end)
    ownCount = await countExpiredSegments(core, nowMs, highWatermark, core.config, 0, hold.offset)
  }
  if (clusterBounds?.rules === undefined || isEviction) return ownCount
  // A follower whose leader has deleted every record still has to roll and remove its active segment.
  if (core.offsets.start === core.offsets.end) return ownCount
  const rules = ownCount === 0 ? [] : clusterBounds.rules()
  const countAfter = async (delayMs: number): Promise<number> => {
    let count = 0
    for (const rule of rules)
      if (count < ownCount)
        count = Math.max(
          count,
          await countExpiredSegments(
            core,
            rule.nowMs + delayMs,
            highWatermark,
            rule,
            NEAR_FUTURE_MS,
            hold?.offset,
          ),
        )
    return Math.min(count, ownCount)
  }
  const count = await countAfter(0)
  if (count < ownCount && (await countAfter(CLOCK_TOLERANCE_MS)) < ownCount) clusterBounds.onHeldBack?.()
  return count
}

/**
 * @param nowMs - Wall clock ms.
 * @returns The number of oldest segments to delete. It includes the active segment only if that has expired by time.
 */
export async function countExpiredSegments(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
  config: Omit<RetentionRule, 'nowMs'> = core.config,
  futureMsMax = 0,
  heldOffset = Infinity,
): Promise<number> {
  const segments = core.segments.all
  if (!config.deletesOldSegments) return 0
  const endOffset = Math.min(highWatermark, deletableEndOffset(core))
  const isCommitted = (index: number) =>
    (segments[index + 1]?.baseOffset ?? segments[index]!.endOffset) <= endOffset
  let count = 0
  if (config.retentionMs >= 0) {
    while (count < segments.length && segments[count]!.sizeBytes > 0 && isCommitted(count)) {
      const segment = segments[count]!
      if (!(await isOlderThan(core, segment, nowMs, config.retentionMs, futureMsMax))) break
      // Check again: during the await, the active segment may have grown or rolled.
      if (!isCommitted(count)) break
      if ((segments[count + 1]?.baseOffset ?? segment.endOffset) > heldOffset) break
      count++
    }
  }
  if (config.retentionBytes >= 0) {
    let excess = -config.retentionBytes
    // Uncommitted segments do not count: if they were truncated later, the log would fall below its retention size.
    for (const { baseOffset, sizeBytes } of segments.slice(count))
      if (baseOffset < highWatermark) excess += sizeBytes
    while (count < segments.length - 1 && isCommitted(count) && excess >= segments[count]!.sizeBytes) {
      excess -= segments[count]!.sizeBytes
      count++
    }
  }
  return count
}

export function deletableEndOffset({ config, copiedEndOffset }: LogCore): number {
  return config.keepsUncopied === true ? copiedEndOffset : Infinity
}

/**
 * Whether every record of the segment is more than `ageMs` old. Records are decoded to confirm this only if the batch headers
 * already indicate it (D10).
 */
export async function isOlderThan(
  core: LogCore,
  segment: Segment,
  nowMs: number,
  ageMs: number,
  futureMsMax = 0,
): Promise<boolean> {
  const isOld = async (timestampMs: number): Promise<boolean> => {
    if (timestampMs >= 0 && timestampMs <= nowMs + futureMsMax) return nowMs - timestampMs > ageMs
    return nowMs - ((await core.ports.files.stat(segment.path))?.modifiedMs ?? nowMs) > ageMs
  }
  try {
    await segment.load()
    if (!(await isOld(segment.maxTimestampMs))) return false
    for (const { timestampMs } of await segment.audit.spansBelow(core.timestamps.trustedFromOffset))
      if (!(await isOld(timestampMs))) return false
    return true
  } catch (error) {
    // An unreadable segment must not block the deletion of later ones forever.
    if (!isCorruptOrUnreadable(error)) throw error
    return isOld(NO_TIMESTAMP)
  }
}
