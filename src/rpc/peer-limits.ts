/** The resource limits and timeouts of connections between nodes. */
import type { Connection } from '../env/index.ts'
import type { PeerIdentity } from './peer-handshake.ts'
import type { PeerPurpose } from './peer-messages.ts'

export interface PeerLimits {
  /** The timeout for opening a connection, and again for its handshake. */
  readonly handshakeMs: number
  /** Inbound handshakes in progress; one more aborts the oldest. */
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
  /** Raft frames queued while a connection opens; one more drops the oldest. */
  readonly raftFramesQueuedMax: number
  /** Calls queued per node and purpose while a connection opens. */
  readonly callsWaitingMax: number
  /** Requests in progress on one connection before reading pauses. */
  readonly inFlightMax: number
  /** Bytes of peer requests in progress, over all connections. Client requests have a separate budget. */
  readonly requestBytesMax: number
  /** Bytes of responses unsent to slow nodes, over all connections. */
  readonly responseBytesMax: number
  /**
   * Forwarding connections from this node to one other. Each carries one client's requests, so this bounds the clients
   * that are served at once; the others wait.
   */
  readonly forwardsPerNodeMax: number
  /** Forwarding connections to all nodes. */
  readonly forwardsMax: number
  /** How many of the connections to one node long polls may hold. The rest are reserved for short requests. */
  readonly forwardLongPollsMax: number
  /** Forwarding connections to one node that may be opening at once; well below that node's `handshakesMax`. */
  readonly forwardDialsMax: number
  /** A forwarding connection that is idle this long is closed. */
  readonly forwardIdleMs: number
  /** The longest wait for a forwarding connection. */
  readonly forwardWaitMs: number
  /** Bytes of forwarded requests in progress, over all connections. `peers.ts` explains the separate budget. */
  readonly forwardRequestBytesMax: number
  /** How long `close` waits for requests in progress. */
  readonly closeMs: number
}

const MIB = 1024 * 1024

/**
 * For brokers on one site: a dead connection is detected before the replica lag time (30 s) or the broker session
 * timeout (9 s).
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
