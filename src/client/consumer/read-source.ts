/**
 * Chooses the broker from which a consumer with a rack ID reads a partition (KIP-392): the preferred read replica, the
 * leader with the rack ID in the request, or the leader without it.
 *
 * A partition's first fetch goes to the leader, with the rack ID, and the leader may redirect the consumer to a
 * replica. The consumer stops reading from that replica in one of two ways:
 * - The next fetch goes to the leader with the rack ID, so the leader chooses a replica again. This happens after
 *   `metadataMaxAgeMs`, after 10 s without records, or after one error from the replica.
 * - For 30 s, fetches go to the leader without the rack ID, so the leader serves them itself. This happens after a
 *   second error in a row, or if the replica is unreachable.
 *
 * A fetch with a rack ID may be served by a lagging replica, which can wrongly report an out-of-range offset or a
 * truncated log. After either report, fetches therefore also omit the rack ID for 30 s, so that the leader confirms or
 * refutes the report.
 *
 * Invariants:
 * - A partition never alternates between the leader and a failing replica without a pause: the second error in a row
 *   keeps it at the leader for 30 s.
 * - When its replica fails, a partition returns to the leader at once. It stays there for longer than the cluster needs
 *   to detect the failure.
 */

/**
 * How long a partition is read from its leader after its read replica has failed, in ms. It exceeds a broker's session
 * timeout, so the cluster has fenced a dead replica before the leader chooses a replica again.
 */
export const LEADER_STAY_MS = 30_000

/**
 * After this many ms without records from a read replica, the leader chooses the replica again. The replica may be cut
 * off from the cluster without knowing it. For an idle partition, the check costs one round trip.
 */
export const REPLICA_IDLE_MS = 10_000

/**
 * After this many consecutive errors from read replicas, the partition is fetched from the leader without a rack ID.
 * Otherwise the leader could keep redirecting the consumer to a replica that cannot serve the partition.
 */
const REJECTIONS_MAX = 2

export class ReadSource {
  #replicaId: number | null = null
  /** When the choice of the read replica expires, on the monotonic clock. The leader then chooses again. */
  #leaseEndMs = 0
  /** When the read replica was chosen or last returned records, on the monotonic clock. */
  #lastRecordsAtMs = 0
  /** Until this time, fetches omit the rack ID and so are served by the leader. On the monotonic clock. */
  #leaderOnlyUntilMs = 0
  /** The number of errors from read replicas since the last successful fetch. */
  #rejectionCount = 0

  /**
   * The broker ID of the preferred read replica, or null to read from the leader.
   *
   * @param nowMs - On the monotonic clock, like all times in this class.
   */
  replicaId(nowMs: number): number | null {
    const isOver = nowMs >= this.#leaseEndMs || nowMs - this.#lastRecordsAtMs >= REPLICA_IDLE_MS
    if (this.#replicaId !== null && isOver) this.#replicaId = null
    return this.#replicaId
  }

  /** Whether a fetch may include the rack ID, which allows the leader to redirect it to a closer replica. */
  maySendRack(nowMs: number): boolean {
    return nowMs >= this.#leaderOnlyUntilMs
  }

  /**
   * Records the preferred read replica that the leader has chosen.
   *
   * @param leaseMs - How long the choice is valid.
   */
  setPreferredReplica(replicaId: number, nowMs: number, leaseMs: number): void {
    this.#replicaId = replicaId
    this.#leaseEndMs = nowMs + leaseMs
    this.#lastRecordsAtMs = nowMs
  }

  /**
   * Records a successful fetch.
   *
   * @param bytes - The size of the returned records.
   */
  fetchSucceeded(bytes: number, nowMs: number): void {
    this.#rejectionCount = 0
    if (bytes > 0) this.#lastRecordsAtMs = nowMs
  }

  /**
   * Records an error from the read replica, for example because it no longer has the partition or is in another leader
   * epoch. The next fetch goes to the leader.
   */
  fetchRejected(nowMs: number): void {
    this.#replicaId = null
    if (++this.#rejectionCount >= REJECTIONS_MAX) this.stayWithLeader(nowMs)
  }

  /**
   * Reads only from the leader for `LEADER_STAY_MS`. It is called when the replica is unreachable, or when its response
   * needs the leader's confirmation.
   */
  stayWithLeader(nowMs: number): void {
    this.#replicaId = null
    this.#rejectionCount = 0
    this.#leaderOnlyUntilMs = nowMs + LEADER_STAY_MS
  }

  /** Forgets the preferred read replica, when the metadata no longer has that broker or the partition. */
  forget(): void {
    this.#replicaId = null
  }
}
