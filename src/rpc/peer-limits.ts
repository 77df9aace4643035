/** The resource limits and timeouts of connections between nodes. */
import type { Connection } from '../env/index.ts'
import type { PeerIdentity } from './peer-handshake.ts'
import type { PeerPurpose } from './peer-messages.ts'

export interface PeerLimits {
  /** The timeout for opening a connection, and again for its handshake. */
  readonly handshakeMs: number
  /** The most inbound handshakes in progress. One more aborts the oldest. */
  readonly handshakesMax: number
  /**
   * A connection that is idle this long is pinged, and closed after the same time again. A half-open connection is thus
   * detected within twice this time plus one sweep of the network adapter (at most 1 s).
   */
  readonly idleMs: number
  /** The first and the longest reconnect backoff. */
  readonly retryFirstMs: number
  readonly retryMaxMs: number
  /** The largest message after the handshake. */
  readonly messageBytesMax: number
  /** A connection's next request waits while more bytes than this are unsent. */
  readonly sendHighWaterBytes: number
  /** Raft frames are dropped while more bytes than this are unsent to their receiver. */
  readonly raftBytesMax: number
  /** The most Raft frames queued while a connection opens. One more drops the oldest. */
  readonly raftFramesQueuedMax: number
  /** The most calls queued per node and purpose while a connection opens. */
  readonly callsWaitingMax: number
  /** The number of requests in progress on one connection at which reading pauses. */
  readonly inFlightMax: number
  /**
   * The limit on the bytes of peer requests in progress, over all connections except those for forwarding. Client requests have a
   * separate budget.
   */
  readonly requestBytesMax: number
  /**
   * The limit on the bytes of responses that are not yet sent to slow nodes. It applies twice: to all forwarding connections
   * together, and to all other peer connections together.
   */
  readonly responseBytesMax: number
  /**
   * The most forwarding connections from this node to one other node. Each carries one client's requests, so this limits the
   * clients that are served at once. Further clients wait.
   */
  readonly forwardsPerNodeMax: number
  /** The most forwarding connections to all nodes together. */
  readonly forwardsMax: number
  /** The most forwarding connections to one node that long polls may hold. The remainder is reserved for short requests. */
  readonly forwardLongPollsMax: number
  /** The most forwarding connections to one node that may be opening at once. It is well below that node's `handshakesMax`. */
  readonly forwardDialsMax: number
  /** A forwarding connection that is idle this long is closed. */
  readonly forwardIdleMs: number
  /** The longest wait for a forwarding connection. */
  readonly forwardWaitMs: number
  /** The limit on the bytes of forwarded requests in progress, over all connections. `peers.ts` explains the separate budget. */
  readonly forwardRequestBytesMax: number
  /** How long `close` waits for requests in progress. */
  readonly closeMs: number
}

const MIB = 1024 * 1024

/**
 * The default limits, for brokers on one site. They detect a dead connection within the replica lag time (30 s) and the broker
 * session timeout (9 s).
 */
export const PEER_LIMITS: PeerLimits = {
  handshakeMs: 5_000,
  handshakesMax: 100,
  idleMs: 2_000,
  retryFirstMs: 20,
  retryMaxMs: 1_000,
  messageBytesMax: 128 * MIB,
  sendHighWaterBytes: MIB,
  raftBytesMax: 4 * MIB,
  raftFramesQueuedMax: 32,
  callsWaitingMax: 1_000,
  inFlightMax: 100,
  requestBytesMax: 64 * MIB,
  responseBytesMax: 64 * MIB,
  forwardsPerNodeMax: 1_000,
  forwardsMax: 2_000,
  forwardLongPollsMax: 900,
  forwardDialsMax: 16,
  forwardIdleMs: 30_000,
  forwardWaitMs: 10_000,
  forwardRequestBytesMax: 64 * MIB,
  closeMs: 2_000,
}

/** A mutually authenticated connection. */
export interface PeerSession {
  readonly connection: Connection
  readonly peer: PeerIdentity
  readonly purpose: PeerPurpose
  /** Whether this end opened it. */
  readonly isDialled: boolean
}
