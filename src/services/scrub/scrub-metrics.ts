/** Metrics of the background scrub. They have no labels. */
import { singleFamily, type MetricFamily } from '../../base/metric-family.ts'

/** Totals since startup. */
export class ScrubCounters {
  readBytes = 0
  passCount = 0
  corruptCount = 0
  repairedCount = 0
}

/** @param unrepairedCount - Segments that are corrupt now. */
export function scrubFamilies(counters: ScrubCounters, unrepairedCount: number): MetricFamily[] {
  return [
    singleFamily(
      'millrace_scrub_read_bytes_total',
      'counter',
      'Bytes read by the scrub.',
      counters.readBytes,
    ),
    singleFamily('millrace_scrub_passes_total', 'counter', 'Completed scrub passes.', counters.passCount),
    singleFamily(
      'millrace_scrub_corrupt_segments_total',
      'counter',
      'Corrupt segments found by the scrub.',
      counters.corruptCount,
    ),
    singleFamily(
      'millrace_scrub_repaired_segments_total',
      'counter',
      'Segments repaired from another replica.',
      counters.repairedCount,
    ),
    singleFamily(
      'millrace_scrub_unrepaired_segments',
      'gauge',
      'Corrupt segments that are not repaired yet.',
      unrepairedCount,
    ),
  ]
}
