/**
 * Updates the result tables of docs/reference/compatibility.md from a test run. Clients that did not run, or ran only some of their
 * tests, keep their rows. If `CI` is set, the results are compared with the page instead.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Reporter, TestCase, TestModule } from 'vitest/node'
import { findTable } from '../../support/markdown.ts'
import { TABLES } from './capability-names.ts'

const DOCUMENT = join(import.meta.dirname, '../../../docs/reference/compatibility.md')
const REASONS_HEADER = ['client', 'not run', 'reason']
const PASSED = 'passed'

/** Rows without the header; the first cell names the client. */
type Table = readonly (readonly string[])[]

export class MatrixReporter implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    let document = readFileSync(DOCUMENT, 'utf8')
    const stale: string[] = []
    for (const [name, columns] of Object.entries<readonly string[]>(TABLES)) {
      const header = ['client', ...(columns.includes('connect') ? ['version'] : []), 'result']
      const pattern = new RegExp(
        `(?<=<!-- ${name}: written by npm run compat -->\\n)[^]*(?=<!-- end of ${name} -->)`,
      )
      const section = pattern.exec(document)![0]
      const { results, reasons } = collect(modules, columns)
      stale.push(...compare(header, results, findTable(section, header) ?? []))
      for (const [client, capability] of findTable(section, REASONS_HEADER) ?? [])
        if (
          results.some(([ran]) => ran === client) &&
          !reasons.some((row) => row[0] === client && row[1] === capability)
        )
          stale.push(`  ${client}, ${capability}: it ran, but the page has it as not run`)
      const merge = (titles: readonly string[], rows: Table): string => {
        const kept = (findTable(section, titles) ?? []).filter(
          ([client]) => !results.some(([ran]) => ran === client),
        )
        return kept.length + rows.length === 0 ? '' : `${render(titles, [...kept, ...rows])}\n`
      }
      document = document.replace(
        pattern,
        () =>
          `\nThe tests are: ${listOf(columns)}.\n\n${merge(header, results)}${merge(REASONS_HEADER, reasons)}`,
      )
    }
    if (process.env['CI'] === undefined) {
      writeFileSync(DOCUMENT, document)
    } else if (stale.length > 0) {
      console.error(`docs/reference/compatibility.md is stale; run npm run compat:\n${stale.join('\n')}`)
      process.exitCode = 1
    }
  }
}

/** Names the tests of all codecs together, as in "produce: none/gzip". */
function listOf(tests: readonly string[]): string {
  return tests.join(', ').replace(/(?<=produce: \w+), produce: /g, '/')
}

function collect(
  modules: readonly TestModule[],
  columns: readonly string[],
): { results: Table; reasons: Table } {
  const tests = modules
    .flatMap((module) => [...module.children.allTests()])
    .filter((test) => columns.includes(test.meta().compat?.capability ?? ''))
  const results: string[][] = []
  const reasons: string[][] = []
  for (const client of new Set(tests.flatMap((test) => test.meta().compat?.client ?? []))) {
    const own = tests.filter((test) => test.meta().compat?.client === client)
    const runnable = own.filter((test) => test.meta().compat!.notRun === null)
    if (runnable.length === 0 || runnable.some((test) => test.result().state === 'skipped')) continue
    const testOf = (capability: string): TestCase =>
      own.find((test) => test.meta().compat!.capability === capability)!
    const row = [client]
    if (columns.includes('connect')) row.push(testOf('connect').meta().compat!.version ?? '–')
    const failed: string[] = []
    for (const capability of columns) {
      const test = testOf(capability)
      const { notRun } = test.meta().compat!
      if (notRun !== null) reasons.push([client, capability, notRun])
      else if (test.result().state !== PASSED) failed.push(capability)
    }
    results.push([...row, failed.length === 0 ? PASSED : `failed: ${failed.join(', ')}`])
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
function compare(header: readonly string[], results: Table, documented: Table): string[] {
  return results.flatMap((row) => {
    const written = documented.find(([client]) => client === row[0])
    return row.flatMap((cell, column) => {
      if (cell === written?.[column]) return []
      return [`  ${row[0]}, ${header[column]}: ${cell}, but the page has ${written?.[column] ?? 'nothing'}`]
    })
  })
}
