/** `millrace mirror switch` and `failover`: open mirrored topics for writes. `switch` needs the source, and `failover` works without it. */
import { Option, type Command } from 'commander'
import type { FailoverReport } from '../../src/mirror/fail-over.ts'
import { isError } from '../../src/mirror/findings.ts'
import type { SwitchReport } from '../../src/mirror/switch-steps.ts'
import { parseDuration } from '../arguments.ts'
import type { Context } from '../context.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { counted, isoTime } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'
import {
  addSourceOptions,
  filterOf,
  topicsCommand,
  withSides,
  withTarget,
  type MirrorFlags,
} from './connections.ts'
import { PARTITION_COLUMNS, printReport } from './report.ts'
import { addStateOptions, copiersOf, copiesPositions, type StateFlags } from './state-flags.ts'
import type { Sides } from '../../src/mirror/side.ts'

export const TIMEOUT_MS = 120_000

interface SwitchFlags extends MirrorFlags, StateFlags {
  readonly dryRun?: boolean
  readonly cancel?: boolean
  readonly timeout?: number
}

interface FailoverFlags extends MirrorFlags, StateFlags {
  readonly dryRun?: boolean
  readonly keepAll?: boolean
  readonly reopen?: boolean
  readonly yes?: boolean
}

const SWITCH_COLUMNS: readonly Column<SwitchReport['partitions'][number]>[] = [
  ...PARTITION_COLUMNS,
  {
    name: 'sourceEndOffset',
    title: 'Source end',
    value: ({ sourceEndOffset }) => sourceEndOffset,
    unit: 'id',
  },
  {
    name: 'copiedEndOffset',
    title: 'Copied end',
    value: ({ copiedEndOffset }) => copiedEndOffset,
    unit: 'id',
  },
]

type Failed = FailoverReport['partitions'][number]
const lostCountOf = ({ sourceEndOffset, keptEndOffset }: Failed): number | null =>
  sourceEndOffset === null ? null : Math.max(0, sourceEndOffset - keptEndOffset)

const FAILOVER_COLUMNS: readonly Column<Failed>[] = [
  ...PARTITION_COLUMNS,
  { name: 'keptEndOffset', title: 'Kept end', value: ({ keptEndOffset }) => keptEndOffset, unit: 'id' },
  {
    name: 'sourceEndOffset',
    title: 'Source end, last seen',
    value: ({ sourceEndOffset }) => sourceEndOffset,
    unit: 'id',
  },
  { name: 'lostCountMin', title: 'Lost at least', value: lostCountOf },
]

export function switchCommand(context: Context): Command {
  const description =
    'Complete the copy, take the last positions, and open the topics for writes. A Millrace source is made read-only first. ' +
    'Any other needs stopped writers, empty groups and no open transaction.'
  return addOutputOption(addStateOptions(addSourceOptions(topicsCommand('switch', description))))
    .option('--dry-run', 'check both sides, and change nothing')
    .addOption(new Option('--cancel', 'undo a switch that was interrupted').conflicts('dryRun'))
    .option(
      '--timeout <time>',
      'for the copy to catch up and for transactions to end (default: 2m)',
      parseDuration,
    )
    .action((name: string, flags: SwitchFlags) =>
      withSides(context, name, flags, async (sides) => {
        const { cancelSwitch, switchOver } = await import('../../src/mirror/switch-over.ts')
        const { dryRun: isDryRun = false, timeout: timeoutMs = TIMEOUT_MS } = flags
        if (flags.cancel === true)
          return context.err.note(
            `Undid the switch of ${counted((await cancelSwitch(sides, filterOf(flags))).length, 'topic')}`,
          )
        const state = { copiesPositions: copiesPositions(flags), stateCopiers: copiersOf(context, flags) }
        const report = await switchOver(sides, { filter: filterOf(flags), isDryRun, timeoutMs, ...state })
        const { partitions, findings, makesSourceReadOnly } = report
        const fields = { isOpen: !isDryRun, makesSourceReadOnly }
        await printReport(context, flags, {
          fields,
          columns: SWITCH_COLUMNS,
          partitions,
          findings,
          summary: [summarizeSwitch(report, isDryRun)],
        })
      }),
    )
}

function summarizeSwitch(
  { partitions, findings, makesSourceReadOnly }: SwitchReport,
  isDryRun: boolean,
): string {
  const topics = countTopics(partitions)
  if (isDryRun && findings.some(isError)) return 'The switch would fail. Nothing was changed'
  if (partitions.length === 0) return 'The topics are open already'
  const leftCount = partitions.reduce(
    (sum, each) => sum + Math.max(0, each.sourceEndOffset - each.copiedEndOffset),
    0,
  )
  if (isDryRun)
    return `Would copy ${counted(leftCount, 'more offset')} and open ${topics}. Nothing was changed`
  const source = makesSourceReadOnly
    ? 'They are read-only at the source'
    : 'The source still accepts writes to them; a running mirror reports any'
  return `Opened ${topics}. ${source}`
}

export function failoverCommand(context: Context): Command {
  const description = 'Open the topics for writes without the source, and report what may be lost.'
  return addOutputOption(topicsCommand('failover', description))
    .option('--dry-run', 'report what may be lost, and change nothing')
    .option('--keep-all', 'of a consistent mirror, keep the records after the last complete cut too')
    .addOption(
      new Option(
        '--skip <part...>',
        'do not raise the schema IDs or the lock tokens beyond the source’s',
      ).choices(['schemas', 'keys']),
    )
    .option('--reopen', 'instead, open the topics that a switch or a return has made read-only here')
    .addOption(yesOption())
    .action((name: string, flags: FailoverFlags) =>
      withTarget(context, name, flags, async (sides) => {
        if (flags.reopen === true) return reopen(context, sides, flags)
        const { failOver } = await import('../../src/mirror/fail-over.ts')
        const { dryRun: isDryRun = false, keepAll: keepsAll = false } = flags
        const options = { filter: filterOf(flags), keepsAll, stateCopiers: copiersOf(context, flags) }
        if (!isDryRun && flags.yes !== true) {
          const planned = await failOver(sides, { ...options, isDryRun: true })
          const effect = `${describeLoss(planned)}. This opens ${countTopics(planned.partitions)}`
          await requireConfirmation(context, flags, { action: 'fail over', effect })
        }
        const report = await failOver(sides, { ...options, isDryRun })
        const { partitions, sourceSeenMs } = report
        const outcome = isDryRun
          ? `Would open ${countTopics(partitions)}`
          : `Opened ${countTopics(partitions)}. Keep clients away from the source`
        await printReport(context, flags, {
          fields: { isOpen: !isDryRun, sourceSeenMs },
          columns: FAILOVER_COLUMNS,
          partitions,
          // Downgrade the findings to notes, because the failover has succeeded despite them.
          findings: report.findings.map((each) => ({ ...each, severity: 'note' })),
          summary:
            partitions.length === 0 ? ['The topics are open already'] : [describeLoss(report), outcome],
        })
      }),
    )
}

async function reopen(context: Context, sides: Omit<Sides, 'source'>, flags: FailoverFlags): Promise<void> {
  const { reopenTopics } = await import('../../src/mirror/fail-over.ts')
  const { dryRun = false, yes = false } = flags
  const warning = 'They lack whatever was written to the cluster that took over'
  if (!dryRun && !yes) {
    const names = await reopenTopics(sides, filterOf(flags), true)
    const effect = `This opens ${counted(names.length, 'topic')}. ${warning}`
    await requireConfirmation(context, flags, { action: 'reopen the topics', effect })
  }
  const names = await reopenTopics(sides, filterOf(flags), dryRun)
  await printRows(
    context.out,
    outputFormat(flags.output, context.out),
    [{ name: 'topic', title: 'Topic', value: (name) => name }],
    names,
  )
  await context.err.note(`${dryRun ? 'Would open' : 'Opened'} ${counted(names.length, 'topic')}. ${warning}`)
}

function describeLoss({ partitions, sourceSeenMs, afterCutCount }: FailoverReport): string {
  const lostCount = partitions.reduce((sum, each) => sum + (lostCountOf(each) ?? 0), 0)
  if (sourceSeenMs === null)
    return 'The mirror has never reported how much the source has, so any amount may be lost'
  const loss = `The copy lacks ${counted(lostCount, 'offset')} that the source was seen to have, and perhaps whatever it accepted after ${isoTime(sourceSeenMs)}`
  if (afterCutCount === 0) return loss
  return `${loss}. That includes ${counted(afterCutCount, 'copied offset')} after the last cut: a failover sets them aside, unless --keep-all accepts partial transactions`
}

function countTopics(partitions: readonly { readonly topic: string }[]): string {
  return counted(new Set(partitions.map(({ topic }) => topic)).size, 'topic')
}
