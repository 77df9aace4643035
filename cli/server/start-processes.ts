/** `millrace start --processes N`: starts and stops N brokers on one machine together. `process-plan.ts` derives their settings. */
import { availableParallelism } from 'node:os'
import type { BrokerConfig } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { describeExit } from '../../src/env/node/launch/broker-child.ts'
import type { StartedBroker } from '../../src/env/node/launch/started-broker.ts'
import type { Inherited } from './child-settings.ts'
import { checkNoProcessOmitted, countPartitions } from './process-directories.ts'
import { describeNodeProcess, nodeFlagsOf } from './process-heap.ts'
import { planProcesses, PROCESS_LISTENER } from './process-plan.ts'
import { StartupError, supervise, type Supervision } from './supervisor.ts'

/** The maximum for `--processes`. Every process connects to every other in the cluster, so more would add more overhead than capacity. */
export const PROCESSES_MAX = 64

/**
 * Runs the brokers until they are told to stop.
 *
 * @throws {CommandError} If a broker exits during startup, or does not stop cleanly.
 */
export async function runProcesses(
  context: Context,
  count: number,
  config: BrokerConfig,
  inherited: Inherited,
  { onReady, probes }: Pick<Supervision, 'onReady' | 'probes'>,
): Promise<void> {
  const { err } = context
  await checkNoProcessOmitted(config, count)
  const nodeFlags = nodeFlagsOf(count, describeNodeProcess())
  try {
    const exits = await supervise(context, {
      plan: async () =>
        (await planProcesses(count, config, inherited)).map((plan) => ({ ...plan, nodeFlags })),
      probes,
      hasFreePorts: config.listeners.some(({ port }) => port === 0),
      handsOver: config.quorumVoters.length > 0,
      mayBeOmitted: async (directory) => (await countPartitions(directory).catch(() => null)) === 0,
      onReady: async (places) => {
        if (count > availableParallelism())
          await err.note(
            `${count} processes share ${availableParallelism()} cores; more than one per core adds no speed`,
          )
        await onReady(places.map(withoutProcessListener))
      },
    })
    // Do not count the exit code for an interrupt as a failure: a broker that was restarting when the stop began exits with it.
    const failures = [...exits]
      .filter(([, { code }]) => code !== EXIT.ok && code !== EXIT.interrupted)
      .map(([nodeId, exit]) => `broker ${nodeId} ended ${describeExit(exit)}`)
    if (failures.length > 0)
      throw new CommandError(
        [...exits.values()].some(({ code }) => code === EXIT.unsafeRestart)
          ? EXIT.unsafeRestart
          : EXIT.failed,
        `Cannot stop cleanly: ${failures.join(', ')}`,
        'The next start checks the logs',
      )
    await err.line(`Stopped cleanly: ${count} processes`)
  } catch (error) {
    if (!(error instanceof StartupError)) throw error
    if (!error.wasInterrupted) {
      // Keep the exit codes after which a service manager must not restart the command.
      const exitCode =
        [EXIT.usage, EXIT.unsafeRestart].find((code) => code === error.launch.exit.code) ?? EXIT.failed
      throw new CommandError(exitCode, `Cannot start ${count} processes: ${error.message}`)
    }
    await err.line('Stopped during startup')
    context.exitCode = EXIT.interrupted
  }
}

function withoutProcessListener(place: StartedBroker): StartedBroker {
  return { ...place, listeners: place.listeners.filter(({ name }) => name !== PROCESS_LISTENER.name) }
}
