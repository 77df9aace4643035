/**
 * This node's connections to the rest of the cluster: Raft frames, outbound requests and inbound requests. Each
 * connection is a mutually authenticated WebSocket with the subprotocol `millrace-peer` (peer-handshake.ts). Neither an
 * unauthenticated peer nor a client can reach anything behind this class (docs/development/faults.md X4, X12).
 *
 * Inbound requests start on arrival and take effect synchronously, while responses are sent in request order. A delayed
 * fetch therefore does not hide a newer one.
 *
 * Forwarded client requests have their own connections (forward-channels.ts) and budgets. A node whose budget is full
 * of produce requests, which wait for followers, must still read those followers' fetches.
 */
import { assert } from '../base/assert.ts'
import { Turns } from '../base/turns.ts'
import type { Connection } from '../env/index.ts'
import { ByteBudget } from './byte-budget.ts'
import { ExitDetector } from './exit-detector.ts'
import {
  admitsChannel,
  ForwardChannels,
  type ForwardLink,
  type ForwardLinkEvents,
} from './forward-channels.ts'
import { MovedNodes } from './moved-nodes.ts'
import { LinkedChannel, type PeerChannel } from './peer-channel.ts'
import { PeerAddresses } from './peer-addresses.ts'
import { PeerAuthenticator, type PeerPorts } from './peer-authenticator.ts'
import type { PeerError } from './peer-error.ts'
import type { PeerFeature, PeerIdentity } from './peer-handshake.ts'
import { PEER_LIMITS, type PeerLimits, type PeerSession } from './peer-limits.ts'
import { PeerLink } from './peer-link.ts'
import { PeerRaftTransport, type PeerTransport } from './peer-raft-transport.ts'
import type { PeerPurpose } from './peer-messages.ts'
import { proofKey } from './peer-proof.ts'
import { PeerSessions } from './peer-sessions.ts'
import { SERVED_APIS, type ServedApi } from './peer-versions.ts'
import { ServerChannel, type Exchange } from './server-channel.ts'
import { hostNameOf } from './verified-addresses.ts'

/**
 * The `OverlapKind` of every request from another node. Requests of the same kind run concurrently, so a peer's requests never
 * wait for each other.
 */
const PEER_OVERLAP_KIND = 1

/** How long a probe of an address waits for a response. */
const PROBE_MS = 2000

/** Purposes that carry requests. */
export type RequestPurpose = Exclude<PeerPurpose, 'raft'>

export interface PeersOptions {
  /** This node's cluster ID. Nodes of other clusters are rejected. */
  readonly clusterId: string
  readonly nodeId: number
  /** The ID of this node's data directory. */
  readonly directoryId: string
  /** The cluster secret; null if every node is on this machine. */
  readonly secret: string | null
  /** Further secrets that connecting nodes may prove, during a rotation; null stands for no secret. */
  readonly acceptedSecrets?: readonly (string | null)[]
  /**
   * Returns a node's WebSocket or in-process URLs, the likeliest first; empty if none is known. Called for each
   * connection attempt, which dials one of them.
   */
  readonly addressesOf: (nodeId: number) => readonly string[]
  /** Called after each outbound connection attempt and each successful inbound one. A null error means connected. */
  readonly onAttempt?: (nodeId: number, error: PeerError | null) => void
  /** The feature levels to announce. Default: none. */
  readonly features?: readonly PeerFeature[]
  /** The API versions to announce. Default: those of this release. */
  readonly apis?: readonly ServedApi[]
  /** Returns the hash of this node's addresses to announce. Default: 0, for none. */
  readonly addressHash?: () => number
  readonly limits?: Partial<PeerLimits>
}

/** Describes one peer connection, for metrics and diagnostics. */
export interface PeerConnectionInfo {
  readonly nodeId: number
  readonly purpose: PeerPurpose
  readonly isDialled: boolean
  readonly remote: string
}

export class Peers {
  /**
   * Handles requests from other nodes. The broker sets it; until then, a request closes its connection.
   * @param fromNodeId - The authenticated sender.
   */
  onRequest: (exchange: Exchange, fromNodeId: number, purpose: RequestPurpose) => void = (exchange) => {
    exchange.channel.close('this node is not accepting requests yet')
  }

  readonly #ports: PeerPorts
  readonly #options: PeersOptions
  readonly #limits: PeerLimits
  readonly #authenticator: PeerAuthenticator
  readonly #addresses: PeerAddresses
  readonly #moved: MovedNodes
  readonly #sessions: PeerSessions
  /** The identity that each node announced in its most recent handshake, by node ID. */
  readonly #identities = new Map<number, PeerIdentity>()
  readonly #raft: PeerRaftTransport
  readonly #raftLinks = new Map<number, PeerLink>()
  readonly #channels = new Map<string, { readonly link: PeerLink; readonly channel: LinkedChannel }>()
  /** The functions that cancel the probes in progress. */
  readonly #probes = new Set<() => void>()
  readonly #serving = new Set<ServerChannel>()
  readonly #requestBudget: ByteBudget
  readonly #responseBudget: ByteBudget
  readonly #forwardRequestBudget: ByteBudget
  /** The budget for responses to forwarded requests that are not yet sent to slow nodes. */
  readonly forwardResponseBudget: ByteBudget
  /** Channels for forwarding client requests. */
  readonly forwards: ForwardChannels
  readonly exits: ExitDetector
  #isClosed = false
  #onAllClosed: () => void = () => undefined

  constructor(ports: PeerPorts, options: PeersOptions) {
    this.#ports = ports
    this.#options = options
    this.#sessions = new PeerSessions(ports.clock)
    this.#limits = { ...PEER_LIMITS, ...options.limits }
    this.#requestBudget = new ByteBudget(this.#limits.requestBytesMax)
    this.#responseBudget = new ByteBudget(this.#limits.responseBytesMax)
    this.#forwardRequestBudget = new ByteBudget(this.#limits.forwardRequestBytesMax)
    this.forwardResponseBudget = new ByteBudget(this.#limits.responseBytesMax)
    this.forwards = new ForwardChannels(ports, this.#limits, (toId, events) =>
      this.#forwardLink(toId, events),
    )
    this.#addresses = new PeerAddresses(options.addressesOf)
    this.#moved = new MovedNodes(ports, async (...place) => typeof (await this.greet(...place)) !== 'string')
    const { clusterId, nodeId, directoryId, secret, features = [], apis = SERVED_APIS } = options
    const [key = null, ...acceptedKeys] = [secret, ...(options.acceptedSecrets ?? [])].map((each) =>
      each === null ? null : proofKey(each),
    )
    const startedMs = ports.clock.monotonicMs()
    this.#authenticator = new PeerAuthenticator(ports, {
      self: {
        clusterId,
        nodeId,
        directoryId,
        incarnationId: ports.random.uuid(),
        key,
        acceptedKeys,
        features,
        apis,
        get addressHash() {
          return options.addressHash?.() ?? 0
        },
        get uptimeMs() {
          return Math.floor(ports.clock.monotonicMs() - startedMs)
        },
      },
      limits: this.#limits,
      admits: (peer, inbound) => this.#sessions.conflictWith(peer, inbound),
      lacksDescriptor: (peer, purpose) =>
        purpose === 'forward' &&
        !admitsChannel(ports.network, () => this.#sessions.countOf(peer.nodeId, purpose)),
      onSession: (session) => this.#accepted(session),
      moved: this.#moved,
    })
    this.exits = new ExitDetector(ports, this.#authenticator, this.#addresses)
    this.#raft = new PeerRaftTransport(this.#sessions, this.#limits, (toId) => this.#raftLinkTo(toId))
  }

  /** The transport of the metadata quorum. It connects on demand. */
  get raft(): PeerTransport {
    return this.#raft
  }

  /** The channel for this node's requests to another. There is one per node and purpose; it connects on demand. */
  channel(nodeId: number, purpose: Exclude<RequestPurpose, 'forward'>): PeerChannel {
    if (nodeId === this.#options.nodeId)
      throw new RangeError(`Cannot connect to node ${nodeId}: it is this node`)
    const name = `${nodeId} ${purpose}`
    const known = this.#channels.get(name)
    if (known !== undefined) return known.channel
    const { clock } = this.#ports
    const link = this.#linkTo(nodeId, purpose, {
      onUp: (session) => channel.opened(session, (reason) => this.#ended(session, link, reason)),
      onFailed: (error) => channel.failed(error),
    })
    const channel = new LinkedChannel(clock, link, this.#limits, `node-${this.#options.nodeId}`)
    this.#channels.set(name, { link, channel })
    if (this.#isClosed) channel.close()
    return channel
  }

  /** Starts to connect a channel without a request. @internal */
  connect(nodeId: number, purpose: Exclude<RequestPurpose, 'forward'>): void {
    this.channel(nodeId, purpose)
    this.#channels.get(`${nodeId} ${purpose}`)!.link.ensureConnected()
  }

  /** Call synchronously when a connection with the subprotocol `millrace-peer` is accepted. */
  accept(connection: Connection): void {
    assert(
      connection.subprotocol === 'millrace-peer',
      'A peer connection must use the millrace-peer subprotocol',
    )
    this.#authenticator.accept(connection)
  }

  /** The authenticated connections, in no particular order. */
  describe(): readonly PeerConnectionInfo[] {
    return [...this.#sessions].map(({ connection, peer, purpose, isDialled }) => ({
      nodeId: peer.nodeId,
      purpose,
      isDialled,
      remote: connection.remote,
    }))
  }

  /** The features that the node announced in its most recent handshake; null if it has never connected. */
  featuresOf(nodeId: number): readonly PeerFeature[] | null {
    return this.#identities.get(nodeId)?.features ?? null
  }

  /** The address hash that the node announced in its most recent handshake: 0 if it announced none, null if it has never connected. */
  addressHashOf(nodeId: number): number | null {
    return this.#identities.get(nodeId)?.addressHash ?? null
  }

  /** Whether another process with this node's cluster ID, node ID and secret responds at `url`. It changes no state there. */
  async isRunningAt(url: string): Promise<boolean> {
    return (await this.greet(url, this.#options.nodeId)) === 'PEER_DUPLICATE_NODE'
  }

  /** Connects once, so that the node's address is known if the resolver fails later. @returns False if it should be tried again. */
  async verifyAddress(nodeId: number): Promise<boolean> {
    const url = this.#addresses.next(nodeId)
    if (url === null || this.#isClosed) return false
    return hostNameOf(url) === null || typeof (await this.greet(url, nodeId)) !== 'string'
  }

  /** Whether the node has a connection to this one for the purpose. */
  hasInbound(nodeId: number, purpose: PeerPurpose): boolean {
    return this.#sessions.countOf(nodeId, purpose) > 0
  }

  /** Completes one handshake, and closes the connection. @returns The node's identity, or why there is none. */
  greet(
    url: string,
    nodeId: number,
    address?: string,
  ): Promise<PeerIdentity | PeerError['code'] | 'no response'> {
    return new Promise((resolve) => {
      const end: typeof resolve = (outcome) => {
        this.#probes.delete(giveUp)
        cancelTimer()
        cancelDial()
        resolve(outcome)
      }
      const giveUp = (): void => end('no response')
      this.#probes.add(giveUp)
      const cancelTimer = this.#ports.clock.after(PROBE_MS, giveUp)
      const cancelDial = this.#authenticator.dialAt({ url, address }, nodeId, 'forward', {
        opened: ({ connection, peer }) => {
          connection.close()
          end(peer)
        },
        failed: ({ code }) => end(code),
      })
    })
  }

  /** The number of Raft frames dropped because their receiver was unreachable or too slow. */
  get droppedRaftFrameCount(): number {
    return this.#raft.droppedCount
  }

  /** Stops connecting and accepting, waits up to `closeMs` for requests in progress, and closes every connection. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#authenticator.close()
    this.exits.close()
    this.#moved.close()
    for (const giveUp of [...this.#probes]) giveUp()
    for (const link of this.#raftLinks.values()) link.close()
    for (const { link, channel } of this.#channels.values()) {
      link.close()
      channel.close()
    }
    this.forwards.close()
    const allClosed = new Promise<void>((resolve) => (this.#onAllClosed = resolve))
    for (const { connection, purpose } of [...this.#sessions]) if (purpose === 'raft') connection.close()
    for (const channel of [...this.#serving]) channel.closeWhenIdle()
    if (this.#sessions.count === 0) return
    const cancel = this.#ports.clock.after(this.#limits.closeMs, () => {
      for (const { connection } of [...this.#sessions]) connection.close('this node is stopping')
    })
    await allClosed
    cancel()
  }

  /** Creates a channel for one forwarding connection. */
  #forwardLink(nodeId: number, { onUp, onFailed, onDown }: ForwardLinkEvents): ForwardLink {
    const link = this.#linkTo(nodeId, 'forward', {
      onUp: (session) => {
        channel.opened(session, (reason) => {
          this.#ended(session, link, reason)
          onDown()
        })
        onUp()
      },
      onFailed: (error) => {
        channel.failed(error)
        onFailed(error)
      },
    })
    const channel = new LinkedChannel(this.#ports.clock, link, this.#limits, `node-${this.#options.nodeId}`)
    const close = (): void => {
      link.close()
      channel.close()
    }
    return { channel, close }
  }

  #raftLinkTo(nodeId: number): PeerLink | null {
    if (nodeId === this.#options.nodeId || this.#isClosed) return null
    let link = this.#raftLinks.get(nodeId)
    if (link === undefined) {
      if (this.#addresses.next(nodeId) === null) return null
      const made = this.#linkTo(nodeId, 'raft', {
        onUp: (session) => this.#raft.opened(session, (reason) => this.#ended(session, made, reason)),
        onFailed: () => this.#raft.failed(nodeId),
      })
      link = made
      this.#raftLinks.set(nodeId, link)
    }
    return link
  }

  #linkTo(
    nodeId: number,
    purpose: PeerPurpose,
    on: { onUp: (session: PeerSession) => void; onFailed: (error: Error) => void },
  ): PeerLink {
    const link = new PeerLink(this.#ports, this.#authenticator, {
      nodeId,
      purpose,
      limits: this.#limits,
      addresses: this.#addresses,
      onUp: (session, url) => {
        this.#began(session, url)
        on.onUp(session)
      },
      onFailed: (error) => {
        this.#options.onAttempt?.(nodeId, error)
        on.onFailed(error)
      },
    })
    if (this.#isClosed) link.close()
    return link
  }

  #accepted(session: PeerSession): void {
    const { connection, peer, purpose } = session
    this.#began(session, null)
    const url = this.#ports.network.resolvesNames === true ? this.#addresses.next(peer.nodeId) : null
    if (url !== null) this.#moved.connected(session, url)
    if (purpose === 'raft') {
      this.#raft.opened(session, (reason) => this.#ended(session, null, reason))
      return
    }
    const isForward = purpose === 'forward'
    // Allow twice the peer's limit on forwarding connections, because connections that the peer has closed may still be open at this end.
    const forwardsMax = 2 * this.#limits.forwardsPerNodeMax
    if (isForward && this.#sessions.countOf(peer.nodeId, purpose) > forwardsMax) {
      connection.onClose = (reason) => this.#ended(session, null, reason)
      connection.close(`node ${peer.nodeId} has ${forwardsMax} forwarding connections, the maximum`)
      return
    }
    const channel: ServerChannel = new ServerChannel(connection, {
      inFlightMax: this.#limits.inFlightMax,
      sendHighWaterBytes: this.#limits.sendHighWaterBytes,
      requestBudget: isForward ? this.#forwardRequestBudget : this.#requestBudget,
      responseBudget: isForward ? this.forwardResponseBudget : this.#responseBudget,
      overlapOf: () => PEER_OVERLAP_KIND,
      turns: isForward ? Turns.of(this.#ports.clock) : undefined,
      onRequest: (exchange) => this.onRequest(exchange, peer.nodeId, purpose),
      onClose: (reason) => {
        this.#serving.delete(channel)
        this.#ended(session, null, reason)
      },
    })
    this.#serving.add(channel)
  }

  /** @param url - The address that this node dialled; null for an accepted connection. */
  #began(session: PeerSession, url: string | null): void {
    const { connection, peer, purpose, isDialled } = session
    if (purpose === 'replica' || purpose === 'bulk-replica') connection.reuseBuffers?.()
    this.#sessions.add(session)
    this.exits.sessionBegan(session, url)
    this.#identities.set(peer.nodeId, peer)
    this.#options.onAttempt?.(peer.nodeId, null)
    const fields = { nodeId: peer.nodeId, purpose, isDialled, remote: connection.remote }
    this.#ports.logger[levelOf(purpose)]('Node connected', { event: 'peer.connected', ...fields })
  }

  #ended(session: PeerSession, link: PeerLink | null, reason: string): void {
    const { peer, purpose, isDialled } = session
    this.#sessions.remove(session)
    link?.lost(session)
    this.exits.sessionEnded(session)
    this.#ports.logger[levelOf(purpose)]('Node disconnected', {
      event: 'peer.disconnected',
      nodeId: peer.nodeId,
      purpose,
      isDialled,
      reason,
    })
    if (this.#sessions.count === 0) this.#onAllClosed()
  }
}

/** Forwarding connections open and close with client activity, so they are logged at debug level. */
function levelOf(purpose: PeerPurpose): 'debug' | 'info' {
  return purpose === 'forward' ? 'debug' : 'info'
}
