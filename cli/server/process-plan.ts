/**
 * Derives the brokers of `start --processes N` from the configuration of one machine. Only the first can be a voter.
 *
 * With `controller.quorum.voters`, every process joins that cluster. Without the setting, the machine is the whole cluster:
 * the first process is its only voter, and the processes talk over a loopback listener that accepts no clients. Their
 * communication therefore does not depend on the advertised addresses and certificates of the client listeners.
 */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type { BrokerConfig } from '../../src/index.ts'
import { CommandError } from '../errors.ts'
import { EXIT } from '../exit-codes.ts'
import type { Settings } from '../../src/env/node/launch/cluster-settings.ts'
import { defaultsOf, secretVariables, type Inherited } from './child-settings.ts'
import {
  listenerSettings,
  loopbackSettings,
  planAddresses,
  type Listener,
  type ListenerSettings,
} from './listener-flags.ts'
import { processDirectory, processNodeId } from './process-directories.ts'
import type { BrokerPlan } from './supervisor.ts'
import { NODE_ID_STRIDE } from '../../src/base/safe-replication.ts'

export const PROCESS_LISTENER: Listener = {
  name: 'MILLRACE_PROCESSES',
  protocol: 'any',
  host: '127.0.0.1',
  port: 0,
  isKafkaStyle: true,
}

/**
 * A standalone machine keeps one replica of the internal topics. A second replica on the same disk would cost a write and protect
 * nothing.
 */
const STANDALONE_DEFAULTS: Settings = {
  'offsets.topic.replication.factor': '1',
  'transaction.state.log.replication.factor': '1',
  'keys.topic.replication.factor': '1',
  'schema.registry.replication.factor': '1',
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
      // A process with a new directory waits for the first process, so that the directory gets a cluster ID only after the
      // cluster has accepted this machine.
      followsFirst: index > 0 && !existsSync(join(directory, 'meta.properties')),
    }
  })
}

function standaloneSettings(config: BrokerConfig, first: ListenerSettings): Settings {
  const { name, host, port } = first.listeners.at(-1)!
  const protocols = config.listeners.map((each) => `${each.name}:${each.securityProtocol ?? 'PLAINTEXT'}`)
  // If any listener is secured, the loopback listener between the processes uses SASL, so that other local users cannot read the
  // metrics on its port. Nodes authenticate with the cluster secret.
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

/**
 * Gives all processes of this machine one rack, unless a rack is set. Otherwise the controller identifies machines by advertised host,
 * which a proxy can make identical for all machines.
 */
function memberDefaults({ rack, nodeId }: BrokerConfig): Settings {
  return rack === null ? { 'broker.rack': `machine-${nodeId}` } : {}
}

/**
 * The settings of the non-voting processes. They need the inter-broker listener named explicitly, whereas a voter finds it by its
 * own port in the voter list.
 */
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

/**
 * Checks that the controller can identify this machine. A configured rack may span several machines, so the first listener's host
 * must not be loopback.
 */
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
