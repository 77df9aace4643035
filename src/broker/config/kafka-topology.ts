/**
 * Translates how a Kafka configuration describes a node (named listeners, security protocols, roles) into Millrace's
 * listeners. It rejects a node that would silently form a cluster of its own.
 */
import { splitList } from '../../metadata/config-table.ts'
import type { ConfigReport, GivenSettings } from './given-setting.ts'
import {
  isLoopbackHost,
  parseListenerSpec,
  type ListenerSecurity,
  type ListenerSpec,
} from './listener-spec.ts'
import type { QuorumVoter } from './quorum-voters.ts'
import { MAP_KEY, SecurityProtocols } from './security-protocols.ts'

interface NodeListeners {
  readonly listeners: readonly ListenerSpec[]
  readonly advertisedListeners: readonly ListenerSpec[]
}

interface NodeSettings extends NodeListeners {
  readonly nodeId: number
  readonly quorumVoters: readonly QuorumVoter[]
}

export interface Topology extends NodeListeners {
  /** `process.roles=controller`: the node stores no partitions. */
  readonly isDedicatedController?: boolean | undefined
  /** The listener that `inter.broker.listener.name` selects. */
  readonly interBrokerListener?: string | undefined
  /** The listener whose security protocol and `ssl.*` settings apply to connections to other nodes. */
  readonly peerListener?: ListenerSecurity | undefined
  /** The names of the listeners that are PLAINTEXT only by default. @internal */
  readonly listenersWithoutProtocol?: readonly string[]
  /** `listener.security.protocol.map` as given. @internal */
  readonly protocolMap?: string | undefined
}

/** @param hostName - Advertised for a listener with an empty host, as in Kafka. */
export function resolveTopology(
  node: NodeSettings,
  given: GivenSettings,
  hostName: string | undefined,
  report: ConfigReport,
): Topology {
  const controllerNames = upperCaseList(given, 'controller.listener.names')
  const isController = ({ name }: ListenerSpec): boolean => controllerNames.includes(name.toUpperCase())
  const protocols = new SecurityProtocols(given, controllerNames, report)
  const all = report.hasRejected('listeners')
    ? node.listeners
    : node.listeners.map((spec) => protocols.assign(spec))
  if (!report.hasRejected('controller.quorum.voters') && !report.hasRejected('node.id')) {
    checkRoles(node, given, report)
    checkBootstrapServers(node, given, isController, report)
  }
  const forClients = all.filter((spec) => !isController(spec))
  const forNodes = all
    .filter(isController)
    .map((spec): ListenerSpec => ({ ...spec, protocol: 'http', isController: true }))
  const isDedicatedController = splitList(given.get('process.roles')?.value ?? '').join() === 'controller'
  if (forClients.length === 0 && forNodes.length > 0 && !isDedicatedController)
    report.reject(given.get('controller.listener.names')!, 'no listener is left for clients')
  const listeners = node.quorumVoters.length === 0 ? forClients : [...forClients, ...forNodes]
  const advertised = node.advertisedListeners.filter(
    // Skip advertised listeners that a dedicated controller does not have, because it may share its settings file with the brokers.
    (spec) =>
      isController(spec)
        ? node.quorumVoters.length > 0
        : !isDedicatedController || listeners.some(({ name }) => name === spec.name),
  )
  for (const { name, host, isKafkaStyle } of advertised) {
    if (/[${<]/.test(host))
      report.advise(
        `Listener ${name} advertises ${host}, which clients cannot resolve. Replace the placeholder in advertised.listeners with its value`,
      )
    if (
      isKafkaStyle === true &&
      !report.hasRejected('listeners') &&
      !listeners.some((spec) => spec.name === name)
    )
      report.reject(
        given.get('advertised.listeners')!,
        `there is no listener named ${name}. Add it to listeners`,
      )
  }
  const implied = listeners.filter(
    ({ name, host }) =>
      host === '' && hostName !== undefined && !advertised.some((spec) => spec.name === name),
  )
  const [interBrokerName] = upperCaseList(given, 'inter.broker.listener.name')
  const voterPort = node.quorumVoters.find(({ nodeId }) => nodeId === node.nodeId)?.port
  const voterName = [...advertised, ...listeners].find(({ port }) => port === voterPort)?.name
  const atVoterPort = listeners.find(({ name }) => name === voterName)
  return {
    listeners: withDefaultHost(listeners, '0.0.0.0'),
    advertisedListeners: withDefaultHost([...advertised, ...implied], hostName ?? 'localhost'),
    interBrokerListener:
      listeners.find(({ name }) => name.toUpperCase() === interBrokerName)?.name ??
      (isDedicatedController ? interBrokerName : undefined),
    ...(isDedicatedController ? { isDedicatedController } : {}),
    peerListener: node.quorumVoters.length === 0 ? undefined : protocols.peerListener(listeners, atVoterPort),
    listenersWithoutProtocol: listeners
      .filter((spec) => protocols.written(spec) === undefined)
      .map(({ name }) => name),
    protocolMap: given.get(MAP_KEY)?.value,
  }
}

function checkRoles(
  { nodeId, quorumVoters }: NodeSettings,
  given: GivenSettings,
  report: ConfigReport,
): void {
  const setting = given.get('process.roles')
  if (setting === undefined) return
  const roles = splitList(setting.value)
  const isVoter = quorumVoters.length === 0 || quorumVoters.some((voter) => voter.nodeId === nodeId)
  if (roles.length === 0 || roles.some((role) => role !== 'broker' && role !== 'controller'))
    report.reject(setting, 'it must be "broker", "controller" or "broker,controller"')
  else if (!roles.includes('broker')) {
    if (quorumVoters.length === 0)
      report.reject(
        setting,
        'dedicated controllers require controller.quorum.voters, or no broker could join',
      )
  } else if (isVoter && !roles.includes('controller'))
    report.reject(
      setting,
      'without the controller role, controller.quorum.voters must list other nodes and not this one',
    )
  else if (!isVoter && roles.includes('controller'))
    report.reject(setting, `the controller role requires node ${nodeId} in controller.quorum.voters`)
}

function checkBootstrapServers(
  node: NodeSettings,
  given: GivenSettings,
  isController: (spec: ListenerSpec) => boolean,
  report: ConfigReport,
): void {
  const setting = given.get('controller.quorum.bootstrap.servers')
  if (setting === undefined || node.quorumVoters.length > 0) return
  const own = [...node.listeners, ...node.advertisedListeners]
  const ports = own.filter(isController).map(({ port }) => port)
  const servers = splitList(setting.value).map((address) => parseListenerSpec(`any://${address}`))
  const isThisNode = (server: ListenerSpec | undefined): boolean =>
    server !== undefined &&
    (isLoopbackHost(server.host) || own.some(({ host }) => host === server.host)) &&
    (ports.length === 0 || ports.includes(server.port))
  const hasOneRole = splitList(given.get('process.roles')?.value ?? '').length === 1
  if (hasOneRole || servers.length > 1 || !servers.every(isThisNode))
    report.reject(
      setting,
      'other nodes cannot be found by address alone. Set controller.quorum.voters to a list of NODE_ID@HOST:PORT, and the same cluster.id and cluster.secret on every node',
    )
}

function upperCaseList(given: GivenSettings, key: string): string[] {
  return splitList(given.get(key)?.value.toUpperCase() ?? '')
}

function withDefaultHost(specs: readonly ListenerSpec[], host: string): ListenerSpec[] {
  return specs.map((spec) => (spec.host === '' ? { ...spec, host } : spec))
}
