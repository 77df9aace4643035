/**
 * Updates the result tables of docs/compatibility.md from a test run. Clients that did not run, or ran only some of their
 * tests, keep their rows. If `CI` is set, the results are compared with the page instead.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Reporter, TestCase, TestModule } from 'vitest/node'
import { findTable } from '../../support/markdown.ts'
import { CAPABILITIES } from './capability-names.ts'

const DOCUMENT = join(import.meta.dirname, '../../../docs/compatibility.md')
const GENERATED = /(?<=<!-- results: written by npm run compat -->\n)[^]*(?=<!-- end of results -->)/
const RESULTS_HEADER = ['client', 'version', ...CAPABILITIES]
const REASONS_HEADER = ['client', 'not run', 'reason']
const NOT_RUN = 'not run'

/** Rows without the header; the first cell names the client. */
type Table = readonly (readonly string[])[]

export class MatrixReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const document = readFileSync(DOCUMENT, 'utf8')
    const { results, reasons } = collect(modules)
    const keep = (header: string[]): Table =>
      (findTable(document, header) ?? []).filter(([client]) => !results.some(([name]) => name === client))
    if (process.env['CI'] === undefined) {
      const tables = [
        render(RESULTS_HEADER, [...keep(RESULTS_HEADER), ...results]),
        render(REASONS_HEADER, [...keep(REASONS_HEADER), ...reasons]),
      ]
      writeFileSync(
        DOCUMENT,
        document.replace(GENERATED, () => `\n${tables.join('\n')}\n`),
      )
      return
    }
    const stale = compare(results, findTable(document, RESULTS_HEADER) ?? [])
    if (stale.length === 0) return
    console.error(`docs/compatibility.md is stale; run npm run compat:\n${stale.join('\n')}`)
    process.exitCode = 1
  }
}

function collect(modules: readonly TestModule[]): { results: Table; reasons: Table } {
  const tests = modules.flatMap((module) => [...module.children.allTests()])
  const results: string[][] = []
  const reasons: string[][] = []
  for (const client of new Set(tests.flatMap((test) => test.meta().compat?.client ?? []))) {
    const own = tests.filter((test) => test.meta().compat?.client === client)
    const runnable = own.filter((test) => test.meta().compat!.notRun === null)
    if (runnable.length === 0 || runnable.some((test) => test.result().state === 'skipped')) continue
    const testOf = (capability: string): TestCase =>
      own.find((test) => test.meta().compat!.capability === capability)!
    const row = [client, testOf('connect').meta().compat!.version ?? '–']
    for (const capability of CAPABILITIES) {
      const test = testOf(capability)
      const { notRun } = test.meta().compat!
      row.push(notRun === null ? test.result().state : NOT_RUN)
      if (notRun !== null) reasons.push([client, capability, notRun])
    }
    results.push(row)
  }
  return { results, reasons }
}

/** Sorted by client, and aligned as Prettier does it. */
function render(header: readonly string[], rows: Table): string {
  const sorted = [...rows].sort((a, b) => a[0]!.localeCompare(b[0]!, 'en'))
  const widths = header.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]!.length)),
  )
  return [header, widths.map((width) => '-'.repeat(width)), ...sorted]
    .map((row) => `| ${row.map((cell, column) => cell.padEnd(widths[column]!)).join(' | ')} |\n`)
    .join('')
}

/** One line for each result that differs from the page. */
function compare(results: Table, documented: Table): string[] {
  return results.flatMap((row) => {
    const written = documented.find(([client]) => client === row[0])
    return row.flatMap((cell, column) => {
      if (cell === NOT_RUN || cell === written?.[column]) return []
      return [
        `  ${row[0]}, ${RESULTS_HEADER[column]}: ${cell}, but the page has ${written?.[column] ?? 'nothing'}`,
      ]
    })
  })
}
