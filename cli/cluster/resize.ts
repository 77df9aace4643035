/**
 * `millrace cluster grow` and `shrink`: adjust replicas, balance and voters to a new number of brokers. The cluster stores the
 * progress, so either command can be repeated after an interruption.
 */
import { Argument, Command } from 'commander'
import { findLostLogs } from '../../src/health/loss-findings.ts'
import type { BrokerDescription, Client } from '../../src/index.ts'
import { parseBrokerIds, parseReplicationFactor } from '../arguments.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { requireConsent, yesOption } from '../terminal/consent.ts'
import { counted } from '../terminal/format.ts'
import { addRunOptions, describePlan, followRun, goalOf, type RunOptions } from './balance.ts'
import { decommission, removeFromQuorum, untilDrained } from './broker-decommission.ts'
import { getBroker } from './cluster-view.ts'
import { votersLeft } from './quorum-voters.ts'

interface GrowOptions extends RunOptions {
  readonly yes?: boolean
}

/** The number of replicas and voters that tolerates one failure. */
const SAFE_COUNT = 3

export function growCommand(context: Context): Command {
  const command = new Command('grow')
    .summary('put newly started brokers to work')
    .description(
      'Put newly started brokers to work: bring the metadata quorum to three voters and every partition to three ' +
        'replicas, as far as there are brokers, and balance the cluster.',
    )
    .option(
      '-r, --replication-factor <count>',
      'raise partitions to this many replicas instead',
      parseReplicationFactor,
    )
    .addOption(yesOption())
  return addConnectOptions(addRunOptions(command)).action((options: GrowOptions) =>
    withClient(context, options, (client) => grow(context, client, options)),
  )
}

export function shrinkCommand(context: Context): Command {
  const command = new Command('shrink')
    .summary('remove brokers and rebalance the rest')
    .description(
      'Remove brokers: move their replicas away at the throttle, pass their votes to brokers that stay, wait for you to ' +
        'stop them, and unregister them.',
    )
    .addArgument(
      new Argument('<ids...>', 'the brokers').argParser((text, previous: readonly number[] | undefined) => [
        ...(previous ?? []),
        ...parseBrokerIds(text),
      ]),
    )
    .option('--drain-only', 'exit once the brokers hold no replicas and no votes')
  return addConnectOptions(addRunOptions(command)).action(
    (ids: readonly number[], options: RunOptions & { readonly drainOnly?: boolean }) =>
      withClient(context, options, async (client) => {
        const { brokers } = await client.admin().describeCluster()
        const exclude = [...new Set(ids)].map((id) => getBroker(brokers, id).id)
        const plan = await client.admin().startBalance(goalOf({ ...options, exclude }))
        await context.err.line(describePlan(plan))
        if (!(await followRun(context, client))) return
        // Also wait until the leaving brokers hold no replicas, because the balancer does not wait for reassignments that it did
        // not start.
        for (const id of exclude) if (!(await untilDrained(context, client, id))) return
        const staying = brokers.filter(({ id }) =>
          plan.brokers.some((row) => row.brokerId === id && !row.isExcluded),
        )
        await fillQuorum(context, client, staying, exclude)
        for (const id of exclude) await removeFromQuorum(context, client, id)
        await context.out.line(
          `No replicas are left on ${exclude.length === 1 ? 'broker' : 'brokers'} ${exclude.join(', ')}`,
        )
        for (const id of options.drainOnly === true ? [] : exclude) {
          await decommission(context, client, id, {})
          if (context.exitCode === EXIT.interrupted) return
        }
      }),
  )
}

async function grow(context: Context, client: Client, options: GrowOptions): Promise<void> {
  const admin = client.admin()
  await warnOfLostLogs(context, client, options)
  const { brokers: rows } = await admin.planBalance(goalOf(options))
  const { brokers } = await admin.describeCluster()
  const staying = brokers.filter(({ id }) => rows.some((row) => row.brokerId === id && !row.isExcluded))
  // With two brokers, keep one replica. A second replica would make writes with min.insync.replicas=2 depend on both brokers.
  const { replicationFactor = staying.length >= SAFE_COUNT ? SAFE_COUNT : 1 } = options
  const plan = await admin.startBalance(goalOf({ ...options, replicationFactor }))
  await context.err.line(describePlan(plan))
  await fillQuorum(context, client, staying, [])
  if (!(await followRun(context, client))) return
  await context.out.line(`The cluster is balanced over ${counted(staying.length, 'broker')}`)
  const keys = ['default.replication.factor']
  const [described] = await admin.describeConfigs([{ type: 'broker', name: String(staying[0]!.id) }], {
    keys,
  })
  if (Number(described?.configs[0]?.value) < replicationFactor)
    await context.err.note(
      `New topics get fewer replicas: set default.replication.factor=${replicationFactor} in every broker's file`,
    )
}

/**
 * Warns if a partition's only replica has lost its log. If a new replica copies the empty log and the lost volume is recovered
 * later, the recovered records are only moved aside, and are not served again.
 */
async function warnOfLostLogs(context: Context, client: Client, { yes = false }: GrowOptions): Promise<void> {
  const [lost] = findLostLogs(await client.admin().describeTopics(null))
  if (lost === undefined) return
  const { partitions, advice } = lost
  const more = partitions.length > 1 ? ` and ${partitions.length - 1} more` : ''
  await context.err.note(
    `The only replica of ${partitions[0]!}${more} started without its log, and new replicas copy that loss. ${advice}`,
  )
  await requireConsent(
    context,
    { yes },
    { action: 'grow the cluster', effect: 'The lost records can then no longer be served again' },
  )
}

/**
 * Adds voters until three remain after the leaving brokers are gone, preferring distinct racks and machines. A quorum with
 * dedicated controllers is not changed.
 */
async function fillQuorum(
  { out, err }: Context,
  client: Client,
  staying: readonly BrokerDescription[],
  leavingIds: readonly number[],
): Promise<void> {
  const admin = client.admin()
  const { brokers } = await admin.describeCluster()
  const voterIds = (await admin.describeQuorum()).voters.map(({ nodeId }) => nodeId)
  if (!voterIds.every((id) => brokers.some((broker) => broker.id === id))) return
  const kept = brokers.filter(({ id }) => voterIds.includes(id) && !leavingIds.includes(id))
  // Use three voters or one, never two: a quorum of two fails twice as often as a single voter.
  const wanted = staying.length >= SAFE_COUNT ? SAFE_COUNT : 1
  const shared = ({ rack, host }: BrokerDescription): number =>
    2 * kept.filter((voter) => rack !== null && voter.rack === rack).length +
    kept.filter((voter) => voter.host === host).length
  if (kept.length >= wanted) return
  while (kept.length < wanted) {
    const next = staying.filter(({ id }) => !voterIds.includes(id)).sort((a, b) => shared(a) - shared(b))[0]!
    await admin.addVoter(next.id)
    voterIds.push(next.id)
    kept.push(next)
    await out.line(`Node ${next.id} is now a voter: ${votersLeft(voterIds.length)}`)
  }
  await err.note("List the new voters in controller.quorum.voters of every node's file")
}
