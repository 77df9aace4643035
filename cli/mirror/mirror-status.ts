/** `millrace mirror status` and `verify`. */
import { Command } from 'commander'
import type { MirrorFinding, MirrorPartitionStatus, MirrorStatus } from '../../src/health/mirror-status.ts'
import type { VerifiedPartition } from '../../src/mirror/verify-mirror.ts'
import { addConnectOptions, withClient, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted, humanDuration } from '../terminal/format.ts'
import { addOutputOption, type Column } from '../terminal/output.ts'
import {
  addSourceOptions,
  filterOf,
  nameArgument,
  topicsCommand,
  withSides,
  type MirrorFlags,
} from './connections.ts'
import { PARTITION_COLUMNS, printReport } from './report.ts'
import { addStateOptions, copiersOf, copiesPositions, type StateFlags } from './state-flags.ts'

const STATUS_COLUMNS: readonly Column<MirrorPartitionStatus & { readonly mirror: string }>[] = [
  { name: 'mirror', title: 'Mirror', value: ({ mirror }) => mirror },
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
  { name: 'lagRecords', title: 'Lag', value: ({ lagRecords }) => lagRecords },
  { name: 'lagMs', title: 'Behind', value: ({ lagMs }) => lagMs, unit: 'ms' },
  {
    name: 'isStuck',
    title: 'Stuck',
    value: ({ isStuck }) => isStuck,
    style: ({ isStuck }) => (isStuck ? 'red' : null),
  },
]

const hex = (checksum: number): string => checksum.toString(16).padStart(8, '0')

const VERIFY_COLUMNS: readonly Column<VerifiedPartition>[] = [
  ...PARTITION_COLUMNS,
  { name: 'startOffset', title: 'From', value: ({ startOffset }) => startOffset, unit: 'id' },
  { name: 'endOffset', title: 'To', value: ({ endOffset }) => endOffset, unit: 'id' },
  { name: 'recordCount', title: 'Records', value: ({ recordCount }) => recordCount },
  { name: 'sourceChecksum', title: 'Source', value: ({ sourceChecksum }) => hex(sourceChecksum) },
  { name: 'targetChecksum', title: 'Target', value: ({ targetChecksum }) => hex(targetChecksum) },
  { name: 'uncopiedCount', title: 'Not compared', value: ({ uncopiedCount }) => uncopiedCount },
  {
    name: 'isEqual',
    title: 'Equal',
    value: ({ isEqual }) => isEqual,
    style: ({ isEqual }) => (isEqual ? null : 'red'),
  },
]

export function statusCommand(context: Context): Command {
  const command = new Command('status')
    .description(
      'Show the lag of each partition, and whatever is not copied. The exit code is 1 if that needs attention.',
    )
    .addArgument(nameArgument('[name]'))
  return addConnectOptions(addOutputOption(command)).action(
    (name: string | undefined, options: OutputOptions) =>
      withClient(context, options, async (client) => {
        const { isStale, readMirrorStatuses } = await import('../../src/health/mirror-status.ts')
        const all = await readMirrorStatuses(client)
        if (all === null)
          throw new CommandError(
            EXIT.notAuthorised,
            'Cannot read the status of mirrors: this user may not',
            'Allow it READ on the keys with the prefix __mirror/',
          )
        const statuses = all.filter((status) => status.name === (name ?? status.name))
        if (statuses.length === 0 && name !== undefined)
          throw new CommandError(
            EXIT.notFound,
            `Cannot find mirror ${name}: it has never been active here`,
            'Start it with `millrace mirror run`',
          )
        const nowMs = Date.now()
        const stale = statuses.filter((status) => status.partitions.length > 0 && isStale(status, nowMs))
        await printReport(context, options, {
          fields: {
            mirrors: statuses.map((status) => ({
              ...status,
              partitions: undefined,
              findings: undefined,
              format: undefined,
            })),
          },
          columns: STATUS_COLUMNS,
          partitions: statuses.flatMap((status) =>
            status.partitions.map((each) => ({
              mirror: status.name,
              ...each,
              lagMs: each.lagMs + (stale.includes(status) ? nowMs - status.updatedMs : 0),
            })),
          ),
          findings: [
            ...stale.map((status) => notRunning(status, nowMs)),
            ...statuses.flatMap(({ findings }) => findings),
          ],
          summary:
            statuses.length === 0
              ? ['No mirror has been active here']
              : statuses.map((status) => summarize(status, nowMs)),
        })
      }),
  )
}

function notRunning({ name, updatedMs }: MirrorStatus, nowMs: number): MirrorFinding {
  const message = `No instance has been active for ${humanDuration(nowMs - updatedMs)}`
  return {
    code: 'not-running',
    severity: 'error',
    subject: `mirror ${name}`,
    message,
    remedy: 'Start "millrace mirror run"',
  }
}

function summarize(
  { name, partitions, omitted, updatedMs, cutMs, isConsistent }: MirrorStatus,
  nowMs: number,
): string {
  const ago = (timeMs: number): string => `${humanDuration(Math.max(0, nowMs - timeMs))} ago`
  const cut = cutMs === null ? 'no cut is complete yet' : `readers see the cut of ${ago(cutMs)}`
  return [
    `Mirror ${name}: ${counted(partitions.length + omitted.partitions, 'partition')}, reported ${ago(updatedMs)}`,
    ...(isConsistent ? [cut] : []),
    ...(omitted.partitions + omitted.findings > 0
      ? [`${omitted.partitions} partitions and ${omitted.findings} findings did not fit`]
      : []),
  ].join('; ')
}

export function verifyCommand(context: Context): Command {
  const description =
    'Read both sides, and compare their records by checksum, their positions and their other state. It writes nothing.'
  return addOutputOption(addStateOptions(addSourceOptions(topicsCommand('verify', description)))).action(
    (name: string, flags: MirrorFlags & StateFlags) =>
      withSides(context, name, flags, async (sides) => {
        const { verifyMirror } = await import('../../src/mirror/verify-mirror.ts')
        const options = {
          filter: filterOf(flags),
          comparesPositions: copiesPositions(flags),
          stateCopiers: copiersOf(context, flags),
        }
        const { partitions, findings } = await verifyMirror(sides, options)
        const sum = (field: 'recordCount' | 'uncopiedCount'): number =>
          partitions.reduce((total, each) => total + each[field], 0)
        const differing = partitions.filter(({ isEqual }) => !isEqual).length
        const summary = [
          `Compared ${counted(sum('recordCount'), 'record')} in ${counted(partitions.length, 'partition')}: ${differing === 0 ? 'all are equal' : counted(differing, 'partition differs', 'partitions differ')}`,
          ...(sum('uncopiedCount') > 0
            ? [`The source has ${counted(sum('uncopiedCount'), 'later offset')}`]
            : []),
        ]
        await printReport(context, flags, { columns: VERIFY_COLUMNS, partitions, findings, summary })
      }),
  )
}
