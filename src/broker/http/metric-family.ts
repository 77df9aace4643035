/** A family of metrics in Prometheus' text format 0.0.4: what it is, and its samples. */

export interface MetricFamily {
  readonly name: string
  readonly type: 'gauge' | 'counter'
  readonly help: string
  readonly samples: readonly MetricSample[]
}

export interface MetricSample {
  /** By `labelsOf`: made once for the samples of a thing, of which there may be ten thousand with seven each. */
  readonly labels: string
  readonly value: number
}

/** For a family of one sample. */
export const NO_LABELS = ''

export function labelsOf(labels: Readonly<Record<string, string | number>>): string {
  return `{${Object.entries(labels)
    .map(([label, value]) => `${label}="${escapeLabel(value)}"`)
    .join(',')}}`
}

export function renderFamily({ name, type, help, samples }: MetricFamily): string {
  let text = `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`
  for (const { labels, value } of samples) text += `${name}${labels} ${value}\n`
  return text
}

/** Names of groups hold any character: none of them may end a label, or a line. */
function escapeLabel(value: string | number): string {
  if (typeof value === 'number') return String(value)
  return value.replace(/[\\"\n]/g, (character) => (character === '\n' ? '\\n' : `\\${character}`))
}
