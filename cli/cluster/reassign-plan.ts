/** `millrace cluster reassign FILE`: executes, verifies or cancels a plan file of `kafka-reassign-partitions`. */
import { Command } from 'commander'
import type { Client } from '../../src/index.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows } from '../terminal/output.ts'
import {
  addMoveOptions,
  manageMoves,
  MOVE_COLUMNS,
  startMoves,
  type Move,
  type MoveOptions,
} from './moves.ts'
import { readPlanFile, writePlanFile, type PlanEntry } from './plan-file.ts'
import { getBroker } from './cluster-view.ts'

interface PlanOptions extends MoveOptions {
  readonly rollback?: string
}

export function reassignPlanCommand(context: Context): Command {
  const command = new Command('reassign')
    .summary('move replicas as a Kafka plan file says')
    .description(
      'Move replicas as a JSON plan file of kafka-reassign-partitions says. The whole plan is checked before anything moves.',
    )
    .argument('<file>', 'the plan')
    .option('--rollback <file>', 'first write the current assignment as a plan')
  addOutputOption(addMoveOptions(command))
  return addConnectOptions(command).action(async (path: string, options: PlanOptions) => {
    const entries = await readPlanFile(path)
    await withClient(context, options, (client) => reassign(context, client, path, entries, options))
  })
}

async function reassign(
  context: Context,
  client: Client,
  path: string,
  entries: readonly PlanEntry[],
  options: PlanOptions,
): Promise<void> {
  const { out } = context
  const all = await resolve(client, entries)
  const moves = all.filter(({ from, to }) => from.join() !== to.join())
  if (options.verify === true && moves.length > 0) {
    const [{ topic, partition, from, to }] = moves as [Move]
    const cause = `${topic}-${partition} has replicas ${from.join()} instead of ${to.join()}`
    throw new CommandError(
      EXIT.failed,
      `Cannot verify the reassignment: ${cause} (${counted(moves.length, 'difference')})`,
    )
  }
  if (options.cancel === true || moves.length === 0)
    return manageMoves(context, client, all, options, 'The replicas match the plan')
  await printRows(out, outputFormat(options.output, out), MOVE_COLUMNS, moves)
  if (options.rollback !== undefined)
    await writePlanFile(
      options.rollback,
      moves.map((move) => ({ ...move, to: move.from })),
    )
  await checkTargetsLive(client, moves)
  await startMoves(context, client, moves, options, `cluster reassign ${path}`)
}

/** Adds the replicas that each partition has once any reassignment in progress is complete. */
async function resolve(client: Client, entries: readonly PlanEntry[]): Promise<Move[]> {
  const admin = client.admin()
  const topics = new Map((await admin.describeTopics(null)).map(({ name, partitions }) => [name, partitions]))
  const underWay = await admin.listPartitionReassignments(null)
  const removing = new Map(underWay.map((move) => [`${move.topic}-${move.partition}`, move.removing]))
  return entries.map((entry) => {
    const name = `${entry.topic}-${entry.partition}`
    const replicas = topics.get(entry.topic)?.[entry.partition]?.replicas
    if (replicas === undefined)
      throw new CommandError(
        EXIT.notFound,
        `Cannot use the plan: there is no partition ${JSON.stringify(name)}`,
      )
    return { ...entry, from: replicas.filter((id) => removing.get(name)?.includes(id) !== true) }
  })
}

async function checkTargetsLive(client: Client, moves: readonly Move[]): Promise<void> {
  const admin = client.admin()
  const { brokers } = await admin.describeCluster()
  for (const { topic, partition, from, to } of moves) {
    const down = to.find((id) => getBroker(brokers, id).isFenced && !from.includes(id))
    if (down !== undefined)
      throw new CommandError(
        EXIT.failed,
        `Cannot move ${topic}-${partition}: broker ${down} is down`,
        'Start it, or change the plan',
      )
  }
  await admin.alterPartitionReassignments(
    moves.map(({ topic, partition, to }) => ({ topic, partition, replicas: to })),
    { validateOnly: true },
  )
}
