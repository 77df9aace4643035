/** Metrics of the background scrub. They have no labels. */
import { NO_LABELS, renderFamily } from '../metric-family.ts'
import type { MetricFamily } from '../metric-family.ts'

/** Totals since startup. */
export class ScrubCounters {
  readBytes = 0
  passCount = 0
  corruptCount = 0
  repairedCount = 0
}

/** @param unrepairedCount - Segments that are corrupt now. */
export function renderScrubMetrics(counters: ScrubCounters, unrepairedCount: number): string {
  const family = (name: string, type: MetricFamily['type'], help: string, value: number): string =>
    renderFamily({ name, type, help, samples: [{ labels: NO_LABELS, value }] })
  return [
    family('millrace_scrub_read_bytes_total', 'counter', 'Bytes read by the scrub.', counters.readBytes),
    family('millrace_scrub_passes_total', 'counter', 'Completed scrub passes.', counters.passCount),
    family(
      'millrace_scrub_corrupt_segments_total',
      'counter',
      'Corrupt segments found by the scrub.',
      counters.corruptCount,
    ),
    family(
      'millrace_scrub_repaired_segments_total',
      'counter',
      'Segments repaired from another replica.',
      counters.repairedCount,
    ),
    family(
      'millrace_scrub_unrepaired_segments',
      'gauge',
      'Corrupt segments that are not repaired yet.',
      unrepairedCount,
    ),
  ].join('')
}
