/**
 * A consumer's fetch session (KIP-227). It stores the partitions that the consumer reads, their fetch
 * offsets, and the offsets last sent for each. Requests and responses then list only the partitions that
 * changed.
 *
 * Session ids can be guessed, and a session reveals topic names. So only the principal that opened a session can use or
 * close it, and no client can use a follower's (docs/development/faults.md X4).
 */
import type { RequestOf, ResponseInputOf } from '../../../protocol/apis.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import type { RequestContext } from '../../services.ts'
import { ChangedPartitions, type Watching } from './changed-partitions.ts'
import { namedOnce } from '../named-once.ts'
import {
  FINAL_EPOCH,
  INITIAL_EPOCH,
  NO_SESSION,
  type FetchSession,
  type FetchSessions,
} from '../../../replication/fetch-sessions.ts'
import { isSamePrincipal, type Principal } from '../../../security/principal.ts'
import { TOPIC_NAME_LENGTH_MAX } from '../../../metadata/topic-name.ts'

type Request = RequestOf<'Fetch'>
type PartitionRequest = Request['topics'][number]['partitions'][number]
type PartitionResponse = ResponseInputOf<'Fetch'>['responses'][number]['partitions'][number]

/** One partition that a fetch requests. */
export interface Wanted extends Watching {
  /** The topic as the request identified it: by name, or by ID since version 13. */
  readonly topic: string
  readonly topicId: string
  /**
   * The entry's key in its session. Empty without a session, because a waiting fetch would retain one unused
   * string for each partition.
   */
  key: string
  request: PartitionRequest
  /** The offsets in the last response to the consumer, or -1. */
  highWatermark: number
  logStartOffset: number
}

/** The partitions and the session with which a fetch request is served. */
export interface OpenedFetch {
  /** Null if the fetch is incremental: it visits the changed partitions of its session. */
  readonly wanted: readonly Wanted[] | null
  /** 0 if there is no session. */
  readonly sessionId: number
  readonly session: ConsumerSession | null
}

/** The first Fetch version that has sessions. */
const SESSIONS_SINCE_VERSION = 7
/** The first version that identifies topics by ID (KIP-516). */
export const TOPIC_IDS_SINCE_VERSION = 13
const NOT_SENT = -1

export class ConsumerSession implements FetchSession {
  readonly isPrivileged = false
  readonly #wanted = new Map<string, Wanted>()
  readonly changed = new ChangedPartitions(() => this.#wanted.values())
  /** Whether the session identifies its topics by ID, and not by name. */
  readonly usesTopicIds: boolean
  readonly #owner: Principal

  constructor(owner: Principal, usesTopicIds: boolean) {
    this.#owner = owner
    this.usesTopicIds = usesTopicIds
  }

  belongsTo(principal: Principal): boolean {
    return isSamePrincipal(this.#owner, principal)
  }

  get size(): number {
    return this.#wanted.size
  }

  ended(): void {
    this.changed.close()
  }

  update(request: Request): void {
    for (const wanted of allOf(request)) {
      wanted.key = keyOfWanted(wanted)
      const known = this.#wanted.get(wanted.key)
      if (known === undefined) this.#wanted.set(wanted.key, wanted)
      else known.request = wanted.request
      this.changed.mark(known ?? wanted)
    }
    for (const { topic, topicId, partitions } of request.forgottenTopicsData)
      for (const index of partitions) this.#forget(keyOf(topic, topicId, index))
  }

  #forget(key: string): void {
    const wanted = this.#wanted.get(key)
    if (wanted !== undefined) this.changed.remove(wanted)
    this.#wanted.delete(key)
  }

  /**
   * Records the offsets that a response sends to the consumer. A partition that returned records moves to the
   * end of the read order, so that the next response starts with the other partitions.
   *
   * @returns Whether an incremental response must include the partition.
   */
  told(wanted: Wanted, answer: PartitionResponse, bytes: number): boolean {
    const isNews = bytes > 0 || isNotable(answer) || hasMoved(wanted, answer)
    wanted.highWatermark = answer.highWatermark
    wanted.logStartOffset = answer.logStartOffset ?? NOT_SENT
    if (bytes > 0 && this.size > 1 && this.#wanted.get(wanted.key) === wanted) this.changed.moveToEnd(wanted)
    return isNews
  }
}

/**
 * Finds, begins or ends the session that a request names.
 *
 * @param mayKeep - Called with the updated session. If it returns false, it has ended the session.
 */
export function openFetch(
  sessions: FetchSessions<FetchSession>,
  request: Request,
  { apiVersion, isForwarded, principal }: Pick<RequestContext, 'apiVersion' | 'isForwarded' | 'principal'>,
  mayKeep: (sessionId: number, session: FetchSession) => boolean,
): OpenedFetch | ErrorName {
  const { sessionId, sessionEpoch } = request
  // A forwarded fetch has no client connection on which a session could continue. It is served without a session, as
  // if the session cache were full.
  if (apiVersion < SESSIONS_SINCE_VERSION || isForwarded) return withoutSession(request)
  const usesTopicIds = apiVersion >= TOPIC_IDS_SINCE_VERSION
  const known = sessions.peek(sessionId)
  const isOwn = known instanceof ConsumerSession && known.belongsTo(principal)
  // A request with an overlong topic name gets no session, because the session would keep the name in memory.
  const hasBadName = request.topics.some(({ topic }) => topic.length > TOPIC_NAME_LENGTH_MAX)
  if (sessionEpoch === INITIAL_EPOCH || sessionEpoch === FINAL_EPOCH) {
    if (isOwn) sessions.remove(sessionId)
    if (sessionEpoch === FINAL_EPOCH || hasBadName) return withoutSession(request)
    const session = new ConsumerSession(principal, usesTopicIds)
    session.update(request)
    const id = sessions.create(session)
    const isKept = id !== NO_SESSION && mayKeep(id, session)
    return { wanted: session.changed.list(), sessionId: isKept ? id : NO_SESSION, session }
  }
  if (!isOwn) return 'FETCH_SESSION_ID_NOT_FOUND'
  // The response could not identify the session's topics, so the consumer would ignore them. Java changes between names and IDs
  // after a rebootstrap, and relies on this error to begin a new session.
  if (known.usesTopicIds !== usesTopicIds) return 'FETCH_SESSION_TOPIC_ID_ERROR'
  const found = sessions.next(sessionId, sessionEpoch)
  if (typeof found === 'string') return found
  if (
    hasBadName ||
    !sessions.tryReserve(request.topics.reduce((sum, { partitions }) => sum + partitions.length, 0))
  ) {
    // End the session. The consumer then sends a full fetch, which is served without a session if the cache is still full.
    sessions.remove(sessionId)
    return 'FETCH_SESSION_ID_NOT_FOUND'
  }
  known.update(request)
  if (!mayKeep(sessionId, known)) return 'FETCH_SESSION_ID_NOT_FOUND'
  return { wanted: null, sessionId, session: known }
}

/**
 * Opens a fetch that has no session. A partition that is listed several times counts once, as in a session.
 * Otherwise every duplicate would be checked whenever one partition changes.
 */
function withoutSession(request: Request): OpenedFetch {
  const wanted = namedOnce(allOf(request), keyOfWanted)
  return { wanted, sessionId: NO_SESSION, session: null }
}

function allOf(request: Request): Wanted[] {
  const all: Wanted[] = []
  for (const { topic, topicId, partitions } of request.topics)
    for (const partition of partitions)
      all.push({
        topic,
        topicId,
        key: '',
        request: partition,
        highWatermark: NOT_SENT,
        logStartOffset: NOT_SENT,
        watched: null,
        watcher: null,
      })
  return all
}

function keyOfWanted({ topic, topicId, request }: Wanted): string {
  return keyOf(topic, topicId, request.partition)
}

function keyOf(topic: string, topicId: string, index: number): string {
  return `${topicId} ${topic} ${index}`
}

function isNotable(answer: PartitionResponse): boolean {
  const { errorCode, divergingEpoch, preferredReadReplica } = answer
  return errorCode !== 0 || (divergingEpoch?.epoch ?? -1) >= 0 || (preferredReadReplica ?? -1) >= 0
}

function hasMoved(wanted: Wanted, answer: PartitionResponse): boolean {
  return answer.highWatermark !== wanted.highWatermark || answer.logStartOffset !== wanted.logStartOffset
}
