/** The report of a comparison as Markdown. In a document it stands between two markers, so that published figures are never typed by hand. */
import { readFileSync, writeFileSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { drawPictures } from './chart.ts'
import { comparisonTable, TABLE_LEGEND } from './compare/comparison-table.ts'
import {
  isBaseline,
  PAIRED_WORKLOAD,
  splitName,
  SUITE_WORKLOADS,
  SUSTAINED_WORKLOAD,
} from './compare/names.ts'
import { PAIRED_LEGEND, pairedTable } from './compare/paired-table.ts'
import {
  RATIO_LEGEND,
  sustainedNotes,
  sustainedRatios,
  sustainedTable,
  warmUpTable,
} from './compare/sustained-table.ts'
import { formatNumber } from './core/format.ts'
import { describeBuild, type Report } from './report.ts'
import type { CaseResult } from './runner.ts'

export const BEGIN_MARKER = '<!-- compared: begin -->'
export const END_MARKER = '<!-- compared: end -->'

const COMPARISONS: readonly string[] = [
  ...Object.values(SUITE_WORKLOADS),
  SUSTAINED_WORKLOAD,
  PAIRED_WORKLOAD,
]

export const isComparison = ({ cases }: Report): boolean =>
  cases.length > 0 && cases.every(({ workload }) => COMPARISONS.includes(workload))

/**
 * Replaces what stands between the markers of the document, and writes its pictures beside it. A baseline is left out: the
 * manual describes one release. So are the warm-up curves, which only check the harness.
 *
 * @param note - What a reader must know of this run; stands above the figures.
 * @returns The paths that were written.
 * @throws {Error} If the report is no comparison, or the document has not exactly one pair of markers.
 */
export function writeDocument(whole: Report, path: string, note?: string): string[] {
  if (!isComparison(whole))
    throw new Error(`Cannot write measurements into ${path}: the report is not of a comparison`)
  const report = {
    ...whole,
    cases: whole.cases.filter(({ name }) => !isBaseline(splitName(name).system)),
    warmUps: [],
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
  const document = replaceBlock(readFileSync(path, 'utf8'), block, path)
  const targets = pictures.map(({ name, svg }) => {
    const target = join(dirname(path), name)
    writeFileSync(target, svg)
    return target
  })
  writeFileSync(path, document)
  return [path, ...targets]
}

/** @throws {Error} As `writeDocument`. */
export function replaceBlock(document: string, block: string, path: string): string {
  const parts = document.split(BEGIN_MARKER)
  const [before, after] = [parts[0]!, parts[1]?.split(END_MARKER)]
  if (parts.length !== 2 || after?.length !== 2) {
    throw new Error(
      `Cannot write measurements into ${path}: expected one ${BEGIN_MARKER} and, below it, one ${END_MARKER}`,
    )
  }
  return `${before}${BEGIN_MARKER}\n\n${block}\n\n${END_MARKER}${after[1]!}`
}

/** @param pictures - File names, beside the document. */
export function formatMarkdown(report: Report, pictures: readonly string[], note?: string): string {
  const { environment, startedAt, isToy, cases, absent = [] } = report
  const warmUps = warmUpTable(report.warmUps ?? [])
  return [
    `Measured ${startedAt.slice(0, 16).replace('T', ' ')} UTC, ${describeBuild(environment)}, Node ${environment.node}.`,
    `Machine: ${environment.processor}, ${environment.cores} cores, ${environment.memoryGiB} GiB, ${environment.volume}, ${environment.system}; load average ${formatNumber(environment.loadAverage)} when the run began.`,
    ...(isToy
      ? ['**Toy sizes: these figures show that the benchmark works, not how fast anything is.**']
      : []),
    ...(note === undefined ? [] : [note]),
    ...pictures.map((name) => `![${name.replace(/\.svg$/, '').replaceAll('-', ' ')}](${name})`),
    ...formatWithLegend(PAIRED_LEGEND, pairedTable(cases)),
    ...formatWithLegend(TABLE_LEGEND, comparisonTable(cases)),
    ...formatSustained(cases.filter(({ workload }) => workload === SUSTAINED_WORKLOAD)),
    ...formatWithLegend(warmUps.legend, warmUps),
    ...absent.map(({ system, why }) => `Left out: ${system}: ${why}.`),
  ].join('\n\n')
}

function formatWithLegend(
  legend: string,
  { header, rows }: { header: string[]; rows: string[][] },
): string[] {
  return rows.length === 0 ? [] : [legend, markdownTable(header, rows)]
}

function formatSustained(cases: readonly CaseResult[]): string[] {
  if (cases.length === 0) return []
  const { header, rows } = sustainedTable(cases)
  return [
    markdownTable(header, rows),
    ...sustainedNotes(cases),
    ...formatWithLegend(RATIO_LEGEND, sustainedRatios(cases)),
  ]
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
