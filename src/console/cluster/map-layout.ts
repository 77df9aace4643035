/** Wraps the replica map's columns, one per partition, into bands as wide as the page. */
import type { PartitionRow } from './partitions.ts'

/** Consecutive partitions of one topic within a band. */
export interface Segment {
  readonly topic: string
  readonly partitions: readonly PartitionRow[]
  readonly widthPx: number
}

/** The cell pitch and the segment gap must match cluster.css. */
const CELL_PITCH_PX = 28
const SEGMENT_GAP_PX = 16
/** The minimum width of a segment, which leaves space for the topic's name. */
const SEGMENT_WIDTH_MIN_PX = 3 * CELL_PITCH_PX

/** @param partitions - Grouped by topic. */
export function layOutBands(partitions: readonly PartitionRow[], widthPx: number): Segment[][] {
  const bands: Segment[][] = []
  let freePx = 0
  for (let start = 0; start < partitions.length;) {
    if (freePx < SEGMENT_WIDTH_MIN_PX) {
      bands.push([])
      freePx = Math.max(widthPx, SEGMENT_WIDTH_MIN_PX)
    }
    const { topic } = partitions[start]!
    const fitting = partitions
      .slice(start, start + Math.floor(freePx / CELL_PITCH_PX))
      .filter((row) => row.topic === topic)
    const segmentPx = Math.max(fitting.length * CELL_PITCH_PX, SEGMENT_WIDTH_MIN_PX)
    bands.at(-1)!.push({ topic, partitions: fitting, widthPx: segmentPx })
    freePx -= segmentPx + SEGMENT_GAP_PX
    start += fitting.length
  }
  return bands
}
