/**
 * Estimates the age of the active segment from file times and from record timestamps, so that a restart does not reset
 * `segment.ms` or `max.compaction.lag.ms`.
 *
 * File times are lost when a directory is copied, and producers may omit or backdate record timestamps. The larger of the
 * two estimates counts, because an overestimate only rolls one segment early. Control plane.
 */
import {
  attributesAt,
  baseTimestampAt,
  BATCH_HEADER_BYTES,
  hasDeleteHorizon,
  maxTimestampAt,
  NO_TIMESTAMP,
} from '../../records/batch-header.ts'
import { offsetFileName, PARTITION_METADATA, SNAPSHOT_SUFFIX } from '../fs/file-names.ts'
import type { Segment, SegmentPorts } from './segment.ts'

/**
 * Estimates the age of the active segment. @param segments - All segments of a log. `load` must have been called on the last one.
 * @param nowMs - Wall clock.
 */
export async function activeSegmentAgeMs(
  { files, directory }: SegmentPorts,
  segments: readonly Segment[],
  nowMs: number,
  snapshots: readonly number[],
): Promise<number> {
  const active = segments.at(-1)!
  if (active.sizeBytes === 0) return 0
  const modifiedMs = async (path: string): Promise<number | undefined> => (await files.stat(path))?.modifiedMs
  // Estimate the segment's creation time from the producer snapshot that was written when it was rolled, or else from the last
  // write before the segment existed.
  const createdMs =
    (snapshots.includes(active.baseOffset)
      ? await modifiedMs(`${directory}/${offsetFileName(active.baseOffset, SNAPSHOT_SUFFIX)}`)
      : undefined) ??
    (await modifiedMs(segments.at(-2)?.path ?? `${directory}/${PARTITION_METADATA}`)) ??
    nowMs
  const firstMs = await firstTimestampMs(active)
  const spanMs = firstMs < 0 ? 0 : Math.max(0, Math.min(active.maxTimestampMs, nowMs) - firstMs)
  const idleMs = nowMs - ((await modifiedMs(active.path)) ?? nowMs)
  return Math.max(0, nowMs - createdMs, spanMs + idleMs)
}

/** The timestamp of the segment's first batch, or -1. */
export async function firstTimestampMs(segment: Segment): Promise<number> {
  const header = await segment.read(0, BATCH_HEADER_BYTES)
  if (header.length < BATCH_HEADER_BYTES) return NO_TIMESTAMP
  const maxMs = maxTimestampAt(header, 0)
  return maxMs >= 0 || hasDeleteHorizon(attributesAt(header, 0)) ? maxMs : baseTimestampAt(header, 0)
}
