/** `millrace cluster balance`: shows the balancer's plan, runs it with progress, and cancels it. */
import { Command, Option } from 'commander'
import type { BalanceOptions, BalancePlan, BalanceStatus, Client } from '../../src/index.ts'
import { parseBrokerIds, parseRate, parseReplicationFactor } from '../arguments.ts'
import { addConnectOptions, withClient, type ConnectOptions, type OutputOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { codeOf, CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted, humanBytes } from '../terminal/format.ts'
import {
  addOutputOption,
  formatJson,
  jsonLine,
  outputFormat,
  printRows,
  type Column,
} from '../terminal/output.ts'
import { waitFor } from '../terminal/progress.ts'
import { printable } from '../terminal/terminal.ts'
import { MOVE_COLUMNS } from './moves.ts'
import { writePlanFile } from './plan-file.ts'

export interface RunOptions extends ConnectOptions {
  readonly throttle?: number
  readonly allowSharedRacks?: boolean
  readonly replicationFactor?: number
  readonly exclude?: readonly number[]
}

interface BalanceFlags extends RunOptions, OutputOptions {
  readonly run?: boolean
  readonly detach?: boolean
  readonly status?: boolean
  readonly wait?: boolean
  readonly cancel?: boolean
  readonly moves?: boolean
  readonly save?: string
}

const BROKER_COLUMNS: readonly Column<BalancePlan['brokers'][number]>[] = [
  { name: 'brokerId', title: 'BROKER', value: ({ brokerId }) => brokerId, unit: 'id' },
  { name: 'rack', title: 'RACK', value: ({ rack }) => rack },
  { name: 'isExcluded', title: 'EXCLUDED', value: ({ isExcluded }) => isExcluded },
  { name: 'replicas', title: 'REPLICAS', value: ({ before }) => before.replicas },
  { name: 'replicasAfter', title: 'AFTER', value: ({ after }) => after.replicas },
  { name: 'leaders', title: 'LEADS', value: ({ before }) => before.leaders },
  { name: 'leadersAfter', title: 'AFTER', value: ({ after }) => after.leaders },
  { name: 'bytes', title: 'SIZE', value: ({ before }) => before.bytes, unit: 'bytes' },
  { name: 'bytesAfter', title: 'AFTER', value: ({ after }) => after.bytes, unit: 'bytes' },
]

/** The transient errors with which a poll fails during a controller failover. */
const TRANSIENT_ERRORS = /^(NOT_CONTROLLER|REQUEST_TIMED_OUT|CLIENT_(TIMED_OUT|DISCONNECTED|CANNOT_CONNECT))$/
const POLL_FAILURES_MAX = 3

export function balanceCommand(context: Context): Command {
  const planning = ['run', 'exclude', 'replicationFactor', 'throttle', 'allowSharedRacks', 'save']
  const command = new Command('balance')
    .summary('even out replicas, leaders and disk use')
    .description(
      'Show the plan that evens out replicas, leaders and disk use across racks, machines and brokers. With --run, the ' +
        'controller carries it out; Ctrl-C stops waiting but does not cancel.',
    )
    .option('--run', 'start the plan and show its progress')
    .addOption(new Option('--detach', 'like --run, but exit once it has started').implies({ run: true }))
    .addOption(new Option('--status', 'show the current or latest run').conflicts([...planning, 'cancel']))
    .addOption(new Option('--wait', 'follow the current run to its end').conflicts(['detach', 'cancel']))
    .addOption(
      new Option('--cancel', 'stop the current run and revert its moves in progress').conflicts(planning),
    )
    .option('--exclude <ids>', 'empty these brokers, such as 4,5', parseBrokerIds)
    .option(
      '-r, --replication-factor <count>',
      'raise partitions to this many replicas',
      parseReplicationFactor,
    )
    .option('--moves', 'list the partitions instead of the brokers')
    .option('--save <file>', 'write the plan in the format of kafka-reassign-partitions')
  addOutputOption(addRunOptions(command))
  return addConnectOptions(command).action((options: BalanceFlags) =>
    withClient(context, options, (client) => balance(context, client, options)),
  )
}

export function addRunOptions(command: Command): Command {
  return command
    .option('--throttle <rate>', 'bytes per second for each receiving broker, such as 100MiB', parseRate)
    .option('--allow-shared-racks', 'accept a plan that has too few racks for the replicas')
}

export function goalOf(options: RunOptions): BalanceOptions {
  const { exclude, replicationFactor, allowSharedRacks, throttle } = options
  return {
    exclude,
    minReplicationFactor: replicationFactor,
    allowSharedRacks,
    throttleBytesPerSecond: throttle,
  }
}

async function balance(context: Context, client: Client, options: BalanceFlags): Promise<void> {
  const { out, err } = context
  const admin = client.admin()
  const format = outputFormat(options.output, out)
  const printJson = (value: object): Promise<void> =>
    out.line(format === 'json' ? formatJson(value) : jsonLine(value))
  const isJson = format === 'json' || format === 'ndjson'
  if (options.cancel === true) {
    const before = await admin.describeBalance()
    const after = await admin.cancelBalance()
    if (isJson) await printJson(after)
    else await out.line(before.state === 'running' ? describeRun(after) : 'No balancer run is in progress')
    if (before.isContinuous && !after.isContinuous) await err.note('balancer.continuous.enable is now false')
    return
  }
  if (options.status === true || (options.wait === true && options.run !== true)) {
    if (options.wait === true && !(await followRun(context, client))) return
    const status = await admin.describeBalance()
    if (isJson) return printJson(status)
    await out.line(describeRun(status))
    if (status.moves.length > 0) await printRows(out, format, MOVE_COLUMNS, status.moves)
    return
  }
  if (options.save !== undefined) await savePlan(await admin.planBalance(goalOf(options)), options.save)
  const plan = await (options.run === true
    ? admin.startBalance(goalOf(options))
    : admin.planBalance(goalOf(options)))
  if (isJson) await printJson(plan)
  else if (options.moves === true) await printRows(out, format, MOVE_COLUMNS, plan.moves)
  else await printRows(out, format, BROKER_COLUMNS, plan.brokers)
  await err.line(describePlan(plan))
  if ((isJson || options.moves === true) && plan.moves.length < plan.totalCount)
    await err.note(`There are more; only the first ${counted(plan.moves.length, 'move')} are listed`)
  if (options.run !== true) {
    const status = await admin.describeBalance()
    if (status.state === 'running') await err.line(describeRun(status))
    else if (plan.totalCount > 0) await err.line('Nothing has moved yet; add --run to start')
  } else if (options.detach === true)
    await err.line('Started; follow it with `millrace cluster balance --wait`')
  else if (await followRun(context, client)) await err.line(describeRun(await admin.describeBalance()))
}

function savePlan({ moves, totalCount }: BalancePlan, path: string): Promise<void> {
  if (moves.length === totalCount) return writePlanFile(path, moves)
  throw new CommandError(
    EXIT.failed,
    `Cannot save the plan: it has more than ${counted(moves.length, 'partition')}`,
    'Use --run',
  )
}

export function describePlan({
  totalCount,
  replicaMoveCount,
  totalBytes,
  throttleBytesPerSecond,
}: BalancePlan): string {
  if (totalCount === 0) return 'The cluster is balanced'
  const rate = `${humanBytes(throttleBytesPerSecond)}/s per broker`
  return `Plan: change ${counted(totalCount, 'partition')}, copying ${counted(replicaMoveCount, 'replica')} (${humanBytes(totalBytes)}) at ${rate}`
}

function describeRun(status: BalanceStatus): string {
  const { state, doneCount, totalCount, doneBytes, totalBytes, isContinuous, reason } = status
  const progress = `${doneCount} of ${counted(totalCount, 'partition')} done (${humanBytes(doneBytes)} of ${humanBytes(totalBytes)})`
  const head = state === 'idle' ? 'The balancer has not run yet' : `Balancer ${state}: ${progress}`
  return `${head}${isContinuous ? ', continuous' : ''}${reason === null ? '' : `. ${printable(reason)}`}`
}

/** @returns False after Ctrl-C. @throws {CommandError} If the run fails or is cancelled. */
export async function followRun(context: Context, client: Client): Promise<boolean> {
  let failureCount = 0
  const isDone = await waitFor(context, async (progress) => {
    const status = await client
      .admin()
      .describeBalance()
      .catch((error: unknown) => {
        if (!TRANSIENT_ERRORS.test(codeOf(error)) || ++failureCount > POLL_FAILURES_MAX) throw error
        return null
      })
    if (status === null) return false
    failureCount = 0
    if (status.state === 'failed' || status.state === 'cancelled')
      throw new CommandError(
        EXIT.failed,
        status.reason ?? 'Cannot balance the cluster: the run was cancelled',
      )
    if (status.state === 'running') await progress.show(describeRun(status))
    return status.state !== 'running'
  })
  if (!isDone)
    await context.err.line(
      'Interrupted: the balancer continues. Stop it with `millrace cluster balance --cancel`',
    )
  return isDone
}
