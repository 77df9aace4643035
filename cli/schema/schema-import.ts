/** `millrace schema import`. */
import { Command, Option } from 'commander'
import type { ClientError, SubjectImport } from '../../src/index.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError, describeError } from '../errors.ts'
import { counted } from '../terminal/format.ts'
import { formatJson } from '../terminal/output.ts'
import { printable } from '../terminal/terminal.ts'
import { LOGIN_HELP, openRegistry } from './registry-flags.ts'

interface ImportOptions extends OutputOptions {
  readonly prefix?: string
  readonly dryRun?: boolean
  readonly skipConflicts?: boolean
}

/** The timeout for the source registry. It is short, so that a wrong address is reported quickly. */
const SOURCE_TIMEOUT_MS = 10_000

export function importCommand(context: Context): Command {
  const command = new Command('import')
    .summary('copy another registry with its IDs')
    .description(
      'Copy the subjects, versions, IDs and settings of a Confluent-compatible registry, and report on each subject. One that fails ' +
        'does not stop the others, but nothing is written if an ID or version belongs to another schema here. ' +
        `Repeat it to add what is new. For the source, ${LOGIN_HELP}.`,
    )
    .argument('<url>', 'the source, such as http://registry:8081')
    .option('--prefix <text>', 'only subjects that start with this, and those that they reference')
    .option(
      '--skip-conflicts',
      'import the other subjects if an ID or version of one belongs to another schema here',
    )
    .option('--dry-run', 'report what would happen, and write nothing')
    .addOption(new Option('-o, --output <format>', 'print the report as JSON').choices(['json']))
  return addConnectOptions(command).action((url: string, options: ImportOptions) =>
    withClient(context, options, async (client) => {
      const { prefix, dryRun: validateOnly, skipConflicts } = options
      await client.connect()
      const unread = new Map<string | null, ClientError[]>()
      const contents = await openRegistry(context, client, url).export({
        prefix,
        timeoutMs: SOURCE_TIMEOUT_MS,
        onError: (subject, error) => unread.set(subject, [...(unread.get(subject) ?? []), error]),
      })
      const imported = await client.schemas().importSubjects(contents, { validateOnly, skipConflicts })
      const reports = imported.map((one) => ({
        ...one,
        errors: [...(unread.get(one.subject) ?? []), ...one.errors],
      }))
      await report(context, reports, options)
    }),
  )
}

async function report(
  { out, err }: Context,
  reports: readonly SubjectImport[],
  options: ImportOptions,
): Promise<void> {
  const verb = options.dryRun === true ? 'Would import' : 'Imported'
  const isHeldBack = options.skipConflicts !== true && reports.some(({ hasConflict }) => hasConflict)
  if (options.output === 'json')
    await out.line(
      formatJson(reports.map((one) => ({ ...one, errors: one.errors.map(({ message }) => message) }))),
    )
  else {
    // Print the details to stderr, so that stdout has only the summary.
    for (const { subject, imported, errors, notes } of reports) {
      const done = imported.length === 0 ? [] : [`${verb} ${counted(imported.length, 'version')}`]
      for (const line of [...done, ...notes, ...errors.map(({ message }) => message)])
        await err.line(printable(`${subject ?? 'The registry'}: ${line}`))
    }
    const count = (field: 'imported' | 'existing'): number =>
      reports.reduce((sum, one) => sum + one[field].length, 0)
    const subjects = counted(reports.filter(({ subject }) => subject !== null).length, 'subject')
    if (!isHeldBack)
      await out.line(
        `${verb} ${counted(count('imported'), 'version')} of ${subjects}; ${count('existing')} existed already`,
      )
  }
  const failed = reports.filter(({ errors }) => errors.length > 0)
  if (failed.length === 0) return
  const { exitCode } = describeError(failed[0]!.errors[0])
  throw isHeldBack
    ? new CommandError(
        exitCode,
        'Cannot import the registry: some of its IDs or versions belong to other schemas here, so nothing is written',
        'Pass --skip-conflicts to import the other subjects',
      )
    : new CommandError(
        exitCode,
        `Cannot import all of ${counted(failed.length, 'subject')}`,
        'Remove the causes, and repeat the command',
      )
}
