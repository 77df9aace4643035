/**
 * Detects that the process of another node has exited, long before a timeout would. Control plane.
 *
 *   connected ── last connection lost ──> probing ── connection refused ──> exited ── any new connection ──> connected
 *                                            └── accepted, or no refusal in `PROBE_DELAYS_MS` ──> no verdict
 *
 * A firewall that rejects packets, or a proxy that restarts, produces the same evidence for a running node. A verdict
 * may therefore only start what a timeout would start later: an election or a fencing, both of which epochs make safe.
 *
 * Invariants (docs/development/faults.md R18, R19):
 * - A node counts as exited only while it has no connection. Unresponsiveness is never evidence.
 * - An incarnation that reconnects after a verdict was suspected falsely. It gets no other verdict until it has lost no
 *   connection for `HOLD_DOWN_MS`, so an unstable link moves leaders once and not at every failure.
 */
import { ConnectionRefusedError } from '../env/connection-refused.ts'
import type { Cancel, Clock, Logger } from '../env/index.ts'
import type { PeerAddresses } from './peer-addresses.ts'
import type { PeerAuthenticator } from './peer-authenticator.ts'
import type { PeerSession } from './peer-limits.ts'

/**
 * The delay in ms before each attempt to connect to a node that may have exited. The first attempt can still reach the listener
 * of a dying process, because the kernel closes that socket last.
 */
const PROBE_DELAYS_MS: readonly number[] = [0, 10, 20, 40, 80, 160, 320]

/**
 * After a running node was wrongly taken to have exited, it must stay connected for this many ms before lost connections count as
 * a sign of its exit again.
 */
export const HOLD_DOWN_MS = 60_000

interface WatchedNode {
  readonly incarnationId: string
  readonly sessions: Set<PeerSession>
  /** The address at which this node last reached the incarnation. Null if all connections were opened by the peer. */
  reachedUrl: string | null
  hasExited: boolean
  /** The monotonic time until which lost connections do not trigger probes. */
  holdDownEndMs: number
  cancelProbe: Cancel
}

export class ExitDetector {
  /** Called when the last connection to a node has closed, for whatever reason. */
  onDisconnected: (nodeId: number) => void = () => undefined
  /** Called when `hasExited` becomes true. */
  onExited: (nodeId: number) => void = () => undefined
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #authenticator: Pick<PeerAuthenticator, 'dial'>
  readonly #addresses: PeerAddresses
  /** The latest incarnation of each node that has connected, by node ID. */
  readonly #nodes = new Map<number, WatchedNode>()
  #isClosed = false

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    authenticator: Pick<PeerAuthenticator, 'dial'>,
    addresses: PeerAddresses,
  ) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#authenticator = authenticator
    this.#addresses = addresses
  }

  hasExited(nodeId: number): boolean {
    return this.#nodes.get(nodeId)?.hasExited ?? false
  }

  /** @param url - The address that this node dialled; null for an accepted connection. */
  sessionBegan(session: PeerSession, url: string | null): void {
    // Ignore forwarding connections, which probes use too. If they counted, two nodes would respond to each other's probes with
    // new probes forever.
    if (session.purpose === 'forward') return
    const { nodeId, incarnationId } = session.peer
    let node = this.#nodes.get(nodeId)
    node?.cancelProbe()
    if (node?.incarnationId !== incarnationId) {
      node = newNode(incarnationId)
      this.#nodes.set(nodeId, node)
    }
    node.sessions.add(session)
    node.reachedUrl = url ?? node.reachedUrl
    if (!node.hasExited) return
    node.hasExited = false
    node.holdDownEndMs = this.#clock.monotonicMs() + HOLD_DOWN_MS
    this.#logger.warn(
      'A node that refused connections is still running; only timeouts detect its failure until its connections are stable',
      { event: 'peer.falsely_suspected', nodeId },
    )
  }

  sessionEnded(session: PeerSession): void {
    const { nodeId } = session.peer
    const node = this.#nodes.get(nodeId)
    if (node === undefined || !node.sessions.delete(session)) return
    if (node.sessions.size > 0 || this.#isClosed) return
    this.onDisconnected(nodeId)
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < node.holdDownEndMs) node.holdDownEndMs = nowMs + HOLD_DOWN_MS
    else this.#scheduleProbe(nodeId, node, 0)
  }

  close(): void {
    this.#isClosed = true
    for (const node of this.#nodes.values()) node.cancelProbe()
  }

  #scheduleProbe(nodeId: number, node: WatchedNode, attempt: number): void {
    const delayMs = PROBE_DELAYS_MS[attempt]
    if (delayMs === undefined) return
    node.cancelProbe = this.#clock.after(delayMs, () => {
      // Probe the address at which the node was last reached. If there is none, every known address must refuse the connection
      // before the node counts as exited, because a stale address refuses connections too.
      const urls = node.reachedUrl === null ? this.#addresses.all(nodeId) : [node.reachedUrl]
      this.#probe(nodeId, node, urls, attempt)
    })
  }

  /** Dials `urls` in turn for as long as they refuse. */
  #probe(nodeId: number, node: WatchedNode, [url, ...rest]: readonly string[], attempt: number): void {
    if (url === undefined) return
    node.cancelProbe = this.#authenticator.dial(url, nodeId, 'forward', {
      opened: ({ connection }) => connection.close(),
      failed: ({ cause }) => {
        if (!(cause instanceof ConnectionRefusedError)) this.#scheduleProbe(nodeId, node, attempt + 1)
        else if (rest.length > 0) this.#probe(nodeId, node, rest, attempt)
        else this.#exited(nodeId, node)
      },
    })
  }

  #exited(nodeId: number, node: WatchedNode): void {
    node.hasExited = true
    this.#logger.info('Node closed its connections and refuses new ones', { event: 'peer.exited', nodeId })
    this.onExited(nodeId)
  }
}

function newNode(incarnationId: string): WatchedNode {
  return {
    incarnationId,
    sessions: new Set(),
    reachedUrl: null,
    hasExited: false,
    holdDownEndMs: -Infinity,
    cancelProbe: () => undefined,
  }
}
