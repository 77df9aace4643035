/**
 * Keeps a node that started from a copied data directory away from the original's cluster (rule M16). Control plane.
 *
 * A copy looks like a node whose address has changed. Before such a node joins the quorum, it compares the peer addresses stored
 * in its metadata log with its settings:
 *
 *   no stored peer address is in the settings ──> the node stops dialling the stored addresses, and uses the configured ones
 *   a stored peer address is in the settings ──> the node dials its own former address, and does not start if the original responds
 *
 * A copy may also keep the original's advertised address, so a node also dials its advertised address if none of its listeners is
 * bound to it.
 *
 * Both outcomes are saved in text files beside the metadata log. They are replaced atomically, and a line that does
 * not parse is ignored:
 *
 *   former-addresses   one line per node: id, then host:port of each listener, separated by spaces
 *   copied-node        the addresses and configured voters with which this node met its original
 *
 * docs/development/node-identity.md has the safety argument and the limits.
 */
import type { Clock, FileSystem, Logger } from '../../env/index.ts'
import {
  describeShortage,
  isResourceExhausted,
  readWhole,
  writeAtomically,
} from '../../log/fs/atomic-file.ts'
import type { ClusterImage } from '../../metadata/cluster-image.ts'
import { METADATA_DIRECTORY } from '../../raft/metadata-log.ts'
import type { Endpoint } from '../../raft/voter-set.ts'
import type { Peers } from '../../rpc/peers.ts'
import { BrokerError } from '../broker-error.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import { peerAddresses } from '../config/cluster-config.ts'
import { addressHash, addressText, identifyingAddresses, type Address } from './node-address.ts'
import type { StoredNode } from './stored-cluster.ts'

const FORMER_ADDRESSES = 'former-addresses'
const COPY_MARKER = 'copied-node'
/** The maximum number of lines in `former-addresses`. Each address change adds a line per node, and the oldest lines are dropped. */
const FORMER_LINES_MAX = 1000
const FORMER_LINE = /^\d+( \S+:\d+)+$/
/** After this many session timeouts, a controller has fenced every broker that sends it no heartbeats. */
const FENCING_SESSIONS = 3

interface CopyGuardPorts {
  readonly clock: Clock
  readonly files: FileSystem
  readonly logger: Logger
}

export interface CopyGuardOptions {
  readonly config: BrokerConfig
  readonly directory: string
  readonly peers: Pick<Peers, 'addressHashOf' | 'isRunningAt'>
  /** This node's advertised addresses. */
  readonly ownAddresses: readonly Address[]
  readonly boundAddresses: readonly Address[]
  /** The committed image, or null while this node knows no controller. */
  readonly currentImage: () => ClusterImage | null
}

interface FormerNode {
  readonly id: number
  readonly endpoints: readonly Address[]
}

export class CopyGuard {
  readonly #ports: CopyGuardPorts
  readonly #options: CopyGuardOptions
  readonly #directory: string
  #former: readonly FormerNode[] = []
  #storedOwn: readonly Endpoint[] = []
  /** The current controller epoch, and when this node first saw it. */
  #controller = { epoch: -1, sinceMs: 0 }

  constructor(ports: CopyGuardPorts, options: CopyGuardOptions) {
    this.#ports = ports
    this.#options = options
    this.#directory = `${options.directory}/${METADATA_DIRECTORY}`
  }

  /** Explains why this node does not connect to its stored peer addresses. Null if it does. */
  get explanation(): string | null {
    if (this.#barred().length === 0) return null
    return 'This data directory is a copy, or its cluster has moved: the address of this node has changed, and controller.quorum.voters shared no address with its metadata. It dials none of the former addresses. Start the other nodes at their new addresses'
  }

  /** Call before the quorum sends anything. @throws {BrokerError} `BROKER_REFUSED` for the copy of a running node. */
  async check(stored: readonly StoredNode[]): Promise<void> {
    const { config, ownAddresses } = this.#options
    // Skip the check for a copied data directory if this is the only node: there is no cluster that a copy could join.
    const ids = [...stored.map(({ id }) => id), ...config.quorumVoters.map(({ nodeId }) => nodeId)]
    if (ids.every((id) => id === config.nodeId)) return
    if ((await this.#read(COPY_MARKER)) === this.#settingsText()) throw this.#copyError()
    this.#former = parseFormer(await this.#read(FORMER_ADDRESSES))
    this.#storedOwn = stored.find(({ id }) => id === config.nodeId)?.endpoints ?? []
    const own = ownAddresses.map(addressText)
    const formerOwn = identifyingAddresses(this.#storedOwn)
    if (formerOwn.every((address) => own.includes(address))) {
      // If no listener is bound to an advertised address, that address may lead to the original, so check it.
      const bound = this.#options.boundAddresses.map(addressText)
      if (!formerOwn.every((address) => bound.includes(address))) await this.checkOriginal(1)
      return
    }
    if (config.quorumVoters.some((voter) => includes(stored, voter.nodeId, voter)))
      return this.checkOriginal()
    if (stored.every(({ id }) => id === config.nodeId)) return
    const lines = new Set([...this.#former, ...stored].map(formatFormer))
    const text = [...lines].slice(-FORMER_LINES_MAX).join('')
    this.#former = parseFormer(text)
    await this.#write(FORMER_ADDRESSES, text)
    const { explanation } = this
    if (explanation !== null)
      this.#ports.logger.warn(explanation, {
        event: 'broker.copied_or_moved',
        formerAddress: formerOwn.join(),
      })
  }

  /**
   * @param urlsMax - How many addresses to try, beginning with the one that peers dial first.
   * @throws {BrokerError} `BROKER_REFUSED` if another process runs as this node at its stored address.
   */
  async checkOriginal(urlsMax = Infinity): Promise<void> {
    const { config, peers } = this.#options
    const quorum = this.#storedOwn.filter((endpoint) => !includes(this.#barred(), config.nodeId, endpoint))
    const urls = peerAddresses(config.nodeId, { ...config, quorumVoters: [] }, { quorum, registered: [] })
    if (!(await Promise.all(urls.slice(0, urlsMax).map((url) => peers.isRunningAt(url)))).includes(true))
      return
    // Write the marker so that later starts fail too. A supervisor would otherwise keep restarting the copy until the original
    // happened to be down.
    await this.#write(COPY_MARKER, this.#settingsText())
    throw this.#copyError()
  }

  /** The configured and stored URLs of each other node that may be dialled, by node ID. Call after `check`. */
  urlsOf(stored: readonly StoredNode[]): Map<number, readonly string[]> {
    const { config } = this.#options
    const ids = [...stored.map(({ id }) => id), ...config.quorumVoters.map(({ nodeId }) => nodeId)]
    return new Map(
      ids
        .filter((id) => id !== config.nodeId)
        .map((nodeId) => {
          const endpoints = stored.flatMap(({ id, endpoints }) => (id === nodeId ? endpoints : []))
          return [
            nodeId,
            peerAddresses(nodeId, config, { quorum: [], registered: this.allowed(nodeId, endpoints) }),
          ]
        }),
    )
  }

  /** The stored endpoints of another node that may be dialled. */
  allowed<E extends Address>(nodeId: number, endpoints: readonly E[]): readonly E[] {
    const barred = this.#barred()
    if (barred.length === 0) return endpoints
    // For a node with a barred (former) address, trust only its current broker registration. The voters record may still hold the
    // addresses of the cluster from which this data directory was copied.
    const live = this.#isLiveHere(nodeId) ? this.#options.currentImage()?.brokers.get(nodeId) : undefined
    const registered = live?.listeners.map(addressText) ?? []
    // Allow all endpoints if the node has announced exactly these to this process: it has kept some of its former addresses.
    if (this.#options.peers.addressHashOf(nodeId) === addressHash(endpoints)) return endpoints
    return endpoints.filter(
      (endpoint) => registered.includes(addressText(endpoint)) || !includes(barred, nodeId, endpoint),
    )
  }

  /**
   * The former addresses that must not be dialled. The list is cleared once a node connects whose address has not changed, which
   * proves that this is the original cluster.
   */
  #barred(): readonly FormerNode[] {
    const isOriginal = this.#former.some(
      ({ id, endpoints }) => this.#options.peers.addressHashOf(id) === addressHash(endpoints),
    )
    if (isOriginal) this.#former = []
    return this.#former
  }

  /** Whether the broker sends its heartbeats to this node's cluster. The copied metadata alone does not show that. */
  #isLiveHere(brokerId: number): boolean {
    const image = this.#options.currentImage()
    const nowMs = this.#ports.clock.monotonicMs()
    if (image?.epoch !== this.#controller.epoch)
      this.#controller = { epoch: image?.epoch ?? -1, sinceMs: nowMs }
    const fencingMs = FENCING_SESSIONS * this.#options.config.brokerSessionTimeoutMs
    return nowMs - this.#controller.sinceMs >= fencingMs && image?.brokers.get(brokerId)?.isFenced === false
  }

  #settingsText(): string {
    const { config, ownAddresses } = this.#options
    return `${identifyingAddresses(ownAddresses).join()} ${config.quorumVoters.map(addressText).sort().join()}\n`
  }

  #copyError(): BrokerError {
    const { nodeId } = this.#options.config
    return new BrokerError(
      'BROKER_REFUSED',
      `Cannot join the cluster as node ${nodeId}: this data directory is a copy, and the original node ${nodeId} was found running. For a separate cluster, give this node its own address and list only the copies in controller.quorum.voters. Otherwise give the copies their own cluster.secret, or stop the original permanently; then delete ${this.#directory}/${COPY_MARKER}`,
    )
  }

  async #read(name: string): Promise<string> {
    const bytes = await readWhole(this.#ports.files, `${this.#directory}/${name}`)
    return bytes === null ? '' : new TextDecoder().decode(bytes)
  }

  async #write(name: string, text: string): Promise<void> {
    try {
      await writeAtomically(this.#ports.files, this.#directory, name, new TextEncoder().encode(text))
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
      this.#ports.logger.warn(
        `Cannot record that this node may be a copy: ${describeShortage(error)}. After a restart it may dial the original cluster; give the copies their own cluster.secret`,
        { event: 'broker.copy_not_recorded', error },
      )
    }
  }
}

function includes(nodes: readonly FormerNode[], nodeId: number, address: Address): boolean {
  return nodes.some(
    ({ id, endpoints }) => id === nodeId && endpoints.map(addressText).includes(addressText(address)),
  )
}

function formatFormer({ id, endpoints }: FormerNode): string {
  return `${id} ${endpoints.map(addressText).join(' ')}\n`
}

function parseFormer(text: string): FormerNode[] {
  return text.split('\n').flatMap((line) => {
    if (!FORMER_LINE.test(line)) return []
    const [id, ...addresses] = line.split(' ')
    const endpoints = addresses.map((address) => {
      const colon = address.lastIndexOf(':')
      return { host: address.slice(0, colon), port: Number(address.slice(colon + 1)) }
    })
    return [{ id: Number(id), endpoints }]
  })
}
