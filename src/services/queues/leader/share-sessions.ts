/**
 * The share sessions of this broker (KIP-932): for each member, the partitions that it fetches and the epoch of its next request.
 *
 * A session ends when the member closes it or its connection ends; the member's locks are then released, after the time to reconnect
 * if the member asked for one. The connection of a
 * forwarded session is on another broker, so such a session ends after a time without requests.
 */
import type { PartitionTurns } from '../delivery/partition-turns.ts'
import type { RequestContext } from '../../../broker/services.ts'
import { DeadlineQueue } from '../../../coordinator/deadline-queue.ts'
import type { ShareFailure } from '../delivery/acknowledgements.ts'
import type { Clock } from '../../../env/index.ts'
import type { ErrorName } from '../../../protocol/errors.ts'

export const OPEN_EPOCH = 0
export const CLOSE_EPOCH = -1
const EPOCH_MAX = 0x7fff_ffff
/** The most partitions in one session. A client can name any partition, even one that does not exist. */
export const SESSION_PARTITIONS_MAX = 20_000
/** How long a forwarded session outlives the locks of its last request, in ms. */
const FORWARDED_IDLE_MS = 30_000

const SESSION_BYTES = 1024
/** The estimated memory of one partition in a session. It measures about 105 bytes on Node 26, and 160 on Node 20. */
const PARTITION_BYTES = 152

export type SessionConnection = RequestContext['channel']

export interface SessionPartition {
  readonly topicId: string
  readonly index: number
  /** The error in the last response; null before the first. */
  lastError: ErrorName | null
  /** Whether the share partition has been asked, once for this session, to confirm that its state is current. */
  isChecked: boolean
  /** Since when the session has found the partition unavailable or searching, on the monotonic clock. Absent while it is neither. */
  undecidedSinceMs?: number | undefined
  /** When the session last got records from the partition; see `PartitionTurns`. */
  servedTurn?: number
}

export interface ShareSession {
  readonly groupId: string
  readonly memberId: string
  /** The session's partitions, keyed by `partitionKey`. */
  readonly partitions: Map<string, SessionPartition>
  /** The epoch that the next request must have. */
  readonly epoch: number
  /** False once it is closed or replaced. */
  readonly isOpen: boolean
  /** Whether the last response told the member that another record is blocked behind a record that it holds. */
  isAwaited?: boolean
  /** Whether the last response had records, and no request has followed to show that it arrived. */
  mayHaveMissed?: boolean
  /** Whether the last fetch for records has left a last attempt. The worker then prefetches nothing, so that its slots become free. */
  lacksSlots?: boolean
  /** The order of the partitions of each priority. */
  turns?: PartitionTurns[]
}

interface Entry extends ShareSession {
  epoch: number
  isOpen: boolean
  /** The client's connection. Null if another broker forwards the session's requests. */
  readonly connection: SessionConnection | null
  readonly onEnd: () => void
}

export interface SessionPorts {
  readonly clock: Clock
  readonly sessionsMax: number
  readonly lockDurationMs: (groupId: string) => number
  readonly releaseLocks: (session: ShareSession, reconnectMs: number) => void
}

export function partitionKey(topicId: string, index: number): string {
  return `${topicId} ${index}`
}

export class ShareSessions {
  readonly #ports: SessionPorts
  readonly #sessions = new Map<string, Entry>()
  readonly #idle: DeadlineQueue
  #keepsLocks = false

  constructor(ports: SessionPorts) {
    this.#ports = ports
    this.#idle = new DeadlineQueue(ports.clock, (key) => this.end(this.#sessions.get(key)!))
  }

  get count(): number {
    return this.#sessions.size
  }

  /** The estimated memory of a session, by `shareSessionKey`; 0 if there is none. */
  sizeOf(key: string): number {
    const entry = this.#sessions.get(key)
    return entry === undefined ? 0 : SESSION_BYTES + 4 * key.length + entry.partitions.size * PARTITION_BYTES
  }

  /** Opens a session. It replaces the member's existing session, if any, and the member keeps its locks. */
  open(
    groupId: string,
    memberId: string,
    connection: SessionConnection | null,
    reconnectMs: number,
  ): ShareSession | ShareFailure {
    const key = shareSessionKey({ groupId, memberId })
    this.#remove(key)
    if (this.#sessions.size >= this.#ports.sessionsMax) {
      const message = `Cannot open a share session: the broker has group.share.max.share.sessions (${this.#ports.sessionsMax})`
      return { error: 'SHARE_SESSION_LIMIT_REACHED', message }
    }
    const onEnd = (): void => {
      if (!this.#keepsLocks) this.end(entry, reconnectMs)
    }
    const entry: Entry = {
      groupId,
      memberId,
      partitions: new Map(),
      epoch: 1,
      isOpen: true,
      connection,
      onEnd,
    }
    this.#sessions.set(key, entry)
    connection?.watchEnd(onEnd)
    this.keepAlive(entry, 0)
    return entry
  }

  /** Checks and advances the epoch of a request in an existing session. */
  resume(groupId: string, memberId: string, epoch: number): ShareSession | ShareFailure {
    const entry = this.#sessions.get(shareSessionKey({ groupId, memberId }))
    if (entry === undefined && epoch !== OPEN_EPOCH) {
      const message = 'Cannot find the share session. Open one with a ShareFetch of epoch 0'
      return { error: 'SHARE_SESSION_NOT_FOUND', message }
    }
    if (entry === undefined || (epoch !== entry.epoch && epoch !== CLOSE_EPOCH)) {
      const message = `Cannot continue the share session: epoch ${epoch} is not the next. Open one with a ShareFetch of epoch 0`
      return { error: 'INVALID_SHARE_SESSION_EPOCH', message }
    }
    entry.epoch = entry.epoch === EPOCH_MAX ? 1 : entry.epoch + 1
    this.keepAlive(entry, 0)
    return entry
  }

  /**
   * Restarts the idle timeout of a forwarded session.
   *
   * @param waitMs - How long the current request may take.
   */
  keepAlive(session: ShareSession, waitMs: number): void {
    const key = shareSessionKey(session)
    if (!session.isOpen || this.#sessions.get(key)?.connection !== null) return
    this.#idle.set(key, waitMs + this.#ports.lockDurationMs(session.groupId) + FORWARDED_IDLE_MS)
  }

  end(session: ShareSession, reconnectMs = 0): void {
    if (!session.isOpen) return
    this.#remove(shareSessionKey(session))
    this.#ports.releaseLocks(session, reconnectMs)
  }

  /**
   * Stops releasing locks when connections close. Called before the broker closes its connections, because the members are still
   * working and will acknowledge at the next leader.
   */
  keepLocks(): void {
    this.#keepsLocks = true
  }

  close(): void {
    for (const key of [...this.#sessions.keys()]) this.#remove(key)
    this.#idle.clear()
  }

  #remove(key: string): void {
    const entry = this.#sessions.get(key)
    if (entry === undefined) return
    entry.isOpen = false
    entry.connection?.unwatchEnd(entry.onEnd)
    this.#sessions.delete(key)
    this.#idle.drop(key)
  }
}

export function shareSessionKey({ groupId, memberId }: Pick<ShareSession, 'groupId' | 'memberId'>): string {
  return `${memberId.length} ${memberId}${groupId}`
}
