/** Prints the results of `millrace mirror`: rows on stdout, findings on stderr, and both in JSON. */
import type { MirrorFinding } from '../../src/health/mirror-status.ts'
import { isError, MirrorError } from '../../src/mirror/findings.ts'
import type { OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT, type ExitCode } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { formatJson, jsonLine, outputFormat, printRows, toObject, type Column } from '../terminal/output.ts'
import { printable, type Terminal } from '../terminal/terminal.ts'

/** The maximum number of findings printed for each code. The JSON output has all of them. */
const FINDINGS_SHOWN_MAX = 20

const EXIT_CODES: Readonly<Record<string, ExitCode>> = {
  'source-unreachable': EXIT.cannotConnect,
  'source-denied': EXIT.notAuthorised,
  'target-denied': EXIT.notAuthorised,
  'no-topic': EXIT.notFound,
}

export const PARTITION_COLUMNS: readonly Column<{ readonly topic: string; readonly partition: number }>[] = [
  { name: 'topic', title: 'Topic', value: ({ topic }) => topic },
  { name: 'partition', title: 'Partition', value: ({ partition }) => partition, unit: 'id' },
]

export interface Report<Row> {
  /** Further fields of the JSON document. */
  readonly fields?: object
  readonly columns: readonly Column<Row>[]
  readonly partitions: readonly Row[]
  readonly findings: readonly MirrorFinding[]
  /** Human-readable summary lines. */
  readonly summary: readonly string[]
}

/** An error among the findings makes the exit code 1. */
export async function printReport<Row>(
  context: Context,
  options: OutputOptions,
  { fields, columns, partitions, findings, summary }: Report<Row>,
): Promise<void> {
  const { out, err } = context
  const format = outputFormat(options.output, out)
  if (findings.some(isError)) context.exitCode = EXIT.failed
  if (format === 'json' || format === 'ndjson') {
    const document = { ...fields, partitions: partitions.map((row) => toObject(columns, row)), findings }
    await out.line(format === 'json' ? formatJson(document) : jsonLine(document))
    return
  }
  await printRows(out, format, columns, partitions)
  await printFindings(err, findings)
  for (const line of summary) await err.note(line)
}

export async function printFindings(err: Terminal, findings: readonly MirrorFinding[]): Promise<void> {
  const counts = new Map<string, number>()
  for (const { code, severity, subject, message, remedy } of findings) {
    counts.set(code, (counts.get(code) ?? 0) + 1)
    if (counts.get(code)! > FINDINGS_SHOWN_MAX) continue
    const label = err.style(severity === 'error' ? 'red' : 'dim', `${severity}:`)
    await err.line(`${label} ${printable(`${subject} [${code}]: ${message.replace(/\.$/, '')}. ${remedy}`)}`)
  }
  for (const [code, count] of counts)
    if (count > FINDINGS_SHOWN_MAX)
      await err.note(`${counted(count - FINDINGS_SHOWN_MAX, 'more finding')} of ${printable(code)}`)
}

export async function reportFailure({ err }: Context, error: unknown): Promise<never> {
  if (!(error instanceof MirrorError)) throw error
  const [first, ...others] = error.findings
  await printFindings(err, others)
  throw new CommandError(
    EXIT_CODES[first!.code] ?? EXIT.failed,
    `${first!.subject} [${first!.code}]: ${first!.message}`,
    first!.remedy,
  )
}
