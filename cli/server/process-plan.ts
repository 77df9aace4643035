/**
 * Derives the brokers of `start --processes N` from the configuration of one machine. Only the first can be a voter.
 *
 * With `controller.quorum.voters`, the others join that cluster as the first does. Without it, the machine is the whole cluster:
 * the first process is its only voter, and the processes talk over a loopback listener that accepts no clients. That listener
 * makes them independent of the advertised addresses and certificates of the others.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { BrokerConfig } from '../../src/index.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'
import { defaultsOf, secretVariables } from './child-settings.ts'
import type { Inherited } from './child-settings.ts'
import { listenerSettings, loopbackSettings, planAddresses } from './listener-flags.ts'
import type { Listener, ListenerSettings } from './listener-flags.ts'
import { NODE_ID_STRIDE, processDirectory, processNodeId } from './process-directories.ts'
import type { BrokerPlan } from './supervisor.ts'

export const PROCESS_LISTENER: Listener = {
  name: 'MILLRACE_PROCESSES',
  protocol: 'any',
  host: '127.0.0.1',
  port: 0,
  isKafkaStyle: true,
}

/** A second copy on the same disk would cost a write and protect nothing. */
const STANDALONE_DEFAULTS: Settings = {
  'offsets.topic.replication.factor': '1',
  'transaction.state.log.replication.factor': '1',
}

const LOOPBACK_HOST = /^(localhost|127(\.\d+){3}|0\.0\.0\.0|::1?)$/i

/** @throws {CommandError} If the configuration cannot run as several processes. */
export async function planProcesses(
  count: number,
  config: BrokerConfig,
  inherited: Inherited,
): Promise<BrokerPlan[]> {
  checkNodeIds(config)
  checkMachineIsKnown(config)
  const isStandalone = config.quorumVoters.length === 0
  const listeners = isStandalone ? [...config.listeners, PROCESS_LISTENER] : config.listeners
  const nodes = await planAddresses({ ...config, listeners }, count)
  const shared = isStandalone ? standaloneSettings(config, nodes[0]!) : memberDefaults(config)
  const variables = { ...inherited.variables, ...(isStandalone && secretVariables(config)) }
  return nodes.map((node, index) => {
    const nodeId = processNodeId(config, index + 1)
    const directory = processDirectory(config.dataDirectory, index + 1)
    return {
      nodeId,
      directory,
      flags: inherited.flags,
      variables,
      settings: {
        ...(index > 0 && nonVoterSettings(config)),
        ...shared,
        ...listenerSettings(node),
        ...loopbackSettings(config),
        'node.id': String(nodeId),
      },
      // A new directory is bound to a cluster ID only once the cluster has accepted the first process.
      followsFirst: index > 0 && !existsSync(join(directory, 'meta.properties')),
    }
  })
}

function standaloneSettings(config: BrokerConfig, first: ListenerSettings): Settings {
  const { name, host, port } = first.listeners.at(-1)!
  const protocols = config.listeners.map((each) => `${each.name}:${each.securityProtocol ?? 'PLAINTEXT'}`)
  // Nodes authenticate with the cluster secret. SASL keeps other local users away from the metrics on that port.
  const isSecured = config.listeners.some(({ securityProtocol }) => securityProtocol !== undefined)
  return {
    ...defaultsOf(config, STANDALONE_DEFAULTS),
    'controller.quorum.voters': `${config.nodeId}@${host}:${port}`,
    'controller.listener.names': name,
    'inter.broker.listener.name': name,
    'listener.security.protocol.map': [...protocols, `${name}:${isSecured ? 'SASL_' : ''}PLAINTEXT`].join(
      ',',
    ),
  }
}

/** The controller tells machines apart by advertised host, which a proxy can make the same for all. A rack does not depend on it. */
function memberDefaults({ rack, nodeId }: BrokerConfig): Settings {
  return rack === null ? { 'broker.rack': `machine-${nodeId}` } : {}
}

/** A voter finds the listener for other nodes by its own port in the voter list, which the other processes cannot do. */
function nonVoterSettings({ listeners, peerListener }: BrokerConfig): Settings {
  const peer = listeners.find(
    ({ name, isController }) => name === peerListener?.name && isController !== true,
  )
  return { 'process.roles': 'broker', ...(peer !== undefined && { 'inter.broker.listener.name': peer.name }) }
}

function checkNodeIds({ nodeId, quorumVoters, isDedicatedController }: BrokerConfig): void {
  if (isDedicatedController === true)
    throw new CommandError(EXIT.usage, 'Cannot use --processes: a dedicated controller runs as one process')
  if (nodeId < NODE_ID_STRIDE) {
    const voter = quorumVoters.find(
      (each) => each.nodeId !== nodeId && each.nodeId % NODE_ID_STRIDE === nodeId,
    )
    if (voter === undefined) return
    throw new CommandError(
      EXIT.usage,
      `Cannot start several processes: voter ${voter.nodeId} has an ID that is reserved for a process of node ${nodeId}`,
      'Keep only the first process of each machine in controller.quorum.voters',
    )
  }
  throw new CommandError(
    EXIT.usage,
    `Cannot start several processes: node.id is ${nodeId}, and IDs from ${NODE_ID_STRIDE} are reserved for them`,
    'Use a lower node.id with an empty data directory',
  )
}

/** With a rack that several machines may share, only the host of the first listener identifies this one. */
function checkMachineIsKnown({ rack, quorumVoters, listeners, advertisedListeners }: BrokerConfig): void {
  if (rack === null || quorumVoters.every(({ host }) => LOOPBACK_HOST.test(host))) return
  const first = listeners[0]!
  const { host } = advertisedListeners.find(({ name }) => name === first.name) ?? first
  if (!LOOPBACK_HOST.test(host)) return
  throw new CommandError(
    EXIT.usage,
    `Cannot start several processes: the first listener, ${first.name}, is advertised on loopback, so replicas could not be kept on different machines`,
    "Put a listener with this machine's own address first in listeners, or remove broker.rack",
  )
}
