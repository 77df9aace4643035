/**
 * This node's authenticated peer connections, and the rules for conflicts between them.
 *
 * Invariants:
 * - All sessions of a node ID have the same directory ID. Another directory that claims the ID is rejected until those
 *   sessions end, which for a dead node depends on `PeerLimits.idleMs`.
 * - All sessions of a node ID have the same incarnation. A new incarnation closes the old one's sessions at once, unless it is
 *   at another address. It may then be a copy, and of two such processes the one that started first wins (M16).
 * - A node has at most one inbound session per purpose, except `forward`. A new one closes the old one, so nothing is
 *   delivered from a connection that the node has abandoned. There is one `forward` session per waiting client.
 */
import type { Clock, Connection } from '../env/index.ts'
import type { PeerIdentity } from './peer-handshake.ts'
import type { PeerSession } from './peer-limits.ts'
import type { PeerPurpose } from './peer-messages.ts'

export class PeerSessions {
  readonly #byNode = new Map<number, Set<PeerSession>>()
  /** When each session began, on this node's monotonic clock. */
  readonly #beganMs = new WeakMap<PeerSession, number>()
  readonly #clock: Pick<Clock, 'monotonicMs'>

  constructor(clock: Pick<Clock, 'monotonicMs'>) {
    this.#clock = clock
  }

  get count(): number {
    let count = 0
    for (const sessions of this.#byNode.values()) count += sessions.size
    return count
  }

  *[Symbol.iterator](): Iterator<PeerSession> {
    for (const sessions of this.#byNode.values()) yield* sessions
  }

  /** Why the node conflicts with a connected one, or null. @param inbound - Its connection, unless this node dialled. */
  conflictWith(claimed: PeerIdentity, inbound: Connection | null): string | null {
    const { nodeId, directoryId, incarnationId, uptimeMs = 0 } = claimed
    for (const { peer, connection } of this.#byNode.get(nodeId) ?? []) {
      if (peer.directoryId === directoryId) continue
      return `node id ${nodeId} is taken by ${connection.remote}, which has another data directory`
    }
    for (const session of this.#byNode.get(nodeId) ?? []) {
      const { peer, purpose, connection } = session
      // Ignore forwarding connections: they can be paused for a long time, during which their end is not noticed.
      if (peer.incarnationId === incarnationId || purpose === 'forward') continue
      const connectedUptimeMs = (peer.uptimeMs ?? 0) + this.#clock.monotonicMs() - this.#beganMs.get(session)!
      if (uptimeMs <= connectedUptimeMs && isElsewhere(session, claimed, inbound))
        return `node id ${nodeId} is taken by ${connection.remote}, and the newer process has a copy of its data directory`
    }
    return null
  }

  /** Adds a session and closes those that it supersedes. */
  add(session: PeerSession): void {
    const { nodeId, incarnationId } = session.peer
    const others = this.#byNode.get(nodeId) ?? new Set()
    this.#byNode.set(nodeId, others)
    const superseded = [...others].filter(
      ({ peer, purpose, isDialled }) =>
        peer.incarnationId !== incarnationId ||
        (!session.isDialled && !isDialled && purpose === session.purpose && purpose !== 'forward'),
    )
    others.add(session)
    this.#beganMs.set(session, this.#clock.monotonicMs())
    for (const { connection } of superseded) {
      connection.close(`superseded by a newer connection of node ${nodeId}`)
    }
  }

  /** The number of inbound sessions from a node for a purpose. */
  countOf(nodeId: number, purpose: PeerPurpose): number {
    let count = 0
    for (const session of this.#byNode.get(nodeId) ?? [])
      if (session.purpose === purpose && !session.isDialled) count++
    return count
  }

  remove(session: PeerSession): void {
    const sessions = this.#byNode.get(session.peer.nodeId)
    sessions?.delete(session)
    if (sessions?.size === 0) this.#byNode.delete(session.peer.nodeId)
  }

  /** The newest inbound or outbound session for the purpose, which is the likeliest to be alive. */
  find(nodeId: number, purpose: PeerPurpose): PeerSession | null {
    let found: PeerSession | null = null
    for (const session of this.#byNode.get(nodeId) ?? []) {
      if (session.purpose === purpose) found = session
    }
    return found
  }
}

/**
 * Whether the claiming process seems to run somewhere other than the session's peer: it advertises different addresses, or
 * connects from another host.
 */
function isElsewhere(
  { peer, connection, isDialled }: PeerSession,
  claimed: PeerIdentity,
  inbound: Connection | null,
): boolean {
  const hashes = [peer.addressHash ?? 0, claimed.addressHash ?? 0]
  if (!hashes.includes(0) && hashes[0] !== hashes[1]) return true
  return inbound !== null && !isDialled && hostOf(inbound) !== hostOf(connection)
}

function hostOf({ isLoopback, remote }: Connection): string {
  return isLoopback ? 'localhost' : remote.replace(/:\d+$/, '')
}
