/**
 * `millrace start --brokers N`: a whole cluster on this machine, for development. Every broker is a voter.
 *
 *   <data directory>/broker1/ | broker2/ | …        ports: the first broker's, and those after it
 */
import { readFile } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join, resolve } from 'node:path'
import type { BrokerConfig } from '../../src/index.ts'
import type { Context } from '../context.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import {
  memberSettings,
  newClusterId,
  replicationSettings,
} from '../../src/env/node/launch/cluster-settings.ts'
import { defaultsOf, secretVariables, type Inherited } from './child-settings.ts'
import {
  checkPortRanges,
  listenerSettings,
  loopbackSettings,
  peerAddressOf,
  planAddresses,
  withPeerListener,
} from './listener-flags.ts'
import { StartupError, supervise, type BrokerPlan, type Supervision } from './supervisor.ts'

/** The maximum for `--brokers`. Every broker is a voter, and a quorum has at most this many voters. */
export const BROKERS_MAX = 15

/**
 * Runs the cluster until it is told to stop.
 *
 * @throws {CommandError} A broker ended before the cluster was ready; the others are stopped.
 */
export async function runCluster(
  context: Context,
  count: number,
  config: BrokerConfig,
  inherited: Inherited,
  { onReady, probes }: Pick<Supervision, 'onReady' | 'probes'>,
): Promise<void> {
  try {
    await supervise(context, {
      plan: () => planCluster(count, config, inherited),
      probes,
      hasFreePorts: config.listeners.some(({ port }) => port === 0),
      handsOver: false,
      onReady,
    })
  } catch (error) {
    if (!(error instanceof StartupError)) throw error
    throw new CommandError(EXIT.failed, `Cannot start the cluster: ${error.message}`)
  }
}

async function planCluster(count: number, config: BrokerConfig, inherited: Inherited): Promise<BrokerPlan[]> {
  const listeners = withPeerListener(config.listeners)
  checkPortRanges(listeners, count)
  const nodes = await planAddresses({ ...config, listeners }, count)
  const addresses = nodes.map(peerAddressOf)
  const clusterId = await clusterIdOf(count, config)
  // Brokers need a cluster secret if they listen on any address other than loopback, or if security is enabled.
  const isLoopback = /^(localhost|127(\.\d+){3}|\[::1\]):/i.test(addresses[0]!)
  const isSecured =
    config.given.has('authorizer.class.name') || listeners.some((each) => each.securityProtocol !== undefined)
  const variables = { ...inherited.variables, ...((!isLoopback || isSecured) && secretVariables(config)) }
  return nodes.map((node, index) => ({
    nodeId: index + 1,
    directory: directoryOf(config, index + 1),
    flags: inherited.flags,
    variables,
    settings: {
      ...defaultsOf(config, { 'broker.rack': hostname(), ...replicationSettings(count) }),
      ...memberSettings(index + 1, clusterId, addresses),
      ...listenerSettings(node),
      ...loopbackSettings(config),
    },
  }))
}

/** A broker's directory. Its name has no dash, so a single broker started on the same data directory does not mistake it for a partition. */
function directoryOf({ dataDirectory }: BrokerConfig, nodeId: number): string {
  return join(resolve(dataDirectory), `broker${nodeId}`)
}

/** Returns the configured cluster ID, else the ID of an earlier run, else a new ID. */
async function clusterIdOf(count: number, config: BrokerConfig): Promise<string> {
  if (config.clusterId !== '') return config.clusterId
  for (let nodeId = 1; nodeId <= count; nodeId++) {
    const path = join(directoryOf(config, nodeId), 'meta.properties')
    const text = await readFile(path, 'utf8').catch(() => '')
    const found = /^cluster\.id=(.+)$/m.exec(text)?.[1]
    if (found !== undefined) return found.trim()
  }
  return newClusterId()
}
