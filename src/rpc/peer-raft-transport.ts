/**
 * The transport of the metadata quorum: one-way frames to other nodes.
 *
 * Frames may be lost, delayed or reordered, but their sender is authenticated. A frame uses any open connection,
 * inbound or outbound, so a node can reply to an observer whose address it does not know yet. Nothing waits for a slow
 * node: frames beyond the buffer limits are dropped, and Raft resends what it still needs.
 */
import { Deque } from '../base/deque.ts'
import type { PeerLink } from './peer-link.ts'
import type { PeerLimits, PeerSession } from './peer-limits.ts'
import type { PeerSessions } from './peer-sessions.ts'

/** Matches `RaftTransport`, which is declared in a higher layer. */
export interface PeerTransport {
  /** Sends or drops a frame, given in chunks. Never throws, and never calls `onMessage` synchronously. */
  send(toId: number, message: readonly Uint8Array[], skipsBackoff?: boolean): void
  /** Receives each frame, and takes ownership of it. Set by the user of the transport. */
  onMessage: (fromId: number, message: Uint8Array) => void
}

export class PeerRaftTransport implements PeerTransport {
  onMessage: (fromId: number, message: Uint8Array) => void = () => undefined
  readonly #sessions: PeerSessions
  readonly #limits: PeerLimits
  readonly #linkTo: (nodeId: number) => PeerLink | null
  /** Frames for nodes that are being dialled. Invariant: at most `raftFramesQueuedMax` per node. */
  readonly #waiting = new Map<number, Deque<readonly Uint8Array[]>>()
  #droppedCount = 0

  /** @param linkTo - Returns the link to a node, or null if none can be created. */
  constructor(sessions: PeerSessions, limits: PeerLimits, linkTo: (nodeId: number) => PeerLink | null) {
    this.#sessions = sessions
    this.#limits = limits
    this.#linkTo = linkTo
  }

  /** The number of frames dropped since this node started. */
  get droppedCount(): number {
    return this.#droppedCount
  }

  send(toId: number, message: readonly Uint8Array[], skipsBackoff = false): void {
    const session = this.#sessions.find(toId, 'raft')
    if (session !== null) {
      if (session.connection.bufferedBytes > this.#limits.raftBytesMax) this.#droppedCount++
      else session.connection.send(message)
      return
    }
    const link = this.#linkTo(toId)
    if (skipsBackoff) link?.endBackoff()
    link?.ensureConnected()
    if (link?.isDialling === true) this.#enqueue(toId, message)
    else this.#droppedCount++
  }

  /** Adopts an inbound or outbound `raft` session. @param onClose - Called when the session ends. */
  opened({ connection, peer }: PeerSession, onClose: (reason: string) => void): void {
    connection.onMessage = (frame) => this.onMessage(peer.nodeId, frame)
    connection.onDrain = () => undefined
    connection.onClose = onClose
    const waiting = this.#waiting.get(peer.nodeId)
    this.#waiting.delete(peer.nodeId)
    for (let frame = waiting?.shift(); frame !== undefined; frame = waiting?.shift()) connection.send(frame)
  }

  /** Drops the frames that are queued for a node, after an attempt to connect to it has failed. */
  failed(nodeId: number): void {
    this.#droppedCount += this.#waiting.get(nodeId)?.count ?? 0
    this.#waiting.delete(nodeId)
  }

  /** Queues a frame. A full queue drops its oldest frame, because later Raft messages supersede earlier ones. */
  #enqueue(toId: number, message: readonly Uint8Array[]): void {
    const waiting = this.#waiting.get(toId) ?? new Deque()
    this.#waiting.set(toId, waiting)
    waiting.push(message)
    if (waiting.count <= this.#limits.raftFramesQueuedMax) return
    waiting.shift()
    this.#droppedCount++
  }
}
