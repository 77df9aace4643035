/**
 * `millrace cluster grow` and `shrink`: adjust replicas, balance and voters to a new number of brokers. The cluster stores the
 * progress, so either command can be repeated after an interruption.
 */
import { Argument, Command, Option } from 'commander'
import { findLostLogs } from '../../src/health/loss-findings.ts'
import type { BrokerDescription, Client } from '../../src/index.ts'
import { parseBrokerIds, parseReplicationFactor } from '../arguments.ts'
import { addConnectOptions, withClient } from '../connect.ts'
import { pause, type Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { requireConfirmation, yesOption } from '../terminal/confirm.ts'
import { counted } from '../terminal/format.ts'
import { addRunOptions, describePlan, followRun, goalOf, type RunOptions } from './balance.ts'
import { decommission, removeFromQuorum, untilDrained } from './broker-decommission.ts'
import { getBroker } from './cluster-view.ts'
import { votersLeft } from './quorum-voters.ts'
import { countMachines, MIN_ISR_ORIGIN, SAFE_REPLICA_COUNT } from '../../src/base/safe-replication.ts'
import { readClusterMinimum } from '../../src/health/upgraded-replication.ts'

interface GrowOptions extends RunOptions {
  readonly yes?: boolean
  readonly keepReplication?: boolean
}

/** How long `grow` waits for the controller to raise the minimum, in ms. It checks twice a second. */
const MINIMUM_WAIT_MS = 10_000
const POLL_MS = 100
const PARTITIONS_PER_REQUEST = 1000

export function growCommand(context: Context): Command {
  const command = new Command('grow')
    .summary('put newly started brokers to work')
    .description(
      'Put newly started brokers to work: bring the metadata quorum to three voters and every partition to three ' +
        'replicas, as far as there are brokers, balance the cluster, and raise min.insync.replicas.',
    )
    .option(
      '-r, --replication-factor <count>',
      'raise partitions to this many replicas instead',
      parseReplicationFactor,
    )
    .addOption(
      new Option(
        '--keep-replication',
        'change nothing, and accept the replication that an earlier release left',
      ).conflicts('replicationFactor'),
    )
    .addOption(yesOption())
  return addConnectOptions(addRunOptions(command)).action((options: GrowOptions) =>
    withClient(context, options, (client) =>
      options.keepReplication === true ? keepReplication(context, client) : grow(context, client, options),
    ),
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
  await acceptLostLogs(context, client, options)
  const { brokers: rows } = await admin.planBalance(goalOf(options))
  const { brokers } = await admin.describeCluster()
  const staying = brokers.filter(({ id }) => rows.some((row) => row.brokerId === id && !row.isExcluded))
  // On two machines, keep one replica. A second replica would make writes with min.insync.replicas=2 depend on both brokers.
  const { replicationFactor = countMachines(staying) >= SAFE_REPLICA_COUNT ? SAFE_REPLICA_COUNT : 1 } =
    options
  const plan = await admin.startBalance(goalOf({ ...options, replicationFactor }))
  await context.err.line(describePlan(plan))
  await fillQuorum(context, client, staying, [])
  if (!(await followRun(context, client))) return
  await context.out.line(`The cluster is balanced over ${counted(staying.length, 'broker')}`)
  await raiseMinimum(context, client, staying)
  const keys = ['default.replication.factor']
  const [described] = await admin.describeConfigs([{ type: 'broker', name: String(staying[0]!.id) }], {
    keys,
  })
  const factor = described?.configs[0]
  if (factor?.source === 'static' && Number(factor.value) < replicationFactor)
    await context.err.note(
      `New topics get fewer replicas: remove default.replication.factor=${factor.value} from every broker's file`,
    )
}

/** Waits until the controller has raised the cluster's minimum. In an upgraded cluster, first allows it to. */
async function raiseMinimum(
  context: Context,
  client: Client,
  brokers: readonly BrokerDescription[],
): Promise<void> {
  const admin = client.admin()
  let minimum = await readClusterMinimum(admin, brokers)
  if (minimum === null)
    return context.err.note(
      'The defaults for replication apply only after `millrace cluster upgrade`; then repeat this command',
    )
  if (minimum.origin === 'upgrade') {
    if (minimum.machineCount < SAFE_REPLICA_COUNT) return
    await admin.alterConfigs([{ type: 'broker', name: '', set: { [MIN_ISR_ORIGIN]: null } }])
  }
  const { wanted, origin } = minimum
  const deadlineMs = performance.now() + (origin === 'operator' ? 0 : MINIMUM_WAIT_MS)
  while (minimum.stored < wanted && performance.now() < deadlineMs) {
    await pause(context, POLL_MS)
    minimum = (await readClusterMinimum(admin, brokers)) ?? minimum
  }
  if (minimum.stored >= wanted) return
  await context.err.note(
    origin === 'operator'
      ? `min.insync.replicas stays at ${minimum.stored}, as set at run time. Raise it with \`millrace cluster config --config min.insync.replicas=${wanted}\``
      : `min.insync.replicas is still ${minimum.stored}. It rises to ${wanted} once the partitions have that many replicas in sync`,
  )
}

/** Accepts the replication that an earlier release left, which ends the finding `low-replication`. */
async function keepReplication({ out }: Context, client: Client): Promise<void> {
  const admin = client.admin()
  const minimum = await readClusterMinimum(admin, (await admin.describeCluster()).brokers)
  if (minimum === null)
    throw new CommandError(
      EXIT.failed,
      'Cannot accept the replication: the upgrade is not finalized',
      'Run `millrace cluster upgrade` first',
    )
  if (minimum.origin !== 'upgrade') return out.line('There is nothing to accept')
  await admin.alterConfigs([{ type: 'broker', name: '', set: { [MIN_ISR_ORIGIN]: 'operator' } }])
  await out.line(
    `The topics keep their replicas, and the cluster keeps min.insync.replicas=${minimum.stored}`,
  )
}

/** Offers to accept the loss where a partition's only replica has lost its log. The controller copies no such partition. */
async function acceptLostLogs(context: Context, client: Client, { yes = false }: GrowOptions): Promise<void> {
  const topics = await client.admin().describeTopics(null)
  const [lost] = findLostLogs(topics)
  if (lost === undefined) return
  await context.err.note(`${lost.message}. ${lost.advice}`)
  await requireConfirmation(
    context,
    { yes },
    {
      action: 'grow the cluster',
      effect: 'New replicas would copy a lost log, which accepts the loss for good',
      aftermath: 'To keep the records, mount the volume first',
    },
  )
  const targets = topics.flatMap(({ name: topic, partitions }) =>
    partitions.flatMap(({ partition, leader, hasUnacceptedLoss }) =>
      hasUnacceptedLoss === true && leader !== null ? { topic, partition } : [],
    ),
  )
  for (let start = 0; start < targets.length; start += PARTITIONS_PER_REQUEST)
    await client
      .admin()
      .electLeaders(targets.slice(start, start + PARTITIONS_PER_REQUEST), { election: 'unclean' })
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
  const wanted = staying.length >= SAFE_REPLICA_COUNT ? SAFE_REPLICA_COUNT : 1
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
