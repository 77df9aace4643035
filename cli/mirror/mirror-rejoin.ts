/** `millrace mirror return` and `resync`: save the records that diverge from the source (the "tail"), truncate them, and resume mirroring. */
import { Option, type Command } from 'commander'
import type { RejoinOptions, RejoinReport, Tail } from '../../src/mirror/rejoin.ts'
import { parseDuration } from '../arguments.ts'
import type { Context } from '../context.ts'
import { canAsk, requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, type Column } from '../terminal/output.ts'
import { addSourceOptions, filterOf, topicsCommand, withSides, type MirrorFlags } from './connections.ts'
import { TIMEOUT_MS } from './mirror-switch.ts'
import { PARTITION_COLUMNS, printReport } from './report.ts'
import { copiesPositions, type StateFlags } from './state-flags.ts'

interface RejoinFlags extends MirrorFlags, StateFlags {
  readonly dryRun?: boolean
  readonly yes?: boolean
  readonly consistent?: boolean
  readonly fromStart?: boolean
  readonly undoSwitch?: boolean
  readonly timeout?: number
}

const COLUMNS: readonly Column<Tail & { readonly resumeOffset: number | null }>[] = [
  ...PARTITION_COLUMNS,
  {
    name: 'commonEndOffset',
    title: 'Common end',
    value: ({ commonEndOffset }) => commonEndOffset,
    unit: 'id',
  },
  { name: 'endOffset', title: 'Own end', value: ({ endOffset }) => endOffset, unit: 'id' },
  { name: 'recordCount', title: 'Tail records', value: ({ recordCount }) => recordCount },
  { name: 'keptIn', title: 'Kept in', value: ({ keptIn }) => keptIn },
  { name: 'resumeOffset', title: 'Copy resumes at', value: ({ resumeOffset }) => resumeOffset, unit: 'id' },
]

export function returnCommand(context: Context): Command {
  const description =
    'Make an old primary (-b) the mirror of the cluster that took over (--source). It becomes read-only, and the records that were ' +
    'never copied move to a topic of their own. Then start `millrace mirror run`.'
  return rejoinCommand('return', description)
    .option('--consistent', 'the mirror will run with --consistent')
    .option('--no-consistent', 'the mirror will run with --no-consistent')
    .option('--timeout <time>', 'for open transactions to end (default: 2m)', parseDuration)
    .action((name: string, flags: RejoinFlags) =>
      withSides(context, name, flags, async (sides) => {
        const { returnTopics } = await import('../../src/mirror/return-topics.ts')
        const options = { isConsistent: flags.consistent, timeoutMs: flags.timeout ?? TIMEOUT_MS }
        await print(
          context,
          flags,
          await returnTopics(sides, { ...(await optionsOf(context, flags)), ...options }),
        )
      }),
    )
}

export function resyncCommand(context: Context): Command {
  const description =
    'Follow a source that was truncated or recreated. The records that it no longer has move to a topic of their own. ' +
    'It also accepts the gaps that were reported as expired.'
  return rejoinCommand('resync', description)
    .option('--from-start', 'copy the topics again in full')
    .addOption(
      new Option(
        '--undo-switch',
        'make topics that a switch or a failover has opened follow again',
      ).conflicts('fromStart'),
    )
    .action((name: string, flags: RejoinFlags) =>
      withSides(context, name, flags, async (sides) => {
        const { resyncTopics } = await import('../../src/mirror/resync-topics.ts')
        await print(
          context,
          flags,
          await resyncTopics(sides, {
            ...(await optionsOf(context, flags)),
            isFromStart: flags.fromStart ?? false,
            undoesSwitch: flags.undoSwitch ?? false,
            async beforeUndo(topics) {
              const effect = `This makes ${counted(topics.length, 'switched topic')} read-only, and follows the source again`
              await requireConfirmation(context, flags, { action: 'undo the switch', effect })
            },
          }),
        )
      }),
    )
}

function rejoinCommand(name: string, description: string): Command {
  return addOutputOption(addSourceOptions(topicsCommand(name, description)))
    .addOption(
      new Option('--skip <part...>', 'leave the target’s positions as they are').choices(['positions']),
    )
    .option('--dry-run', 'report the tails, and change nothing')
    .addOption(yesOption())
}

async function optionsOf(
  context: Context,
  flags: RejoinFlags,
): Promise<RejoinOptions & { readonly filter: ReturnType<typeof filterOf> }> {
  const { dryRun: isDryRun = false } = flags
  // Fail now if the command needs a confirmation but has no terminal to ask on, before any topic is closed to writes.
  const confirmation = { action: 'truncate', effect: 'This truncates the records that only this cluster has' }
  if (!isDryRun && !canAsk(context)) await requireConfirmation(context, flags, confirmation)
  return {
    filter: filterOf(flags),
    isDryRun,
    copiesPositions: copiesPositions(flags),
    async beforeTruncation(tails) {
      const kept = tails.filter(({ recordCount }) => recordCount > 0)
      for (const { topic, partition, recordCount, commonEndOffset, keptIn } of kept)
        await context.err.note(
          `Set aside ${counted(recordCount, 'record')} of ${topic}-${partition}, from offset ${commonEndOffset}, in ${keptIn}`,
        )
      const emptied = tails.filter(({ mayBeEmptied }) => mayBeEmptied)
      if (emptied.length > 0) await context.err.note(describeEmptied(emptied))
      if (kept.length + emptied.length > 0)
        await requireConfirmation(context, flags, {
          ...confirmation,
          aftermath: 'The topics stay read-only until you repeat the command',
        })
    },
  }
}

function describeEmptied(tails: readonly Tail[]): string {
  const topics = [...new Set(tails.map(({ topic }) => topic))].join(', ')
  return `${counted(tails.length, 'partition')} of ${topics} may be emptied and copied again. Until then only the source has their records`
}

function print(
  context: Context,
  flags: RejoinFlags,
  { tails, resumeOffsets, findings }: RejoinReport,
): Promise<void> {
  const partitions = tails.map((tail) => ({
    ...tail,
    resumeOffset: resumeOffsets.get(`${tail.topic}-${tail.partition}`) ?? null,
  }))
  const records = counted(
    tails.reduce((sum, { recordCount }) => sum + recordCount, 0),
    'record',
  )
  const emptied = tails.filter(({ mayBeEmptied }) => mayBeEmptied)
  const summary =
    flags.dryRun === true
      ? `Would set aside ${records}. Nothing was changed`
      : `Set aside ${records}. \`millrace mirror run\` continues from the source`
  return printReport(context, flags, {
    columns: COLUMNS,
    partitions,
    findings,
    summary: [...(flags.dryRun === true && emptied.length > 0 ? [describeEmptied(emptied)] : []), summary],
  })
}
