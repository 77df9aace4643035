/**
 * Which segments a log may let go: by age, by size, and never beyond the high watermark (faults.md R12).
 *
 * The age of a segment is that of its largest timestamp. Producers choose timestamps, so two kinds are not believed: none
 * at all (-1), and one that lies in the future, which would keep the segment for ever. Those go by the time the file
 * was last written (ST-15), and so does a segment that has rotted or that the disk cannot read (ST-2, ST-10). The last segment
 * goes too when all of it has expired; an empty one takes its place.
 *
 * Compaction is the second way for records to go: `compaction-plan.ts`.
 */
import { isCorruptOrUnreadable } from '../log-error.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogCore } from '../log-core.ts'
import { NO_TIMESTAMP } from '../../records/batch-header.ts'

/**
 * @param nowMs - Wall clock ms.
 * @returns How many of the oldest segments may go; all of them only if the last has expired by age.
 */
export async function countExpiredSegments(
  core: LogCore,
  nowMs: number,
  highWatermark: number,
): Promise<number> {
  const { config } = core
  const segments = core.segments.all
  if (!config.deletesOldSegments) return 0
  const isCommitted = (index: number) =>
    (segments[index + 1]?.baseOffset ?? segments[index]!.endOffset) <= highWatermark
  let count = 0
  if (config.retentionMs >= 0) {
    while (count < segments.length && segments[count]!.sizeBytes > 0 && isCommitted(count)) {
      const segment = segments[count]!
      if (!(await isOlderThan(core, segment, nowMs, config.retentionMs))) break
      // Re-read: the last one may have taken more meanwhile, and another have begun behind it.
      if (!isCommitted(count)) break
      count++
    }
  }
  if (config.retentionBytes >= 0) {
    let excess = -config.retentionBytes
    // Nothing has to go for what may yet be cut: the log could be left with neither.
    for (const { baseOffset, sizeBytes } of segments.slice(count))
      if (baseOffset < highWatermark) excess += sizeBytes
    while (count < segments.length - 1 && isCommitted(count) && excess >= segments[count]!.sizeBytes) {
      excess -= segments[count]!.sizeBytes
      count++
    }
  }
  return count
}

/** Whether every record of the segment is more than `ageMs` old. Records are decoded only if the headers say so (D10). */
export async function isOlderThan(
  core: LogCore,
  segment: Segment,
  nowMs: number,
  ageMs: number,
): Promise<boolean> {
  const isOld = async (timestampMs: number): Promise<boolean> => {
    if (timestampMs >= 0 && timestampMs <= nowMs) return nowMs - timestampMs > ageMs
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
