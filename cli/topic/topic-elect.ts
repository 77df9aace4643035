/**
 * `millrace topic elect`: moves leadership to the preferred leaders. As a last resort it runs an unclean
 * election for partitions without a leader, after printing what may be lost.
 */
import { Command, Option } from 'commander'
import { pushAll } from '../../src/base/arrays.ts'
import type { Client, ElectionResult, TopicDescription, TopicPartition } from '../../src/index.ts'
import { parsePartitions } from '../arguments.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { addConnectOptions, withClient, withTopic, type OutputOptions } from '../connect.ts'
import { pause, type Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { addOutputOption, outputFormat, printRows, type Column } from '../terminal/output.ts'

interface ElectOptions extends OutputOptions {
  readonly partitions?: readonly number[]
  readonly allTopics?: boolean
  readonly unclean?: boolean
  readonly yes?: boolean
}

interface ElectedRow extends ElectionResult {
  readonly leader: number | null
}

const PARTITIONS_PER_REQUEST = 1000
/** How long an elected replica may take to open its log. A broker retries a corrupt one every 5 s. */
const LEADER_WAIT_MS = 15_000
const POLL_MS = 250

const COLUMNS: readonly Column<ElectedRow>[] = [
  { name: 'topic', title: 'TOPIC', value: ({ topic }) => topic },
  { name: 'partition', title: 'PARTITION', value: ({ partition }) => partition, unit: 'id' },
  { name: 'leader', title: 'LEADER', value: ({ leader }) => leader, unit: 'id' },
  { name: 'isElected', title: 'CHANGED', value: ({ isElected }) => isElected },
]

export function electCommand(context: Context): Command {
  const command = new Command('elect')
    .summary('elect preferred leaders, or force an unclean election')
    .description(
      'Elect the preferred (first) replica of each partition if it is in sync. With --unclean, elect the most complete live replica ' +
        'for a partition without a leader; records missing from that replica are permanently lost. It also accepts a lost log that cluster health reports.',
    )
    .argument('[topics...]', 'topic names')
    .addOption(new Option('--all-topics', 'every topic, including internal ones').conflicts('partitions'))
    .addOption(
      new Option('-p, --partitions <list>', 'only these partitions, such as 0 or 0,2-4').argParser(
        parsePartitions,
      ),
    )
    .option('--unclean', 'elect any live replica for partitions without a leader; may lose records')
    .addOption(yesOption())
  addOutputOption(command)
  return addConnectOptions(command).action((names: string[], options: ElectOptions) => {
    if (names.length > 0 === (options.allTopics === true))
      throw new CommandError(
        EXIT.usage,
        'Cannot elect leaders: give either topic names or --all-topics',
        'See `millrace topic elect --help`',
      )
    return withClient(context, options, (client) => elect(context, client, [...new Set(names)], options))
  })
}

async function elect(
  context: Context,
  client: Client,
  names: readonly string[],
  options: ElectOptions,
): Promise<void> {
  const topics = await describeAll(client, names)
  const chosen = topics.flatMap(({ name, partitions }) =>
    partitions
      .filter(({ partition }) => options.partitions?.includes(partition) ?? true)
      .map((one) => ({ ...one, topic: name })),
  )
  const missing = options.partitions?.find((index) => chosen.every(({ partition }) => partition !== index))
  if (missing !== undefined || (chosen.length === 0 && names.length > 0)) {
    throw new CommandError(
      EXIT.notFound,
      `Cannot elect a leader for partition ${missing ?? 0}: ${names.join(', ')} has no such partition`,
      'See them with `millrace topic describe`',
    )
  }
  const isUnclean = options.unclean === true
  // With `--all-topics`, skip partitions without a live replica, so that they do not fail the other elections.
  const isPossible = ({ replicas, offlineReplicas }: Target): boolean =>
    names.length > 0 || replicas.some((id) => !offlineReplicas.includes(id))
  const leaderless = chosen.filter(({ leader }) => leader === null)
  if (isUnclean) for (const one of leaderless) if (!isPossible(one)) await context.err.line(describeLoss(one))
  const lost = chosen.filter(({ leader, hasUnacceptedLoss }) => leader !== null && hasUnacceptedLoss === true)
  const targets = isUnclean ? [...leaderless.filter(isPossible), ...lost] : chosen
  if (isUnclean && targets.length > 0) await warn(context, targets, options)
  const election = isUnclean ? 'unclean' : 'preferred'
  const results: ElectionResult[] = []
  for (let start = 0; start < targets.length; start += PARTITIONS_PER_REQUEST) {
    const some = targets.slice(start, start + PARTITIONS_PER_REQUEST).map(place)
    pushAll(results, await client.admin().electLeaders(some, { election }))
  }
  let after = await describeAll(client, names)
  const leaderOf = ({ topic, partition }: TopicPartition): number | null =>
    after.find(({ name }) => name === topic)?.partitions[partition]?.leader ?? null
  const deadlineMs = performance.now() + LEADER_WAIT_MS
  while (results.some((one) => one.isElected && leaderOf(one) === null) && performance.now() < deadlineMs) {
    await pause(context, POLL_MS)
    after = await describeAll(client, names)
  }
  const rows = results.map((one) => ({ ...one, leader: leaderOf(one) }))
  const whenEmpty = 'Every partition has a leader; no election is needed'
  const offline = chosen.filter((one) => leaderOf(one) === null)
  const format = outputFormat(options.output, context.out)
  await printRows(context.out, format, COLUMNS, rows, offline.length === 0 ? whenEmpty : undefined)
  const [first] = offline
  if (first === undefined) return
  const more = offline.length > 1 ? ` and ${offline.length - 1} more` : ''
  throw new CommandError(
    EXIT.failed,
    `Cannot elect a leader for ${first.topic}-${first.partition}${more}: no replica is available with a log that it can open`,
    'Start the other replicas, or see `millrace cluster health`',
  )
}

function place({ topic, partition }: TopicPartition): TopicPartition {
  return { topic, partition }
}

async function describeAll(client: Client, names: readonly string[]): Promise<readonly TopicDescription[]> {
  if (names.length === 0) return client.admin().describeTopics(null)
  const found: TopicDescription[] = []
  for (const name of names)
    pushAll(found, await withTopic(client, name, () => client.admin().describeTopics([name])))
  return found
}

type Target = TopicDescription['partitions'][number] & { readonly topic: string }

/** Prints what may be lost and how to avoid that, and asks for confirmation. */
async function warn(context: Context, targets: readonly Target[], { yes }: ElectOptions): Promise<void> {
  const { err } = context
  for (const target of targets) await err.line(describeLoss(target))
  const partitions = counted(targets.length, 'partition')
  const confirmation = targets.some(({ leader }) => leader === null)
    ? { action: 'elect leaders', effect: `An unclean election loses acknowledged records of ${partitions}` }
    : { action: 'accept the lost logs', effect: `Health will stop reporting the loss in ${partitions}` }
  await requireConfirmation(context, { yes }, confirmation)
}

export function describeLoss(target: Target): string {
  const { topic, partition, replicas, offlineReplicas } = target
  const name = `${topic}-${partition}`
  if (target.leader !== null && target.hasUnacceptedLoss === true)
    return `${name}: its only replica lost its log; this accepts the loss, and changes neither the leader nor any record`
  const live = replicas.filter((id) => !offlineReplicas.includes(id))
  const safe = [...new Set([...target.isr, ...target.eligibleLeaderReplicas])]
  if (live.length === 0)
    return `${name}: cannot elect a leader: all replicas (${replicas.join(', ')}) are offline`
  const saved =
    safe.length === 0
      ? 'no replica is known to hold all committed records'
      : `start broker ${safe.join(' or ')} instead, and nothing is lost`
  const leader = live.length === 1 ? `broker ${live[0]!}` : `the most complete of brokers ${live.join(', ')}`
  return `${name}: ${leader} would lead; every acknowledged record that it lacks is lost permanently (${saved})`
}
