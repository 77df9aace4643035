/**
 * Repeats the cases of a workload in rounds, and folds what they measured.
 *
 * One round runs every case once, and odd rounds run them backwards. A slow phase of the machine thus affects all cases alike, and a
 * drift does not favour the first. The cases of a paired workload run at the same moment instead. Unless the workload warms itself up
 * (`warm-up.ts`) or sizes are toys, a first round is discarded: it fills caches and lets the engine compile.
 */
import { createHash } from 'node:crypto'
import { mkdtemp, mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { spreadOf, type Spread } from './core/format.ts'
import { Histogram, type HistogramData } from './core/histogram.ts'
import { warmMemory } from './warm-memory.ts'
import type { Case, Conditions, Measurement, Metric, Workload, WorkloadOptions } from './workload.ts'

export interface RunOptions extends WorkloadOptions {
  /** Rounds that count, 1 or more. */
  readonly repetitions: number
  /** Where measured files go. */
  readonly directory: string
  /** Only cases whose names contain this are run; `|` separates alternatives. */
  readonly only: string
  /** Told before each run of a case. */
  readonly onProgress: (text: string) => void
  /** Receives the results so far after each run of a case. */
  readonly onResults?: (results: readonly CaseResult[]) => void
  /** If given, a case that fails is reported here and dropped, and the others continue. */
  readonly onFailure?: (name: string, error: Error) => void
}

export interface CaseResult {
  readonly workload: string
  readonly name: string
  readonly conditions: Conditions
  readonly repetitions: number
  readonly metrics: readonly MetricResult[]
  /** All repetitions pooled. */
  readonly latency: HistogramData | null
  /** SHA-256 of the work done, shortened. */
  readonly workHash: string
}

export interface MetricResult extends Omit<Metric, 'value'>, Spread {
  /** By round. Older reports lack it. */
  readonly values?: readonly number[]
}

/** Percentiles that become metrics of a case that measured latencies, if every run had samples beyond them. */
const LATENCY_PERCENTILES = [50, 95, 99, 99.9] as const

/** Hex digits kept of the hash of the work: enough to tell apart, short enough to print. */
const WORK_HASH_DIGITS = 16

/**
 * Runs one workload.
 *
 * @throws {Error} If repetitions of a case did different work, or a case failed, unless `onFailure` is given.
 */
export async function runWorkload(workload: Workload, options: RunOptions): Promise<CaseResult[]> {
  await mkdir(options.directory, { recursive: true })
  const directory = await mkdtemp(join(options.directory, `${workload.name}-`))
  const closers: (() => void | Promise<void>)[] = [() => rm(directory, { recursive: true, force: true })]
  const onClose = (task: () => void | Promise<void>) => void closers.push(task)
  const { interrupted, release } = rejectionOf(options.interruption.signal)
  try {
    const opening = workload.open({ ...options, directory, onClose })
    const cases = await Promise.race([opening, interrupted])
    const chosen = cases.filter(({ name }) => options.only.split('|').some((part) => name.includes(part)))
    return await runRounds(workload, chosen, { ...options, directory }, interrupted)
  } finally {
    release()
    // What a task opens after it was interrupted is closed, too: the list is read until it is empty.
    for (let close = closers.pop(); close !== undefined; close = closers.pop()) await close()
  }
}

/** A promise that only ever rejects, once the signal is given. */
function rejectionOf(signal: AbortSignal): {
  readonly interrupted: Promise<never>
  readonly release: () => void
} {
  let onAbort = (): void => undefined
  const interrupted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason as Error)
    if (signal.aborted) onAbort()
    else signal.addEventListener('abort', onAbort, { once: true })
  })
  interrupted.catch(() => undefined) // It is raced with work, and has no other listener between two cases.
  return { interrupted, release: () => signal.removeEventListener('abort', onAbort) }
}

async function runRounds(
  { name: workload, fillsMemory = false, warmsItself = false, isPaired = false }: Workload,
  cases: readonly Case[],
  options: RunOptions,
  interrupted: Promise<never>,
): Promise<CaseResult[]> {
  const measured = new Map<Case, Measurement[]>(cases.map((each) => [each, []]))
  const folded = new Map<Case, CaseResult>()
  const results = (): CaseResult[] => cases.flatMap((each) => folded.get(each) ?? [])
  /** Runs a step of a case that has not failed. */
  const attempt = async (each: Case, step: () => Promise<void>): Promise<void> => {
    try {
      if (measured.has(each)) await Promise.race([step(), interrupted])
    } catch (error) {
      if (options.onFailure === undefined || options.interruption.signal.aborted) throw error
      measured.delete(each)
      folded.delete(each)
      options.onFailure(each.name, error instanceof Error ? error : new Error(String(error)))
    }
  }
  const prepare = async (each: Case, round: number): Promise<void> => {
    const counted = round < 0 ? 'warm-up' : `${round + 1} of ${options.repetitions}`
    options.onProgress(`${workload}, ${each.name}: ${counted}`)
    await each.prepare?.()
    if (fillsMemory && !options.isToy) await warmMemory(options.directory, each.conditions)
  }
  const measure = async (each: Case, round: number): Promise<void> => {
    const measurement = await each.run()
    if (round < 0) return
    measured.get(each)!.push(measurement)
    folded.set(each, fold(workload, each, measured.get(each)!))
  }
  const warmUpRounds = options.isToy || warmsItself || options.profileDirectory !== null ? 0 : 1
  for (const section of new Set(cases.map((each) => each.section))) {
    for (let round = -warmUpRounds; round < options.repetitions; round++) {
      const turns = cases.filter(
        (each) => each.section === section && measured.has(each) && !(each.isSingle === true && round > 0),
      )
      const ordered = round % 2 === 0 ? turns : turns.toReversed()
      for (const together of isPaired ? [ordered] : ordered.map((each) => [each])) {
        for (const each of together) await attempt(each, () => prepare(each, round))
        await Promise.all(together.map((each) => attempt(each, () => measure(each, round))))
        options.onResults?.(results())
      }
    }
  }
  return results()
}

function fold(workload: string, { name, conditions }: Case, runs: readonly Measurement[]): CaseResult {
  const works = new Set(runs.map(({ work }) => work))
  if (works.size !== 1) {
    throw new Error(
      `Cannot repeat ${workload}, ${name}: the repetitions did different work: ${[...works].join(' | ')}`,
    )
  }
  const samples = Math.min(...runs.map(({ latency }) => latency?.count ?? 0))
  const percents = LATENCY_PERCENTILES.filter((percent) => Math.round(samples * (1 - percent / 100)) >= 1)
  const perRun = runs.map(({ metrics, latency }) => [
    ...metrics,
    ...(latency ? percents.map((percent) => percentileMetric(latency, percent)) : []),
  ])
  const metrics = perRun[0]!.map(({ name: metric, unit, better }, index) => {
    const values = perRun.map((run) => run[index]!.value)
    return { name: metric, unit, better, ...spreadOf(values), values }
  })
  const pooled = new Histogram()
  for (const { latency } of runs) if (latency) pooled.merge(latency)
  const identity = JSON.stringify([workload, name, conditions, ...works])
  return {
    workload,
    name,
    conditions,
    repetitions: runs.length,
    metrics,
    latency: pooled.count > 0 ? pooled.toData() : null,
    workHash: createHash('sha256').update(identity).digest('hex').slice(0, WORK_HASH_DIGITS),
  }
}

function percentileMetric(latency: Histogram, percent: number): Metric {
  return { name: `p${percent}`, unit: 'µs', value: latency.percentile(percent) / 1e3, better: 'lower' }
}
