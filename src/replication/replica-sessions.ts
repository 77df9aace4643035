/**
 * The fetch sessions of this broker's followers: a main session per node, and a second one for topics with bulk data (fetch-lanes.ts).
 *
 * A follower's node ID comes from its authenticated connection (rpc/peers.ts), never from the request, so a client
 * cannot pose as a replica (docs/development/faults.md X4). Its broker epoch comes with each request (KIP-903).
 *
 * Invariants:
 * - A node has at most one main session. A new one ends the old one and its bulk session, whose positions are older.
 * - The first request of a bulk session must name the current main session.
 * - Once a broker epoch has been seen, the node's older epochs are rejected.
 */
import type { BufferLease } from '../base/buffer-pool.ts'
import { errorCode, type ErrorName } from '../protocol/errors.ts'
import {
  FINAL_EPOCH,
  INITIAL_EPOCH,
  NO_SESSION,
  type FetchSession,
  type FetchSessions,
} from './fetch-sessions.ts'
import {
  ReplicaSession,
  type ReplicaConnection,
  type ReplicaFetchRequest,
  type ReplicaFetchResponse,
  type ReplicaSessionPorts,
} from './replica-session.ts'

export class ReplicaSessions {
  readonly #ports: ReplicaSessionPorts
  readonly #cache: FetchSessions<FetchSession>
  /** Each follower's regular fetch session, and its optional second session for high-volume topics, by node ID. */
  readonly #sessions = new Map<number, ReplicaSession>()
  readonly #bulkSessions = new Map<number, ReplicaSession>()

  /** @param cache - Shared with consumer sessions; it assigns the session IDs. */
  constructor(ports: ReplicaSessionPorts, cache: FetchSessions<FetchSession>) {
    this.#ports = ports
    this.#cache = cache
  }

  /**
   * Handles a follower's fetch. Its positions take effect synchronously, even if the response is delayed.
   * @param nodeId - The authenticated peer of the connection.
   */
  serve(
    request: ReplicaFetchRequest,
    nodeId: number,
    connection: ReplicaConnection,
    isBulk = false,
    lease?: BufferLease,
  ): ReplicaFetchResponse | Promise<ReplicaFetchResponse> {
    const { replicaId, replicaEpoch } = request.replicaState
    if (replicaId !== nodeId) return failed('CLUSTER_AUTHORIZATION_FAILED')
    const main = this.#sessions.get(nodeId)
    if (main !== undefined && main.from.brokerEpoch > replicaEpoch) return failed('STALE_BROKER_EPOCH')
    const sessions = isBulk ? this.#bulkSessions : this.#sessions
    if (request.sessionEpoch === INITIAL_EPOCH || request.sessionEpoch === FINAL_EPOCH) {
      if (isBulk && !isNamed(main, request)) return failed('FETCH_SESSION_ID_NOT_FOUND')
      this.#end(this.#bulkSessions, nodeId)
      this.#end(sessions, nodeId)
      if (request.sessionEpoch === FINAL_EPOCH) return failed('NONE')
      const session = new ReplicaSession(this.#ports, { nodeId, brokerEpoch: replicaEpoch })
      session.id = this.#cache.create(session)
      sessions.set(nodeId, session)
      return session.serve(request, connection, lease)
    }
    const known = sessions.get(nodeId)
    if (!isNamed(known, request)) return failed('FETCH_SESSION_ID_NOT_FOUND')
    const found = this.#cache.next(request.sessionId, request.sessionEpoch)
    return typeof found === 'string' ? failed(found) : known.serve(request, connection, lease)
  }

  /** Whether the node has recently fetched the partition from this broker, which shows that it does not lead it. */
  isFollowing(nodeId: number, topicId: string, index: number): boolean {
    return [this.#sessions, this.#bulkSessions].some((each) => each.get(nodeId)?.isFollowing(topicId, index))
  }

  /** Ends all sessions and completes their delayed requests. */
  close(): void {
    for (const sessions of [this.#bulkSessions, this.#sessions])
      for (const nodeId of sessions.keys()) this.#end(sessions, nodeId)
  }

  #end(sessions: Map<number, ReplicaSession>, nodeId: number): void {
    const session = sessions.get(nodeId)
    if (session === undefined) return
    sessions.delete(nodeId)
    this.#cache.remove(session.id)
  }
}

function isNamed(
  session: ReplicaSession | undefined,
  request: ReplicaFetchRequest,
): session is ReplicaSession {
  return session?.id === request.sessionId && session.from.brokerEpoch === request.replicaState.replicaEpoch
}

function failed(error: ErrorName): ReplicaFetchResponse {
  return {
    throttleTimeMs: 0,
    errorCode: errorCode(error),
    sessionId: NO_SESSION,
    responses: [],
    nodeEndpoints: [],
  }
}
