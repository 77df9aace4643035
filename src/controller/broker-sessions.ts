/**
 * Tracks each broker's last heartbeat and metadata progress. Sessions are not replicated: a new controller gives every broker
 * a full session timeout, so a controller outage fences no broker. The exception is the previous controller's broker,
 * whose last response the new controller has seen itself.
 *
 * Invariants:
 * - A pause of this process does not count toward any timeout, because heartbeats lie unread meanwhile
 *   (docs/development/faults.md ND-1). `PeriodicTasks` reports pauses through `recordPause`.
 * - The session of the broker in this process never expires once it has started.
 * - A broker is stalled on metadata if it sends heartbeats but, for a whole session timeout, applies none of the metadata that it
 *   lacks, for example because its disk is full (ST-8). It then misses leader changes, including its own. A slow
 *   broker is not stalled.
 */
import type { Clock } from '../env/index.ts'
import type { DiskCondition } from './disk-conditions.ts'
import { NOT_PROBED, type Reach } from './unreachable-leaders.ts'

interface Session {
  lastContactMs: number
  /** When the broker registered. Absent if it registered with an earlier controller. */
  registeredMs?: number
  /** The offset after the last metadata record that the broker has applied. */
  appliedEndOffset: number
  /** The offset below which the broker has also created and removed the logs that the metadata requires. */
  openedEndOffset: number
  /** The last heartbeat that this controller received itself. */
  heartbeat: { readonly atMs: number; readonly disk: DiskCondition; readonly reach: Reach } | null
  /** The committed metadata end offset at the time of the broker's last heartbeat. */
  committedEndOffset: number
  /** The time at which the broker counts as stalled unless it applies more metadata. Null while it makes progress or is caught up. */
  stallsAtMs: number | null
  /** During controlled shutdown, the offset after the records that moved its leaderships; otherwise null. */
  shutdownEndOffset: number | null
}

export class BrokerSessions {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #nodeId: number
  readonly #sessionMs: number
  readonly #sessions = new Map<number, Session>()
  readonly #startedMs: number
  #newSinceMs: number
  #pausedMs = 0

  constructor(clock: Pick<Clock, 'monotonicMs'>, nodeId: number, sessionMs: number) {
    this.#clock = clock
    this.#nodeId = nodeId
    this.#sessionMs = sessionMs
    this.#startedMs = this.#nowMs
    this.#newSinceMs = this.#startedMs
  }

  /**
   * Whether the controller is in its grace period, in which brokers may still be starting. The period lasts one session timeout
   * from the controller's activation, or from the registration of the first broker while no other was running.
   */
  get isNew(): boolean {
    return this.#nowMs - this.#newSinceMs < this.#sessionMs
  }

  /** Records that a broker has registered while no other was running, which restarts the period of `isNew`. */
  recordFirstBroker(): void {
    this.#newSinceMs = this.#nowMs
  }

  /** Renews the session. */
  touch(brokerId: number): void {
    this.#get(brokerId).lastContactMs = this.#nowMs
  }

  /** Records the parts of a heartbeat other than the applied metadata offset. */
  recordHeartbeat(brokerId: number, openedEndOffset: number, disk: DiskCondition, reach = NOT_PROBED): void {
    const session = this.#get(brokerId)
    session.heartbeat = { atMs: this.#nowMs, disk, reach }
    session.openedEndOffset = Math.max(session.openedEndOffset, openedEndOffset)
  }

  /** Whether the broker has sent this controller a heartbeat within half a session timeout. */
  isResponsive(brokerId: number): boolean {
    const atMs = this.#sessions.get(brokerId)?.heartbeat?.atMs ?? -Infinity
    return this.#nowMs - atMs < this.#sessionMs / 2
  }

  /** The reachability probe results in the broker's last heartbeat, if that heartbeat is recent. */
  reachOf(brokerId: number): Reach {
    return this.isResponsive(brokerId) ? this.#sessions.get(brokerId)!.heartbeat!.reach : NOT_PROBED
  }

  diskConditions(): Map<number, DiskCondition> {
    const conditions = new Map<number, DiskCondition>()
    for (const [id, { heartbeat }] of this.#sessions)
      if (heartbeat !== null && !this.isExpired(id)) conditions.set(id, heartbeat.disk)
    return conditions
  }

  openedEndOffset(brokerId: number): number {
    return this.#sessions.get(brokerId)?.openedEndOffset ?? 0
  }

  /**
   * Records a contact from before this controller became active. The broker keeps at least half a session timeout,
   * because it must find the new controller first.
   */
  recordEarlierContact(brokerId: number, atMs: number): void {
    this.#get(brokerId).lastContactMs = Math.max(atMs, this.#nowMs - this.#sessionMs / 2)
  }

  /** Starts the session of a new incarnation. */
  begin(brokerId: number): void {
    this.#sessions.delete(brokerId)
    this.touch(brokerId)
    this.#get(brokerId).registeredMs = this.#nowMs
  }

  /** The time since the broker registered with this controller. Infinity if it registered with an earlier controller. */
  registeredForMs(brokerId: number): number {
    return this.#nowMs - (this.#sessions.get(brokerId)?.registeredMs ?? -Infinity)
  }

  end(brokerId: number): void {
    this.#sessions.delete(brokerId)
  }

  /** Records that the broker has applied the metadata below `endOffset`, while `committedEndOffset` is committed. */
  recordProgress(brokerId: number, endOffset: number, committedEndOffset: number): void {
    const session = this.#get(brokerId)
    const isStuck = endOffset <= session.appliedEndOffset && endOffset < session.committedEndOffset
    session.stallsAtMs = isStuck ? (session.stallsAtMs ?? this.#nowMs + this.#sessionMs) : null
    session.committedEndOffset = committedEndOffset
    session.appliedEndOffset = Math.max(session.appliedEndOffset, endOffset)
  }

  /** Whether the broker has been behind on metadata, without any progress, for a whole session timeout. */
  isMetadataStalled(brokerId: number): boolean {
    return this.#nowMs >= (this.#sessions.get(brokerId)?.stallsAtMs ?? Infinity)
  }

  /** The metadata end offset that the broker has reported as applied; 0 before its first report. */
  appliedEndOffset(brokerId: number): number {
    return this.#sessions.get(brokerId)?.appliedEndOffset ?? 0
  }

  /** Records that the broker's leaderships were moved by records below `endOffset`. */
  recordShutdown(brokerId: number, endOffset: number): void {
    this.#get(brokerId).shutdownEndOffset = endOffset
  }

  shutdownEndOffset(brokerId: number): number | null {
    return this.#sessions.get(brokerId)?.shutdownEndOffset ?? null
  }

  /** Whether a full session timeout has passed without a heartbeat. */
  isExpired(brokerId: number): boolean {
    const lastContactMs = this.#sessions.get(brokerId)?.lastContactMs
    if (lastContactMs !== undefined && brokerId === this.#nodeId) return false
    return this.#nowMs - (lastContactMs ?? this.#startedMs) >= this.#sessionMs
  }

  recordPause(ms: number): void {
    this.#pausedMs += ms
  }

  /** Monotonic time, excluding pauses of this process. */
  get #nowMs(): number {
    return this.#clock.monotonicMs() - this.#pausedMs
  }

  #get(brokerId: number): Session {
    let session = this.#sessions.get(brokerId)
    if (session === undefined) {
      session = {
        lastContactMs: this.#nowMs,
        appliedEndOffset: 0,
        openedEndOffset: 0,
        heartbeat: null,
        committedEndOffset: 0,
        stallsAtMs: null,
        shutdownEndOffset: null,
      }
      this.#sessions.set(brokerId, session)
    }
    return session
  }
}
