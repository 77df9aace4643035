/** Samples a long measurement, to show whether the rate falls or the memory grows over time. */
import type { Measurement, Metric } from '../workload.ts'

/** Twenty minutes then have a sample for each minute. */
const PERIODS = 20

export interface Sample {
  /** Of the values that were written so far. */
  readonly bytes: number
  readonly residentBytes: number
}

/** Adds the metrics of the timeline to those of `measure`, which must last for `durationMs`. */
export async function withTimeline(
  measure: () => Promise<Measurement>,
  sample: () => Promise<Sample>,
  durationMs: number,
): Promise<Measurement> {
  const samples: Promise<Sample & { readonly atMs: number }>[] = []
  const take = (): void => {
    if (samples.length > PERIODS) return
    const taking = sample().then((taken) => ({ ...taken, atMs: performance.now() }))
    taking.catch(() => undefined) // Reported at the end.
    samples.push(taking)
  }
  take()
  const timer = setInterval(take, durationMs / PERIODS)
  const measurement = await measure().finally(() => clearInterval(timer))
  return { ...measurement, metrics: [...measurement.metrics, ...timelineMetrics(await Promise.all(samples))] }
}

export function timelineMetrics(samples: readonly (Sample & { readonly atMs: number })[]): Metric[] {
  const rates = samples
    .slice(1)
    .map(({ bytes, atMs }, index) => (bytes - samples[index]!.bytes) / 1e3 / (atMs - samples[index]!.atMs))
  if (rates.length === 0) return []
  const rate = (name: string, value: number): Metric => ({ name, unit: 'MB/s', value, better: 'higher' })
  const memory = (name: string, { residentBytes }: Sample): Metric => ({
    name,
    unit: 'MB',
    value: residentBytes / 1e6,
    better: 'lower',
  })
  return [
    rate('first period', rates[0]!),
    rate('slowest period', Math.min(...rates)),
    rate('last period', rates.at(-1)!),
    memory('first RSS', samples[1]!),
    memory('last RSS', samples.at(-1)!),
  ]
}
