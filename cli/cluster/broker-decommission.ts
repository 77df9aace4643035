/**
 * `millrace broker decommission ID`: removes a broker from the cluster. The command can be interrupted at any
 * step and resumed by running it again, because the cluster itself stores all progress.
 *
 *   move replicas in batches ──> remove from the quorum ──> operator stops the broker ──> unregister
 *
 * The broker leaves the metadata quorum while it still runs, because a quorum of two voters would lose its
 * majority if one stopped first.
 *
 * Replicas that are assigned to the broker while the command waits, such as those of a new topic, are moved
 * away too.
 */
import { Argument, Command } from 'commander'
import type { Client } from '../../src/index.ts'
import { parseBrokerId } from '../arguments.ts'
import { addressOf, getBroker, viewCluster } from './cluster-view.ts'
import { addConnectOptions, TELL_TIMEOUT_MS, withClient, type ConnectOptions } from '../connect.ts'
import type { Context } from '../context.ts'
import { CommandError, codeOf } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { counted } from '../terminal/format.ts'
import { findLackOfRoom } from './moves.ts'
import { votersLeft } from './quorum-voters.ts'
import { waitFor, type Progress } from '../terminal/progress.ts'

interface DecommissionOptions extends ConnectOptions {
  readonly drainOnly?: boolean
}

export function decommissionCommand(context: Context): Command {
  const command = new Command('decommission')
    .summary('remove a broker from the cluster')
    .description(
      'Remove a broker from the cluster: move its replicas to other brokers, remove it from the metadata quorum, ' +
        'wait for you to stop it, and unregister it. After Ctrl-C, run the same command to resume.',
    )
    .addArgument(new Argument('<id>', 'the broker').argParser(parseBrokerId))
    .option('--drain-only', 'exit once the broker holds no replicas')
  return addConnectOptions(command).action((id: number, options: DecommissionOptions) =>
    withClient(context, options, async (client) => {
      await checkRoom(client, id)
      await exclude(client, id)
      await decommission(context, client, id, options)
    }),
  )
}

/** Waits until the broker holds no replica. @returns False after Ctrl-C. */
export function untilDrained(context: Context, client: Client, id: number): Promise<boolean> {
  const drain = new Drain(client, id)
  return waitFor(context, (progress) => drain.step(progress))
}

export async function decommission(
  context: Context,
  client: Client,
  id: number,
  options: DecommissionOptions,
): Promise<void> {
  const { out, err } = context
  const again = `Run \`millrace broker decommission ${id}\` again to resume`
  const drain = new Drain(client, id)
  if (!(await waitFor(context, (progress) => drain.step(progress)))) {
    await err.line(`Interrupted: ${drain.left}; reassignments in progress continue. ${again}`)
    return
  }
  await out.line(drain.told)
  if (options.drainOnly === true) return
  await removeFromQuorum(context, client, id)
  let isTold = false
  const leave = async (progress: Progress): Promise<boolean> => {
    if (!(await drain.step(progress))) return false
    const broker = (await client.admin().describeCluster()).brokers.find((one) => one.id === id)
    if (broker === undefined) return true
    if (!broker.isFenced) {
      if (!isTold) await err.line(`Stop broker ${id} now (${addressOf(broker)}): Ctrl-C there, or SIGTERM`)
      isTold = true
      await progress.show(`Waiting for broker ${id} to stop`)
      return false
    }
    return unregister(client, id)
  }
  const isDone = await waitFor(context, async (progress) => {
    try {
      return await leave(progress)
    } catch (error) {
      // Another run of this command noticed first that the broker had stopped, and has unregistered it.
      if (codeOf(error) !== 'BROKER_ID_NOT_REGISTERED') throw error
      return true
    }
  })
  if (!isDone) {
    await err.line(`Interrupted: broker ${id} holds no replicas but is still registered. ${again}`)
    return
  }
  await out.line(`Broker ${id} was removed from the cluster`)
}

/**
 * Checks that every broker that may receive replicas has disk space for its part of the decommissioned broker's data, because the
 * controller ignores disk usage when it chooses where the replicas go.
 */
async function checkRoom(client: Client, id: number): Promise<void> {
  const { brokers, topics } = await viewCluster(client)
  const live = brokers.filter((broker) => !broker.isFenced && broker.id !== id).map((broker) => broker.id)
  const exclusions = await Promise.all(live.map((each) => isExcluded(client, each)))
  const candidates = live.filter((_, index) => exclusions[index] === false)
  const moves = topics.flatMap(({ name: topic, partitions }) =>
    partitions
      .filter(({ replicas }) => replicas.includes(id))
      .map(({ partition, replicas: from }) => {
        const to = candidates.filter((each) => !from.includes(each))
        return { topic, partition, from, to, share: 1 / to.length }
      }),
  )
  const full = await findLackOfRoom(client, moves)
  if (full !== null)
    throw new CommandError(
      EXIT.failed,
      `Cannot decommission broker ${id}: ${full}`,
      'Free space there, or exclude it with `millrace broker config ID --config balancer.exclude=true`',
    )
}

/** False if the broker does not respond, or the user may not read its settings. */
async function isExcluded(client: Client, id: number): Promise<boolean> {
  const described = await client
    .admin()
    .describeConfigs([{ type: 'broker', name: String(id) }], {
      keys: ['balancer.exclude'],
      timeoutMs: TELL_TIMEOUT_MS,
    })
    .catch(() => [])
  return described[0]?.configs[0]?.value?.trim().toLowerCase() === 'true'
}

/**
 * Excludes a broker that is being decommissioned from the balancer, which would otherwise move replicas back. The drain continues
 * if the cluster has no balancer or the user may not use it.
 */
async function exclude(client: Client, id: number): Promise<void> {
  const admin = client.admin()
  try {
    await admin.planBalance({ exclude: [id], allowSharedRacks: true })
    await admin.alterConfigs([{ type: 'broker', name: String(id), set: { 'balancer.exclude': true } }])
  } catch (error) {
    // Rethrow only an error about lack of disk space. Any other problem is reported later, when the replicas are moved off the broker.
    if (codeOf(error) === 'KAFKA_STORAGE_ERROR') throw error
  }
}

/**
 * @returns False if the broker has come back or received replicas since the last check. The caller then
 *   retries.
 */
async function unregister(client: Client, id: number): Promise<boolean> {
  try {
    await client.admin().unregisterBroker(id)
    return true
  } catch (error) {
    if (codeOf(error) !== 'INVALID_REQUEST') throw error
    return false
  }
}

/** Removes the broker from the quorum's voters. A removed broker that remained a voter would permanently count as a failed one. */
export async function removeFromQuorum({ out }: Context, client: Client, id: number): Promise<void> {
  const admin = client.admin()
  const { voters } = await admin.describeQuorum()
  if (!voters.some(({ nodeId }) => nodeId === id)) return
  try {
    await admin.removeVoter(id)
  } catch (error) {
    // Ignore VOTER_NOT_FOUND: it means that the request was retried after a lost response, and the first attempt has already
    // removed the voter.
    if (codeOf(error) !== 'VOTER_NOT_FOUND') throw error
  }
  await out.line(`Broker ${id} is no longer a voter: ${votersLeft(voters.length - 1)}`)
}

class Drain {
  readonly #client: Client
  readonly #id: number
  /** The number of partitions that the broker held when the drain began. */
  #total = 0
  #left: number | null = null

  constructor(client: Client, id: number) {
    this.#client = client
    this.#id = id
  }

  get left(): string {
    return this.#left === null
      ? 'no reassignment was started'
      : `broker ${this.#id} still holds ${counted(this.#left, 'partition')}`
  }

  get told(): string {
    return this.#total === 0
      ? `Broker ${this.#id} holds no partitions`
      : `Moved ${counted(this.#total, 'partition')} away from broker ${this.#id}`
  }

  /** Starts the reassignments that can start now. @returns Whether the broker holds no more replicas. */
  async step(progress: Progress): Promise<boolean> {
    const admin = this.#client.admin()
    if (this.#left === null) getBroker((await admin.describeCluster()).brokers, this.#id)
    const { leftCount, stuckCount } = await admin.drainBroker(this.#id)
    this.#total = Math.max(this.#total, leftCount)
    this.#left = leftCount
    if (leftCount > 0 && stuckCount === leftCount) {
      throw new CommandError(
        EXIT.failed,
        `Cannot move ${counted(leftCount, 'partition')} away from broker ${this.#id}: every other live broker has a replica already, or shares a machine with one while another machine is down`,
        'Start one more broker, or lower the replication factor with `millrace topic reassign TOPIC --spread --replication-factor N`',
      )
    }
    const stuck = stuckCount === 0 ? '' : `, ${stuckCount} without an eligible broker`
    if (leftCount > 0)
      await progress.show(
        `Moving: ${this.#total - leftCount} of ${counted(this.#total, 'partition')} done${stuck}`,
      )
    return leftCount === 0
  }
}
