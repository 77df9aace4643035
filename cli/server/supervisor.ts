/** Runs broker processes until Ctrl-C, for `start --brokers` and `start --processes`. This process serves no clients. */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Context } from '../context.ts'
import { onInterrupt } from '../interrupts.ts'
import { limitWaits } from '../terminal/stalled-reader.ts'
import {
  describeExit,
  LaunchError,
  type Exit,
  type LaunchOptions,
} from '../../src/env/node/launch/broker-child.ts'
import { followParent, PARENT_VARIABLE } from '../../src/env/node/launch/parent-channel.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import type { Probes } from './probe-port.ts'
import { SupervisedBroker } from './supervised-broker.ts'

export interface BrokerPlan extends Pick<LaunchOptions, 'directory' | 'flags' | 'settings' | 'variables'> {
  readonly nodeId: number
  readonly nodeFlags?: readonly string[]
  /** If true, the broker starts only after the first broker is ready, and gets that broker's cluster ID. */
  readonly followsFirst?: boolean
}

export interface Supervision {
  /** Plans the brokers. It is called again if `hasFreePorts` is set and another process takes one of the chosen ports. */
  readonly plan: () => Promise<readonly BrokerPlan[]>
  /** Whether `plan` chooses free ports. */
  readonly hasFreePorts: boolean
  /** Whether brokers on other machines can take over leadership when these brokers stop. */
  readonly handsOver: boolean
  /**
   * Whether the broker with this data directory may be left out of the next start, if that uses fewer processes. Such a broker
   * does a controlled shutdown. Otherwise the restarted controller would count it as live for one session timeout, and assign it
   * partitions that never get a leader.
   */
  readonly mayBeOmitted?: (directory: string) => Promise<boolean>
  readonly probes?: Probes | undefined
  /** Called once, when every broker serves. */
  readonly onReady: (places: readonly StartedBroker[]) => Promise<void>
}

/** Thrown if a broker exits before all brokers are ready. The other brokers have been stopped. */
export class StartupError extends Error {
  override readonly name = 'StartupError'
  readonly code = 'BROKER_STARTUP_FAILED'
  readonly launch: LaunchError
  readonly wasInterrupted: boolean

  constructor(nodeId: number, launch: LaunchError, wasInterrupted: boolean) {
    super(`broker ${nodeId} ended ${describeExit(launch.exit)}, see above`)
    this.launch = launch
    this.wasInterrupted = wasInterrupted
  }
}

const PORT_TRIES_MAX = 5
/** How long the first broker waits for the others to transfer leadership and stop, before it stops too. */
const HANDOVER_MS_MAX = 30_000
/**
 * Replaces `HANDOVER_MS_MAX` if the other brokers have no leadership to transfer: the first broker then waits only this long for
 * them to stop.
 */
const EMPTY_HANDOVER_MS_MAX = 5000

/** @returns The last exit of each broker, by node ID. @throws {StartupError} */
export async function supervise(context: Context, supervision: Supervision): Promise<Map<number, Exit>> {
  for (let tries = 1; ; tries++) {
    try {
      return await run(context, await supervision.plan(), supervision)
    } catch (error) {
      const isPortTaken = error instanceof StartupError && error.launch.isPortTaken && !error.wasInterrupted
      if (!isPortTaken || !supervision.hasFreePorts || tries === PORT_TRIES_MAX) throw error
      await context.err.line('Another process took a selected port; retrying on other ports')
    }
  }
}

async function run(
  context: Context,
  plans: readonly BrokerPlan[],
  supervision: Supervision,
): Promise<Map<number, Exit>> {
  const brokers: SupervisedBroker[] = []
  let stopping: Promise<void> | null = null
  let wasInterrupted = false
  const stop = (): Promise<void> => {
    limitWaits(context.out.stream, context.err.stream)
    return (stopping ??= stopAll(brokers, supervision))
  }
  const interrupt = (): void => {
    if (context.err.isTty) void context.err.line() // Start a new line, because the terminal has echoed ^C on the current one.
    wasInterrupted = true
    void stop()
  }
  const start = async (plan: BrokerPlan, clusterId?: string): Promise<StartedBroker> => {
    const settings = { ...plan.settings, ...(clusterId !== undefined && { 'cluster.id': clusterId }) }
    const broker = new SupervisedBroker(context, plan.nodeId, { ...plan, settings, main: process.argv[1]! })
    brokers.push(broker)
    if (stopping !== null) broker.stop(false)
    try {
      return await broker.ready
    } catch (error) {
      throw error instanceof LaunchError ? new StartupError(plan.nodeId, error, wasInterrupted) : error
    }
  }
  // Kill the brokers when this process exits, which a second signal causes at once.
  const killAll = (): void => brokers.forEach((broker) => broker.kill())
  process.once('exit', killAll)
  const release = onInterrupt(interrupt)
  if (context.environment[PARENT_VARIABLE] !== undefined) followParent(interrupt)

  if (supervision.probes !== undefined)
    supervision.probes.ask = () =>
      Promise.all(plans.map(async (_, index) => (await brokers[index]?.status()) ?? null))

  const first = start(plans[0]!)
  const others = plans
    .slice(1)
    .map((plan) =>
      plan.followsFirst === true ? first.then(({ clusterId }) => start(plan, clusterId)) : start(plan),
    )
  try {
    await supervision.onReady(await Promise.all([first, ...others]))
  } catch (error) {
    await stop()
    await Promise.allSettled(others)
    throw error
  } finally {
    await Promise.all(brokers.map(({ stopped }) => stopped))
    limitWaits(context.err.stream)
    release()
    process.off('exit', killAll)
  }
  return new Map(
    await Promise.all(brokers.map(async ({ nodeId, stopped }) => [nodeId, await stopped] as const)),
  )
}

/**
 * Stops the brokers in order. The first broker may be the only voter, so the brokers that need the controller to hand over their
 * leaderships stop before it. Any remaining brokers stop after it, because it would report their exit as a failure.
 */
export async function stopAll(
  brokers: readonly SupervisedBroker[],
  { handsOver, mayBeOmitted }: Supervision,
): Promise<void> {
  const [first, ...others] = brokers
  const rest = new Set(others)
  const handovers = others.map(async (broker) => {
    if (!handsOver && (await mayBeOmitted?.(broker.directory)) !== true) return
    rest.delete(broker)
    broker.stop(true)
    await broker.stopped
  })
  await Promise.race([
    Promise.all(handovers),
    sleep(handsOver ? HANDOVER_MS_MAX : EMPTY_HANDOVER_MS_MAX, null, { ref: false }),
  ])
  first!.stop(handsOver)
  for (const broker of rest) broker.stop(false)
}
