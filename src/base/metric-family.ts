/** A metric family in Prometheus' text format 0.0.4: its name, type, help text and samples. */
import { escapeUnprintable } from './unprintable.ts'
import { DURATION_BOUNDS_MS, type DurationHistogram } from './duration-histogram.ts'

export interface MetricFamily {
  readonly name: string
  readonly type: 'gauge' | 'counter' | 'histogram'
  readonly help: string
  readonly samples: readonly MetricSample[]
}

export interface MetricSample {
  /**
   * The labels as formatted by `labelsOf`. They are formatted once and shared, because there may be ten thousand label sets with
   * seven samples each.
   */
  readonly labels: string
  readonly value: number
  /** Appended to the family's name in a histogram. */
  readonly suffix?: '_bucket' | '_sum' | '_count'
}

export type Labels = Readonly<Record<string, string | number>>

/** The labels of a sample that has none. */
export const NO_LABELS = ''

export function labelsOf(labels: Labels): string {
  const pairs = Object.entries(labels).map(([label, value]) => `${label}="${escapeLabel(value)}"`)
  return pairs.length === 0 ? NO_LABELS : `{${pairs.join(',')}}`
}

/** A family of one sample without labels. */
export function singleFamily(
  name: string,
  type: 'gauge' | 'counter',
  help: string,
  value: number,
): MetricFamily {
  return { name, type, help, samples: [{ labels: NO_LABELS, value }] }
}

/** The cumulative buckets, sum and count of a histogram, in seconds. */
export function histogramSamples(
  {
    counts,
    sumMs,
  }: { readonly counts: DurationHistogram['counts'] | readonly number[]; readonly sumMs: number },
  labels: Labels = {},
  boundsMs = DURATION_BOUNDS_MS,
): MetricSample[] {
  const samples: MetricSample[] = []
  let total = 0
  for (const [index, count] of counts.entries()) {
    total += count
    const boundMs = boundsMs[index]
    const le = boundMs === undefined ? '+Inf' : boundMs / 1000
    samples.push({ suffix: '_bucket', labels: labelsOf({ ...labels, le }), value: total })
  }
  samples.push({ suffix: '_sum', labels: labelsOf(labels), value: sumMs / 1000 })
  samples.push({ suffix: '_count', labels: labelsOf(labels), value: total })
  return samples
}

export function renderFamily({ name, type, help, samples }: MetricFamily): string {
  let text = `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`
  for (const { suffix = '', labels, value } of samples) text += `${name}${suffix}${labels} ${value}\n`
  return text
}

/**
 * Escapes a label value. A group ID can hold any character, and none may end the label or the line, or control a terminal. The
 * format has escapes only for the backslash, the quote and the line feed, so other unprintable characters become the visible text
 * `\uXXXX`.
 */
function escapeLabel(value: string | number): string {
  if (typeof value === 'number') return String(value)
  // The backslash of a literal `\uXXXX` is escaped too. Otherwise that name would be the same series as an escaped name.
  return escapeUnprintable(value.replace(/\\(?=u[\da-f]{4})/g, '\\u005c'), { '\n': '\n' }).replace(
    /[\\"\n]/g,
    (character) => (character === '\n' ? '\\n' : `\\${character}`),
  )
}
