/**
 * `millrace topic reassign`: moves the replicas of a topic to other brokers, by name or spread evenly. The old replicas stay
 * until the new ones are in sync, so durability is never reduced during the move.
 */
import { Command, Option } from 'commander'
import { maxOf } from '../../src/base/arrays.ts'
import { millraceCommand } from '../../src/base/shell-command.ts'
import type { Client, Reassignment, TopicDescription } from '../../src/index.ts'
import { parseBrokerIds, parsePartitions, parseReplicationFactor } from '../arguments.ts'
import { getBroker, viewCluster } from '../cluster/cluster-view.ts'
import { addConnectOptions, withClient, withTopic } from '../connect.ts'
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
} from '../cluster/moves.ts'
import { writePlanFile } from '../cluster/plan-file.ts'
import { countMachines, spread } from './spread.ts'

interface ReassignOptions extends MoveOptions {
  readonly partitions?: readonly number[]
  readonly replicas?: readonly number[]
  readonly spread?: boolean
  readonly brokers?: readonly number[]
  readonly replicationFactor?: number
  readonly save?: string
}

export function reassignCommand(context: Context): Command {
  const command = new Command('reassign')
    .summary('move the replicas of a topic to other brokers')
    .description(
      'Move the replicas of a topic to other brokers, named with --replicas or chosen with --spread. Without either it ' +
        'lists the reassignments in progress. Old replicas stay until the new ones are in sync.',
    )
    .argument('<topic>', 'topic name')
    .addOption(
      new Option('-p, --partitions <list>', 'only these partitions, such as 0 or 0,2-4').argParser(
        parsePartitions,
      ),
    )
    .addOption(
      new Option('--replicas <ids>', 'brokers such as 1,2,3, the preferred leader first')
        .argParser(parseBrokerIds)
        .conflicts(['spread', 'cancel', 'verify']),
    )
    .addOption(
      new Option(
        '--spread',
        'balance replicas and leaders across racks, machines and brokers, with few moves',
      ).conflicts(['cancel', 'verify']),
    )
    .addOption(
      new Option('--brokers <ids>', 'with --spread: target brokers (default: all live brokers)').argParser(
        parseBrokerIds,
      ),
    )
    .addOption(
      new Option(
        '-r, --replication-factor <count>',
        'with --spread: new number of replicas per partition',
      ).argParser(parseReplicationFactor),
    )
    .option('--save <file>', 'also write the plan in the format of kafka-reassign-partitions')
  addOutputOption(addMoveOptions(command))
  return addConnectOptions(command).action((topic: string, options: ReassignOptions) =>
    withClient(context, options, (client) =>
      withTopic(client, topic, () => reassign(context, client, topic, options)),
    ),
  )
}

async function reassign(
  context: Context,
  client: Client,
  name: string,
  options: ReassignOptions,
): Promise<void> {
  if (options.spread !== true && (options.brokers ?? options.replicationFactor) !== undefined) {
    throw new CommandError(
      EXIT.usage,
      'Cannot reassign partitions: --brokers and --replication-factor require --spread',
      'Use --spread, or name the brokers with --replicas',
    )
  }
  const { out } = context
  const admin = client.admin()
  const format = outputFormat(options.output, out)
  const [topic] = await admin.describeTopics([name])
  const partitions = chosen(topic!, options)
  const asked = partitions.map(({ partition }) => ({ topic: name, partition }))
  if (options.replicas === undefined && options.spread !== true)
    return manageMoves(context, client, asked, options, `No reassignments of ${name} are in progress`)
  const underWay = await admin.listPartitionReassignments(asked)
  const moves = await plan(client, name, partitions, underWay, options)
  await printRows(
    out,
    format,
    MOVE_COLUMNS,
    moves,
    `The replicas of ${name} already match the requested assignment`,
  )
  if (options.save !== undefined) await writePlanFile(options.save, moves)
  if (moves.length > 0) await startMoves(context, client, moves, options, `topic reassign ${name}`)
}

type Described = TopicDescription['partitions'][number]

function chosen({ name, partitions }: TopicDescription, options: ReassignOptions): readonly Described[] {
  const missing = options.partitions?.find((index) => partitions[index] === undefined)
  if (missing !== undefined) {
    throw new CommandError(
      EXIT.notFound,
      `Cannot find partition ${missing}: ${name} has ${counted(partitions.length, 'partition')}`,
      `See them with \`${millraceCommand('topic describe', name)}\``,
    )
  }
  return partitions.filter(({ partition }) => options.partitions?.includes(partition) ?? true)
}

/** Computes the moves. Partitions that already have their target replicas are omitted. */
async function plan(
  client: Client,
  topic: string,
  partitions: readonly Described[],
  underWay: readonly Reassignment[],
  options: ReassignOptions,
): Promise<readonly Move[]> {
  const { brokers, topics } = await viewCluster(client)
  // For a reassignment in progress, start from its target replicas, without those that are being removed.
  const from = partitions.map(({ partition, replicas }) => {
    const removing = underWay.find((move) => move.partition === partition)?.removing ?? []
    return replicas.filter((id) => !removing.includes(id))
  })
  const others = topics.filter(({ name }) => name !== topic).flatMap((each) => each.partitions)
  const targets = (): readonly (readonly number[])[] => {
    for (const id of [...(options.replicas ?? []), ...(options.brokers ?? [])]) getBroker(brokers, id)
    if (options.replicas !== undefined) return from.map(() => options.replicas!)
    const allowed = brokers.filter(({ id, isFenced }) => options.brokers?.includes(id) ?? !isFenced)
    const factor = options.replicationFactor ?? maxOf(from.map((replicas) => replicas.length))
    if (allowed.length < factor) {
      throw new CommandError(
        EXIT.usage,
        `Cannot spread ${counted(factor, 'replica')} over ${counted(allowed.length, 'broker')}: each replica needs a different broker`,
        'Start more brokers, or lower --replication-factor',
      )
    }
    const machineCount = countMachines(allowed)
    if (options.brokers === undefined && machineCount < Math.min(factor, countMachines(brokers))) {
      throw new CommandError(
        EXIT.failed,
        `Cannot spread ${counted(factor, 'replica')} over ${counted(machineCount, 'machine')}: another machine is down`,
        'Start it, or name the brokers with --brokers to put several replicas on one machine',
      )
    }
    const places = allowed.map(({ id, rack, host }) => ({
      id,
      rack,
      host,
      otherReplicas: others.filter(({ replicas }) => replicas.includes(id)).length,
    }))
    return spread(from, places, factor)
  }
  const to = targets()
  return partitions
    .map(({ partition }, index) => ({ topic, partition, from: from[index]!, to: to[index]! }))
    .filter((move) => move.from.join() !== move.to.join())
}
