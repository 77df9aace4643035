/**
 * Computes the segment size or age that the health report and the CLI recommend for a retention limit. Retention deletes only
 * whole segments.
 */

/** The smallest segment size to recommend. Segments up to this size get no advice. */
export const SEGMENT_BYTES_MIN = 2 ** 20
const SEGMENT_MS_MIN = 60_000
/** The recommended segment size or age, as a fraction of the retention limit. A partition then exceeds its limit by about this fraction. */
const SEGMENT_SHARE = 1 / 4

/** @param limit - The value of `retention.bytes` or `retention.ms`. @returns The recommended value of `segment.bytes` or `segment.ms`. */
export function adviseSegment(unit: 'bytes' | 'ms', limit: number): number {
  return Math.max(unit === 'bytes' ? SEGMENT_BYTES_MIN : SEGMENT_MS_MIN, Math.floor(limit * SEGMENT_SHARE))
}
