/**
 * `millrace start --brokers N`: a cluster on this machine, one process for each broker, until Ctrl-C.
 *
 *   <data directory>/broker1/ | broker2/ | …        ports: the first broker's, and those after it
 *
 * This process serves nothing: it supervises the brokers and passes on their logs.
 */
import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import { onInterrupt } from '../interrupts.ts'
import { describeExit, LaunchError } from '../launch/broker-child.ts'
import { memberSettings, newClusterId, replicationSettings } from '../launch/cluster-settings.ts'
import type { Place } from '../launch/place.ts'
import { formatListeners, planAddresses } from './listener-flags.ts'
import type { ListenerSettings, NodeAddresses } from './listener-flags.ts'
import { SupervisedBroker } from './supervised-broker.ts'

/** A machine runs one broker per core; more than this on one is a typo. */
export const BROKERS_MAX = 15

/** So often free ports are looked for: that one is lost on the way takes a busy machine, and that many a broken one. */
const PORT_TRIES_MAX = 5

export interface ClusterOptions extends ListenerSettings {
  readonly brokers: number
  readonly dataDirectory: string
  /** Empty: the one in the directories of an earlier run, or a new one. */
  readonly clusterId: string
  /** Settings that the user gave, by any source: every broker reads them there by itself. */
  readonly given: ReadonlyMap<string, string>
  /** Arguments that every broker gets as they are. */
  readonly passedOn: readonly string[]
  /** Added to the environment of every broker. */
  readonly variables?: Readonly<Record<string, string>> | undefined
}

/** The cluster as its brokers told of themselves when they were first ready. */
export interface ClusterPlace {
  readonly clusterId: string
  readonly brokers: readonly Place[]
}

/**
 * Runs the cluster until it is told to stop.
 *
 * @param onReady - Called once, when every broker serves.
 * @throws {CommandError} A broker ended before the cluster was ready; the others are stopped.
 */
export async function runCluster(
  context: Context,
  options: ClusterOptions,
  onReady: (place: ClusterPlace) => Promise<void>,
): Promise<void> {
  for (let tries = 1; ; tries++) {
    const nodes = await planAddresses(options, options.brokers)
    try {
      await runOn(nodes, context, options, onReady)
      return
    } catch (error) {
      // Between the choice of a free port and its use anybody may take it. A port that was asked for is not ours to change.
      const isChosenHere = error instanceof PortTakenError && options.listeners.some(({ port }) => port === 0)
      if (!isChosenHere || tries === PORT_TRIES_MAX) throw error
      await context.err.line('Another process took a selected port; retrying on other ports')
    }
  }
}

/** Runs the cluster on these addresses. */
async function runOn(
  nodes: readonly NodeAddresses[],
  context: Context,
  options: ClusterOptions,
  onReady: (place: ClusterPlace) => Promise<void>,
): Promise<void> {
  const clusterId = await clusterIdOf(options)
  const addresses = nodes.map(({ peerAddress }) => peerAddress)
  // Nodes require a secret on any address but loopback, and with security on. One for this run is enough.
  const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\]):/i.test(nodes[0]!.peerAddress)
  const isSecured =
    options.given.has('authorizer.class.name') ||
    options.listeners.some((each) => each.securityProtocol !== undefined)
  const needsSecret = (!isLoopback || isSecured) && (options.given.get('cluster.secret') ?? '') === ''
  const variables = {
    ...options.variables,
    ...(needsSecret && { MILLRACE_CLUSTER_SECRET: randomBytes(32).toString('base64url') }),
  }
  // As flags, defaults would override a file or the environment.
  const defaults = Object.entries({
    'broker.rack': hostname(),
    ...replicationSettings(options.brokers),
  }).filter(([key]) => !options.given.has(key))
  const children = nodes.map(({ listeners, advertisedListeners }, index) => {
    const nodeId = index + 1
    return new SupervisedBroker(context, nodeId, {
      main: process.argv[1]!,
      directory: directoryOf(options, nodeId),
      flags: options.passedOn,
      variables,
      settings: {
        ...Object.fromEntries(defaults),
        ...memberSettings(nodeId, clusterId, addresses),
        listeners: formatListeners(listeners),
        'advertised.listeners': formatListeners(advertisedListeners),
      },
    })
  })
  const stop = (): void => {
    if (context.err.isTty) void context.err.line() // The terminal shows ^C on the line that the cursor is on.
    for (const child of children) child.stop()
  }
  const release = onInterrupt(stop)
  try {
    const places = await Promise.all(children.map(readyPlace))
    await onReady({ clusterId, brokers: places })
  } catch (error) {
    stop()
    throw error
  } finally {
    await Promise.all(children.map((child) => child.stopped))
    release()
  }
}

/** A broker could not start since somebody else listens on its port. */
class PortTakenError extends CommandError {}

async function readyPlace({ nodeId, ready }: SupervisedBroker): Promise<Place> {
  try {
    return await ready
  } catch (error) {
    if (!(error instanceof LaunchError)) throw error
    const Failure = error.isPortTaken ? PortTakenError : CommandError
    throw new Failure(
      EXIT.failed,
      `Cannot start the cluster: broker ${nodeId} ended ${describeExit(error.exit)}, see above`,
    )
  }
}

function directoryOf({ dataDirectory }: ClusterOptions, nodeId: number): string {
  return join(resolve(dataDirectory), `broker${nodeId}`) // no name of a log: a single broker may have its data there, too
}

async function clusterIdOf(options: ClusterOptions): Promise<string> {
  if (options.clusterId !== '') return options.clusterId
  for (let nodeId = 1; nodeId <= options.brokers; nodeId++) {
    const path = join(directoryOf(options, nodeId), 'meta.properties')
    const text = await readFile(path, 'utf8').catch(() => '')
    const found = /^cluster\.id=(.+)$/m.exec(text)?.[1]
    if (found !== undefined) return found.trim()
  }
  return newClusterId()
}
