/**
 * A report as the measured part of a document. The document says between which markers it stands, so that its prose is
 * written by people and its figures never are. A comparison with other systems has markers of its own.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { drawPictures } from './chart.ts'
import { comparisonTable, TABLE_LEGEND } from './compare/comparison-table.ts'
import { isBaseline, splitName, SUITE_WORKLOADS, SUSTAINED_WORKLOAD } from './compare/names.ts'
import {
  RATIO_LEGEND,
  sustainedNotes,
  sustainedRatios,
  sustainedTable,
  warmUpTable,
} from './compare/sustained-table.ts'
import { formatNumber, formatSpread } from './core/format.ts'
import { describeBuild, formatConditions, type Report } from './report.ts'
import type { CaseResult } from './runner.ts'

export const BEGIN_MARKER = '<!-- measured: begin -->'
export const END_MARKER = '<!-- measured: end -->'
export const COMPARED_BEGIN_MARKER = '<!-- compared: begin -->'
export const COMPARED_END_MARKER = '<!-- compared: end -->'

const HEADLINE_METRICS: readonly string[] = ['throughput', 'p50', 'p99', 'without acks']

const COMPARISONS: readonly string[] = [...Object.values(SUITE_WORKLOADS), SUSTAINED_WORKLOAD]

const isComparison = ({ cases }: Report): boolean =>
  cases.length > 0 && cases.every(({ workload }) => COMPARISONS.includes(workload))

const markersOf = (report: Report): readonly [string, string] =>
  isComparison(report) ? [COMPARED_BEGIN_MARKER, COMPARED_END_MARKER] : [BEGIN_MARKER, END_MARKER]

/**
 * Replaces what stands between the markers of the document, and writes its pictures beside it. A baseline is left out: the
 * manual describes one release.
 *
 * @param note - What a reader must know of this run; stands above the figures.
 * @returns The paths that were written.
 * @throws {Error} If the document has not exactly one pair of markers.
 */
export function writeDocument(whole: Report, path: string, note?: string): string[] {
  const report = {
    ...whole,
    cases: whole.cases.filter(({ name }) => !isBaseline(splitName(name).system)),
    warmUps: (whole.warmUps ?? []).filter(({ system }) => !isBaseline(system)),
  }
  const pictures = drawPictures(report).map(({ name, svg }) => ({
    name: `${basename(path, '.md')}-${name}.svg`,
    svg,
  }))
  const block = formatMarkdown(
    report,
    pictures.map(({ name }) => name),
    note,
  )
  const document = replaceBlock(readFileSync(path, 'utf8'), block, path, markersOf(report))
  const targets = pictures.map(({ name, svg }) => {
    const target = join(dirname(path), name)
    writeFileSync(target, svg)
    return target
  })
  writeFileSync(path, document)
  return [path, ...targets]
}

/** @throws {Error} As `writeDocument`. */
export function replaceBlock(
  document: string,
  block: string,
  path: string,
  [begin, end]: readonly [string, string] = [BEGIN_MARKER, END_MARKER],
): string {
  const parts = document.split(begin)
  const [before, after] = [parts[0]!, parts[1]?.split(end)]
  if (parts.length !== 2 || after?.length !== 2) {
    throw new Error(`Cannot write measurements into ${path}: expected one ${begin} and, below it, one ${end}`)
  }
  return `${before}${begin}\n\n${block}\n\n${end}${after[1]!}`
}

/** @param pictures - File names, beside the document. */
export function formatMarkdown(report: Report, pictures: readonly string[], note?: string): string {
  const { environment, startedAt, isToy, cases, absent = [] } = report
  const workloads = [...new Set(cases.map(({ workload }) => workload))]
  return [
    `Measured ${startedAt.slice(0, 16).replace('T', ' ')} UTC, ${describeBuild(environment)}, Node ${environment.node}.`,
    `Machine: ${environment.processor}, ${environment.cores} cores, ${environment.memoryGiB} GiB, ${environment.volume}, ${environment.system}; load average ${formatNumber(environment.loadAverage)} when the run began.`,
    ...(isToy
      ? ['**Toy sizes: these figures show that the benchmark works, not how fast anything is.**']
      : []),
    ...(note === undefined ? [] : [note]),
    ...pictures.map((name) => `![${name.replace(/\.svg$/, '').replaceAll('-', ' ')}](${name})`),
    ...formatComparison(cases),
    ...formatSustained(cases.filter(({ workload }) => workload === SUSTAINED_WORKLOAD)),
    ...formatWarmUps(report),
    ...absent.map(({ system, why }) => `Left out: ${system}: ${why}.`),
    ...workloads
      .filter((workload) => !COMPARISONS.includes(workload))
      .flatMap((workload) => [
        `### ${workload}`,
        formatCases(cases.filter((each) => each.workload === workload)),
      ]),
  ].join('\n\n')
}

function formatComparison(cases: readonly CaseResult[]): string[] {
  const { header, rows } = comparisonTable(cases)
  return rows.length === 0 ? [] : [TABLE_LEGEND, markdownTable(header, rows)]
}

function formatSustained(cases: readonly CaseResult[]): string[] {
  if (cases.length === 0) return []
  const { header, rows } = sustainedTable(cases)
  const ratios = sustainedRatios(cases)
  return [
    markdownTable(header, rows),
    ...sustainedNotes(cases),
    ...(ratios.rows.length === 0 ? [] : [RATIO_LEGEND, markdownTable(ratios.header, ratios.rows)]),
  ]
}

function formatWarmUps({ warmUps = [] }: Report): string[] {
  const { legend, header, rows } = warmUpTable(warmUps)
  return rows.length === 0 ? [] : [legend, markdownTable(header, rows)]
}

/** One row per case. The JSON report has the metrics that are left out. */
function formatCases(cases: readonly CaseResult[]): string {
  const rows = cases.map(({ name, conditions, repetitions, metrics }) => {
    const headlines = metrics.filter((metric) => HEADLINE_METRICS.includes(metric.name))
    const shown = headlines.length > 0 ? headlines : metrics
    const result = shown.map((metric) => `${metric.name} ${formatSpread(metric)} ${metric.unit}`)
    return [name, formatConditions(conditions), result.join(', '), String(repetitions)]
  })
  return markdownTable(['case', 'conditions', 'result', 'runs'], rows)
}

/** Padded as prettier wants it, so that a written document passes the gate. */
function markdownTable(header: readonly string[], rows: readonly (readonly string[])[]): string {
  const safe = rows.map((row) => row.map((cell) => cell.replaceAll('|', '\\|')))
  const widths = header.map((title, index) =>
    Math.max(3, title.length, ...safe.map((row) => row[index]!.length)),
  )
  const line = (cells: readonly string[]) =>
    `| ${cells.map((cell, index) => cell.padEnd(widths[index]!)).join(' | ')} |`
  return [line(header), line(widths.map((width) => '-'.repeat(width))), ...safe.map(line)].join('\n')
}
