/**
 * Checks whether a node's settings specify enough about its cluster to start, and finds the addresses of the
 * other nodes in them.
 */
import type { FileSystem, LogFields } from '../../env/index.ts'
import { META_PROPERTIES } from '../../log/fs/file-names.ts'
import { ConfigError } from '../../metadata/config-table.ts'
import { hasNeverJoined, METADATA_DIRECTORY } from '../../raft/metadata-log.ts'
import type { Endpoint } from '../../raft/voter-set.ts'
import type { BrokerConfig } from './broker-config.ts'
import { BrokerError } from '../broker-error.ts'
import { isLoopbackHost, SECURITY_PROTOCOLS, usesTls } from './listener-spec.ts'
import { peerUrl } from './quorum-voters.ts'
import { lacksClusterSecret } from './security-checks.ts'
import { KAFKA_META_PROPERTIES, kafkaDirectoryProblem } from './kafka-directory.ts'
import { readWhole } from '../../log/fs/atomic-file.ts'

/** Matches the host of an in-process listener. It has no socket, and accepts nodes of the same process whatever its protocol. */
const IN_PROCESS = /\.in-process$/

/**
 * Rejects settings with which a node would start but never find the other nodes of its cluster.
 *
 * @throws {BrokerError} `BROKER_CLUSTER_UNCLEAR`; the message says what to set.
 */
export async function checkClusterConfig(
  files: FileSystem,
  config: BrokerConfig,
  directory: string,
): Promise<void> {
  if (config.quorumVoters.length === 0) return
  const needsStoredId =
    config.clusterId === '' && config.quorumVoters.some(({ nodeId }) => nodeId !== config.nodeId)
  const problems = findClusterProblems(
    config,
    needsStoredId && (await files.stat(`${directory}/${META_PROPERTIES}`)) === null,
  )
  if (problems.length > 0) throw new BrokerError('BROKER_CLUSTER_UNCLEAR', problems.join('\n'))
}

/** @param isNew - The data directory holds no cluster ID. */
export function findClusterProblems(config: BrokerConfig, isNew: boolean): string[] {
  const { nodeId, quorumVoters, clusterId, clusterSecret, listeners } = config
  if (quorumVoters.length === 0) return []
  const problems: string[] = []
  const refuse = (problem: string): void => {
    problems.push(`Cannot start node ${nodeId} of a cluster: ${problem}`)
  }
  // A sole voter can choose the cluster ID, and connects to no other voter.
  const isSoleVoter = quorumVoters.every((voter) => voter.nodeId === nodeId)
  if (!isSoleVoter && clusterId === '' && isNew) {
    refuse(
      'cluster.id is not set, and the data directory is new. Set the same ID on every node: 22 letters, digits, dashes or underscores of your choice',
    )
  }
  const away = quorumVoters.find(({ host }) => !isLoopbackHost(host))
  if (!isSoleVoter && clusterSecret === null && away !== undefined) {
    refuse(
      `cluster.secret is not set, and node ${away.nodeId} is on ${away.host}. Set the same secret on every node, so that they can authenticate each other`,
    )
  } else if (!isSoleVoter && lacksClusterSecret(config)) {
    refuse(
      'TLS, SASL and ACLs require cluster.secret, or any local process could connect as a node. Set the same secret on every node, and do not set cluster.secret.accepted to none',
    )
  }
  if (listeners.every(({ protocol, host }) => protocol === 'kafka' && !IN_PROCESS.test(host))) {
    refuse(
      'no listener accepts WebSocket connections, which nodes use between them. Add an any:// or http:// listener',
    )
  }
  return problems
}

/**
 * Rejects a data directory of Apache Kafka, which a reused server.properties still points at. Kafka uses the same file names but
 * different metadata, so opening the directory could damage it.
 *
 * @throws {ConfigError} `CONFIG_INVALID`.
 */
export async function checkNotKafkaDirectory(files: FileSystem, directory: string): Promise<void> {
  const checkpoint = await files.stat(`${directory}/bootstrap.checkpoint`).catch(() => null)
  const meta = await readWhole(files, `${directory}/${META_PROPERTIES}`).catch(() => null)
  if (checkpoint !== null || (meta !== null && KAFKA_META_PROPERTIES.test(new TextDecoder().decode(meta))))
    throw new ConfigError('CONFIG_INVALID', 'log.dir', kafkaDirectoryProblem(directory))
}

/**
 * Whether a data directory was created only by failed starts: it has no partition, and its node has neither
 * voted nor learned anything about a cluster. A wrong cluster.id or node.id from such a start is not binding.
 */
export async function isUnusedDirectory(files: FileSystem, directory: string): Promise<boolean> {
  for (const name of await files.list(directory)) {
    const isDirectory = (await files.stat(`${directory}/${name}`))?.kind === 'directory'
    if (isDirectory && name !== METADATA_DIRECTORY) return false
  }
  return hasNeverJoined(files, directory)
}

/**
 * Returns a warning if `controller.quorum.voters` differs from the cluster's actual voters, or else null. The cluster uses its
 * own list, but that list may have come from a mistake in one node's settings, which must not go unnoticed.
 *
 * @param voterIds - The cluster's actual voters.
 */
export function votersProblem({ quorumVoters }: BrokerConfig, voterIds: readonly number[]): string | null {
  const own = quorumVoters.map(({ nodeId }) => nodeId).sort((a, b) => a - b)
  const actual = [...voterIds].sort((a, b) => a - b)
  if (own.length === 0 || own.join() === actual.join()) return null
  return `controller.quorum.voters names the nodes ${own.join(', ')}, and the voters of the cluster are ${actual.join(', ')}: correct the setting, or change the voters with "millrace cluster quorum"`
}

/**
 * The warning for a node that its settings list as a voter, but that is not a voter of the cluster. That is
 * harmless, but probably not intended.
 */
export function notVotingProblem(
  { nodeId, quorumVoters }: Pick<BrokerConfig, 'nodeId' | 'quorumVoters'>,
  voters: readonly { readonly id: number }[],
): { readonly message: string; readonly fields: LogFields } | null {
  const isMeantToVote = quorumVoters.some((voter) => voter.nodeId === nodeId)
  if (!isMeantToVote || voters.some(({ id }) => id === nodeId)) return null
  return {
    message:
      'controller.quorum.voters lists this node, but it is not a voter; use the same list as the other nodes',
    fields: {
      nodeId,
      given: quorumVoters.map((voter) => voter.nodeId).join(),
      voters: voters.map(({ id }) => id).join(),
    },
  }
}

/**
 * Returns the distinct URLs at which another node may listen, from `controller.quorum.voters` and from the metadata quorum. If
 * neither has any, the URLs come from the node's registration.
 */
export function peerAddresses(
  nodeId: number,
  config: Pick<
    BrokerConfig,
    'quorumVoters' | 'listeners' | 'interBrokerListener' | 'peerListener' | 'isDedicatedController'
  > & {
    readonly webSocketPath?: string
  },
  known: {
    readonly quorum: readonly Endpoint[]
    readonly registered: readonly (Endpoint & { readonly securityProtocol?: number })[]
  },
): readonly string[] {
  // Never fall back from TLS to plaintext.
  const isTls = usesTls(config.peerListener)
  // Assume, as clients do, that listeners with the same name use the same protocol on all brokers.
  const names = new Set(
    config.listeners.flatMap((spec) =>
      spec.protocol === 'kafka' || usesTls(spec) !== isTls ? [] : [spec.name],
    ),
  )
  // A dedicated controller does not have the brokers' listeners in its own settings, so take their names from the registration.
  for (const { name, securityProtocol = 0 } of config.isDedicatedController === true ? known.registered : [])
    if (SECURITY_PROTOCOLS[securityProtocol]?.endsWith('SSL') === isTls) names.add(name)
  const rank = ({ name }: Endpoint): number => (name === config.interBrokerListener ? 0 : 1)
  const urlsOf = (listeners: readonly Endpoint[]): string[] =>
    listeners
      .filter(({ name }) => names.has(name))
      .sort((a, b) => rank(a) - rank(b))
      .map(peerUrl)
  const given = config.quorumVoters.filter((voter) => voter.nodeId === nodeId).map(peerUrl)
  const urls = [...new Set([...given, ...urlsOf(known.quorum)])]
  const plain = urls.length > 0 ? urls : [...new Set(urlsOf(known.registered))]
  const roots = isTls ? plain.map((url) => url.replace('ws:', 'wss:')) : plain
  // Try this node's websocket.path first, because nodes normally share it. Then try the root, for nodes that have not set the path yet.
  const path = config.webSocketPath?.slice(1) ?? ''
  return path === '' ? roots : [...roots.map((url) => url + path), ...roots]
}
