/** The HTML report of `millrace bench`: one file without scripts or external resources. Every text in it is escaped. */
import { drawLatency, drawTimeline, escapeMarkup } from '../../bench/core/svg-charts.ts'
import { counted } from '../terminal/format.ts'
import { humanCount } from '../../src/base/human-count.ts'
import { printable } from '../terminal/terminal.ts'
import type { TestName } from './bench-options.ts'
import { describeRun, RESULT_COLUMNS, type BenchReport, type TestResult } from './bench-report.ts'
import type { TestReading } from './bench-tests.ts'

const STYLE = `
:root{color-scheme:light dark;--page:#fff;--ink:#1b1f24;--quiet:#5b6470;--rule:#d8dde3;--note:#a16207}
@media (prefers-color-scheme:dark){:root{--page:#14171c;--ink:#e8ebef;--quiet:#9aa4b0;--rule:#333a44;--note:#e3c04b}}
body{margin:0 auto;padding:24px;max-width:840px;background:var(--page);color:var(--ink);font:15px/1.5 system-ui,sans-serif}
h1{margin:0;font-size:24px}h2{margin:28px 0 8px;font-size:17px}
.results,figure{overflow-x:auto}table{width:100%;border-collapse:collapse;font-variant-numeric:tabular-nums}
th,td{padding:7px 8px;border-bottom:1px solid var(--rule);text-align:right;white-space:nowrap}
th:first-child{padding-left:0;text-align:left}thead th{color:var(--quiet);font-size:12px}
dl{display:grid;grid-template-columns:max-content 1fr;gap:4px 20px;margin:0}dd{margin:0;overflow-wrap:anywhere}
dt,.subtitle{color:var(--quiet)}.subtitle{margin:0}.warning{padding-left:12px;border-left:3px solid var(--note)}
figure{margin:20px -24px 0}svg{display:block;width:100%;min-width:640px;height:auto}`

const MEANINGS: Readonly<Record<TestName, string>> = {
  produce:
    'Latency ends with the acknowledgement. Without a rate, it includes the wait behind the other bytes in flight.',
  consume: 'Reads stored records from the beginning. Each group counts.',
  'end-to-end': 'Latency runs from the time a record was due until a consumer has it. Each group counts.',
}

const text = (value: string): string => escapeMarkup(printable(value))

export function renderHtml(report: BenchReport, readings: readonly TestReading[]): string {
  const { client, results, notes, startedAt } = report
  const machine = `Millrace ${client.millrace}, Node ${client.node}, ${client.processor}, ${counted(client.cores, 'core')}`
  const timed = readings
    .filter(({ latency }) => latency !== null)
    .map(({ test, latency }) => ({ name: test, latency }))
  // Tests with latencies come first, so that each has the same colour in both charts.
  const ordered = results.toSorted((a, b) => Number(a.maxMs === null) - Number(b.maxMs === null))
  const charts = [
    drawTimeline(
      'Throughput, MB/s',
      ordered.map((result) => ({ name: result.test, points: pointsOf(result) })),
      'MB means 1,000,000 bytes of values, before compression and replication',
    ),
    ...(timed.length === 0 ? [] : [drawLatency('Latency', timed, '')]),
  ]
  return `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width,initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Benchmark report</title>
<style>${STYLE}</style>
<h1>Benchmark report</h1>
<p class="subtitle">${text(startedAt.slice(0, 'YYYY-MM-DDTHH:MM'.length).replace('T', ' '))} UTC</p>
<h2>Results</h2>
<div class="results"><table>
<thead><tr>${RESULT_COLUMNS.map(({ title }) => `<th scope="col">${text(title)}</th>`).join('')}</tr></thead>
<tbody>${results.map(renderRow).join('\n')}</tbody>
</table></div>
${notes.map((note) => `<p class="warning">${text(note)}.</p>`).join('\n')}
<h2>Conditions</h2>
${renderList([...describeRun(report), ['Client', machine]])}
${charts.map((svg) => `<figure>${svg}</figure>`).join('\n')}
<h2>What the tests measure</h2>
${renderList(results.map(({ test }) => [test, MEANINGS[test]]))}
</html>
`
}

function renderRow(result: TestResult): string {
  const cells = RESULT_COLUMNS.slice(1).map(({ value }) => {
    const cell = value(result)
    return `<td>${typeof cell === 'number' ? humanCount(cell) : '–'}</td>`
  })
  return `<tr><th scope="row">${result.test}</th>${cells.join('')}</tr>`
}

function renderList(entries: readonly (readonly [string, string])[]): string {
  return `<dl>${entries.map(([title, value]) => `<dt>${text(title)}</dt><dd>${text(value)}</dd>`).join('\n')}</dl>`
}

/**
 * The chart's points: the throughput of each interval, plotted at the interval's midpoint. The last, partial interval is merged
 * into the one before it.
 */
function pointsOf({ timeline, elapsedMs }: TestResult): (readonly [number, number])[] {
  const { intervalMs, bytes } = timeline
  const count = Math.max(1, bytes.length - 1)
  const middles = Array.from({ length: count }, (_, index) => {
    const isLast = index === count - 1
    const startMs = index * intervalMs
    const lengthMs = isLast ? elapsedMs - startMs : intervalMs
    const moved = bytes[index]! + (isLast ? (bytes[index + 1] ?? 0) : 0)
    return [(startMs + lengthMs / 2) / 1e3, moved / 1e3 / lengthMs] as const
  })
  return [[0, middles[0]![1]], ...middles, [elapsedMs / 1e3, middles.at(-1)![1]]]
}
