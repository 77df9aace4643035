/** What `topic reassign` and `cluster reassign` share: checking, starting, following and cancelling reassignments. */
import { Option, type Command } from 'commander'
import type { Client, Reassignment, TopicPartition } from '../../src/index.ts'
import { findFullTarget, roomOf, targetsOf } from '../../src/placement/disk-room.ts'
import { describeDisks } from '../../src/health/disk-findings.ts'
import { parseRate } from '../arguments.ts'
import { TELL_TIMEOUT_MS, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { outputFormat, printRows, type Column } from '../terminal/output.ts'
import { waitFor } from '../terminal/progress.ts'
import { removeThrottles, setThrottles } from './move-throttles.ts'

export interface MoveOptions extends OutputOptions {
  readonly throttle?: number
  readonly verify?: boolean
  readonly cancel?: boolean
  readonly dryRun?: boolean
  readonly wait?: boolean
}

export interface Move {
  readonly topic: string
  readonly partition: number
  readonly from: readonly number[]
  readonly to: readonly number[]
}

export const MOVE_COLUMNS: readonly Column<Move>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'from', title: 'FROM', value: ({ from }) => from },
  { name: 'to', title: 'TO', value: ({ to }) => to },
]

export const UNDER_WAY_COLUMNS: readonly Column<Reassignment>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'replicas', title: 'REPLICAS', value: ({ replicas }) => replicas },
  { name: 'adding', title: 'COMING', value: ({ adding }) => adding },
  { name: 'removing', title: 'GOING', value: ({ removing }) => removing },
]

export function addMoveOptions(command: Command): Command {
  return command
    .addOption(
      new Option(
        '--throttle <rate>',
        'bytes per second for each broker, such as 50MiB; removed by --wait or --verify',
      )
        .argParser(parseRate)
        .conflicts(['cancel', 'verify']),
    )
    .addOption(
      new Option(
        '--verify',
        'fail unless the reassignments have ended, and then remove their throttles',
      ).conflicts('cancel'),
    )
    .option('--cancel', 'cancel the reassignments in progress')
    .option('--dry-run', 'show the plan without applying it')
    .option('--wait', 'wait for completion; Ctrl-C stops waiting but does not cancel')
}

/** @param command - The subcommand to show after `millrace` in the advice. */
export async function startMoves(
  context: Context,
  client: Client,
  moves: readonly Move[],
  options: MoveOptions,
  command: string,
): Promise<void> {
  const admin = client.admin()
  await checkRoom(client, moves)
  if (options.dryRun === true) return
  if (options.throttle !== undefined) await setThrottles(admin, moves, options.throttle)
  await admin.alterPartitionReassignments(
    moves.map(({ topic, partition, to }) => ({ topic, partition, replicas: to })),
  )
  const verify = options.throttle === undefined ? '' : ' --verify'
  if (options.wait !== true)
    return context.err.line(`Reassignment started; follow it with \`millrace ${command} --wait${verify}\``)
  const isDone = await waitForMoves(context, client, moves)
  if (isDone && options.throttle !== undefined)
    await removeThrottles(
      admin,
      moves.map(({ topic }) => topic),
    )
}

/**
 * Lists the reassignments in progress, and handles the flags that act on them without starting new ones, such as `--verify` and
 * `--cancel`.
 */
export async function manageMoves(
  context: Context,
  client: Client,
  asked: readonly TopicPartition[],
  options: MoveOptions,
  whenEmpty: string,
): Promise<void> {
  const { out, err } = context
  const { throttle, verify = false, wait = false, dryRun = false } = options
  const admin = client.admin()
  const format = outputFormat(options.output, out)
  const underWay = await admin.listPartitionReassignments(asked)
  if (options.cancel === true) {
    await admin.alterPartitionReassignments(
      underWay.map(({ topic, partition }) => ({ topic, partition, replicas: null })),
      { validateOnly: dryRun },
    )
    await printRows(out, format, UNDER_WAY_COLUMNS, underWay, 'No reassignments to cancel')
    if (underWay.length > 0 && !dryRun)
      await err.line(`Cancelled ${counted(underWay.length, 'reassignment')}`)
    return
  }
  await printRows(out, format, UNDER_WAY_COLUMNS, underWay, whenEmpty)
  if (throttle !== undefined && !dryRun) {
    const moves = underWay.map(({ topic, partition, replicas, adding }) => ({
      topic,
      partition,
      from: replicas.filter((id) => !adding.includes(id)),
      to: replicas,
    }))
    await setThrottles(admin, moves, throttle)
  }
  const isDone = wait ? await waitForMoves(context, client, asked) : underWay.length === 0
  if (verify && !wait && !isDone)
    throw new CommandError(
      EXIT.failed,
      `Cannot verify the reassignment: it continues for ${counted(underWay.length, 'partition')}`,
      'Add --wait',
    )
  if (isDone && !dryRun && (verify || throttle !== undefined))
    await removeThrottles(
      admin,
      asked.map(({ topic }) => topic),
    )
}

/**
 * Checks that the target brokers have disk space for the moves. A broker that does not report its disk is assumed to have enough space.
 * @param moves - `share` is the fraction of the partition's size that counts; 1 by default.
 * @returns The cause for an error message, or null if everything fits.
 */
export async function findLackOfRoom(
  client: Client,
  moves: readonly (Move & { readonly share?: number })[],
): Promise<string | null> {
  const copies = moves.filter((move) => targetsOf(move).length > 0)
  if (copies.length === 0) return null
  const ids = [...new Set(copies.flatMap(({ from, to }) => [...from, ...to]))]
  const { logDirs } = await describeDisks(client.admin(), ids, { timeoutMs: TELL_TIMEOUT_MS })
  const sizes = new Map<string, number>()
  for (const { topic, partition, sizeBytes } of logDirs.flatMap(({ partitions }) => partitions))
    sizes.set(`${topic}-${partition}`, Math.max(sizeBytes, sizes.get(`${topic}-${partition}`) ?? 0))
  const room = new Map(logDirs.map((directory) => [directory.brokerId, roomOf(directory)]))
  const sized = copies.map((move) => ({
    ...move,
    sizeBytes: (sizes.get(`${move.topic}-${move.partition}`) ?? 0) * (move.share ?? 1),
  }))
  return findFullTarget(sized, (id) => room.get(id) ?? Infinity)
}

async function checkRoom(client: Client, moves: readonly Move[]): Promise<void> {
  const full = await findLackOfRoom(client, moves)
  if (full !== null)
    throw new CommandError(
      EXIT.failed,
      `Cannot reassign partitions: ${full}`,
      'Free space there, or choose other brokers',
    )
}

/** @returns False after Ctrl-C. */
async function waitForMoves(
  context: Context,
  client: Client,
  asked: readonly { readonly topic: string; readonly partition: number }[],
): Promise<boolean> {
  const { err } = context
  let left = asked.length
  const isDone = await waitFor(context, async (progress) => {
    const moving = await client.admin().listPartitionReassignments(asked)
    left = moving.length
    if (left > 0)
      await progress.show(`Moving: ${asked.length - left} of ${counted(asked.length, 'partition')} done`)
    return left === 0
  })
  await err.line(
    isDone
      ? `Done: ${counted(asked.length, 'partition')}`
      : `Interrupted: the reassignment of ${counted(left, 'partition')} continues in the background`,
  )
  return isDone
}
