/**
 * `millrace topic trim`: deletes the oldest records of a topic (DeleteRecords). Offsets are fixed before the
 * confirmation prompt, so records that arrive later are kept.
 */
import { Command } from 'commander'
import { millraceCommand } from '../../src/base/shell-command.ts'
import type { Admin, Client } from '../../src/index.ts'
import { parseFrom, parsePartitions, type Position } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { resolvePosition, selectPartitions } from '../offsets.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { counted } from '../terminal/format.ts'
import {
  addOutputOption,
  outputFormat,
  printRows,
  type Column,
  type OutputFormat,
} from '../terminal/output.ts'
import { listRanges, type PartitionRange } from '../../src/transfer/partition-ranges.ts'
import { describeTrimSpace, measureTrim, noneIfFailed } from './trim-space.ts'

interface TrimOptions extends ConnectOptions {
  readonly before: Position
  readonly partitions?: readonly number[]
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly output?: OutputFormat
}

const COLUMNS: readonly Column<PartitionRange & { readonly offset: number }>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'oldStartOffset', title: 'OLD START', value: ({ startOffset }) => startOffset },
  { name: 'newStartOffset', title: 'NEW START', value: ({ offset }) => offset },
  { name: 'endOffset', title: 'END', value: ({ endOffset }) => endOffset },
]

export function trimCommand(context: Context): Command {
  const command = new Command('trim')
    .summary('delete the oldest records of a topic')
    .description('Permanently delete the records before a position.')
    .argument('<topic>', 'topic name')
    .requiredOption(
      '--before <position>',
      'first record to keep: an offset, or a time such as 2026-01-31 or 7d; latest deletes all records',
      (text) => parseFrom(text, Date.now()),
    )
    .option('-p, --partitions <list>', 'only these partitions, such as 0 or 0,2-4', parsePartitions)
    .option('--dry-run', 'show the new start offsets without deleting')
    .addOption(yesOption())
  addOutputOption(command)
  return addConnectOptions(command).action((topic: string, options: TrimOptions) =>
    withClient(context, options, (client) => trim(context, client, topic, options)),
  )
}

async function trim(context: Context, client: Client, topic: string, options: TrimOptions): Promise<void> {
  const { out, err } = context
  const { before, dryRun = false } = options
  const ranges = await listRanges(client, await selectPartitions(client, topic, options.partitions))
  if (before.kind === 'offset') checkOffset(ranges, before.offset)
  const plan = await resolvePosition(client, ranges, before)
  const changes = plan.filter(({ offset, startOffset }) => offset > startOffset)
  const count = changes.reduce((sum, { offset, startOffset }) => sum + offset - startOffset, 0)
  const size = `${counted(count, 'offset')} from ${counted(changes.length, 'partition')} of ${topic}`
  const admin = client.admin()
  const deletions = changes.map(({ partition, offset }) => ({ topic, partition, before: offset }))
  // Measure all selected partitions, including those from which this command deletes nothing, so that the report can suggest a
  // later offset that would free space there.
  const trims = plan.map(({ partition, offset }) => ({ topic, partition, before: offset }))
  const measure = () => measureTrim(admin, topic, trims)
  const refusal = await findPolicyRefusal(admin, topic)
  const space = refusal === null ? await measure() : []
  if (refusal !== null) await err.note(refusal)
  if (!dryRun && changes.length > 0) {
    await requireConfirmation(context, options, {
      action: `trim ${topic}`,
      effect: `This permanently trims ${size}`,
      async show() {
        for (const line of describeTrimSpace(topic, space, null)) await err.line(line)
      },
    })
    await admin.deleteRecords(deletions)
  }
  await printRows(out, outputFormat(options.output, out), COLUMNS, plan)
  await err.line(dryRun ? `Dry run: would trim ${size}` : `Trimmed ${size}`)
  if (refusal !== null) return
  for (const line of describeTrimSpace(topic, space, dryRun ? null : await measure())) await err.line(line)
}

/**
 * Explains why the cleanup policy forbids a trim, or returns null. The broker enforces the rule; this check only improves the message,
 * and keeps a dry run from reporting freed space.
 */
async function findPolicyRefusal(admin: Admin, topic: string): Promise<string | null> {
  const [described] = await admin
    .describeConfigs([{ type: 'topic', name: topic }], { keys: ['cleanup.policy'] })
    .catch(noneIfFailed)
  const policy = described?.configs[0]?.value
  if (typeof policy !== 'string' || policy.includes('delete')) return null
  const compact = `. To remove its superseded records, use \`${millraceCommand('topic alter', topic, '--config max.compaction.lag.ms=1m')}\``
  return `Cannot trim ${topic}: its cleanup.policy lacks delete${policy.includes('compact') ? compact : ''}`
}

/** Rejects an offset beyond a partition's end, so that a typo does not empty the partition. */
function checkOffset(ranges: readonly PartitionRange[], offset: number): void {
  const short = ranges.find(({ endOffset }) => endOffset < offset)
  if (short === undefined) return
  throw new CommandError(
    EXIT.failed,
    `Cannot trim ${short.topic} before offset ${offset}: partition ${short.partition} ends at ${short.endOffset}`,
    'Nothing was deleted. Select partitions with --partitions, or delete all records with --before latest',
  )
}
