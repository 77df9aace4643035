/** `millrace salvage`: lists what brokers have set aside, describes its records, and copies them to a new topic. */
import { Command } from 'commander'
import { parseWhole } from '../arguments.ts'
import { interruptible } from '../backup/transfer.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printFields, type Column } from '../terminal/output.ts'
import { listKeptData } from './salvage-list.ts'
import type { SalvageSummary } from './salvage-source.ts'

interface SalvageOptions extends OutputOptions {
  readonly topic?: string
  readonly fromOffset?: number
  readonly toOffset?: number
  readonly dryRun?: boolean
}

const FIELDS: readonly Column<SalvageSummary>[] = [
  { name: 'recordCount', title: 'Records', value: ({ recordCount }) => recordCount },
  { name: 'firstOffset', title: 'First offset', value: ({ firstOffset }) => firstOffset, unit: 'id' },
  { name: 'lastOffset', title: 'Last offset', value: ({ lastOffset }) => lastOffset, unit: 'id' },
  { name: 'oldestMs', title: 'Oldest record', value: ({ oldestMs }) => oldestMs, unit: 'time' },
  { name: 'newestMs', title: 'Newest record', value: ({ newestMs }) => newestMs, unit: 'time' },
  { name: 'abortedCount', title: 'Left out: aborted', value: ({ abortedCount }) => abortedCount },
  { name: 'openCount', title: 'Left out: open', value: ({ openCount }) => openCount },
  { name: 'faultCount', title: 'Damaged places', value: ({ faultCount }) => faultCount },
]

export function salvageCommand(context: Context): Command {
  const parseOffset = (text: string): number => parseWhole(text, 0, Number.MAX_SAFE_INTEGER)
  const command = new Command('salvage')
    .description(
      'Without a path, list the set-aside files and the stray and quarantined logs of all brokers. With paths on this machine, ' +
        'describe their records; with --topic, also copy them to a new topic at their original offsets. Aborted and open ' +
        'transactions are left out, and the files stay unchanged.',
    )
    .argument('[paths...]', 'a stray or quarantined directory, or set-aside files of one partition')
    .option('--topic <name>', 'the topic to create for the records')
    .option('--from-offset <offset>', 'the first offset to take', parseOffset)
    .option('--to-offset <offset>', 'the last offset to take', parseOffset)
    .option('--dry-run', 'check the records and the cluster, and write nothing')
  addOutputOption(command)
  return addConnectOptions(command).action((paths: string[], options: SalvageOptions) => {
    const { topic, fromOffset, toOffset } = options
    if (paths.length > 0) return salvage(context, paths, options)
    if ((topic ?? fromOffset ?? toOffset) !== undefined)
      throw new CommandError(
        EXIT.usage,
        'Cannot salvage records: no path is given',
        'List them with `millrace salvage`',
      )
    return withClient(context, options, (client) => listKeptData(context, client, options))
  })
}

async function salvage(context: Context, paths: readonly string[], options: SalvageOptions): Promise<void> {
  const { topic, fromOffset = 0, toOffset = Infinity, dryRun = false } = options
  if (toOffset < fromOffset)
    throw new CommandError(EXIT.usage, 'Cannot salvage records: --to-offset is below --from-offset')
  const { findFiles, summarize } = await import('./salvage-source.ts')
  const source = { paths: await findFiles(paths), startOffset: fromOffset, endOffset: toOffset + 1 }
  const summary = await summarize(context, source)
  if (topic !== undefined) {
    const { copyToTopic } = await import('./salvage-copy.ts')
    await withClient(context, options, (client) =>
      interruptible(context, (signal) =>
        copyToTopic(context, client, source, summary, { topic, dryRun, signal }),
      ),
    )
    await context.err.note(
      `${dryRun ? 'Would copy' : 'Copied'} ${counted(summary.recordCount, 'record')} to ${topic}`,
    )
  }
  await printFields(context.out, outputFormat(options.output, context.out), FIELDS, summary)
}
