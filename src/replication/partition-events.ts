/** The errors and change notifications that a partition gives to the code that serves it. */

/** Why this broker does not serve a partition, as a protocol error name. */
export type StopReason = 'UNKNOWN_TOPIC_OR_PARTITION' | 'NOT_LEADER_OR_FOLLOWER' | 'KAFKA_STORAGE_ERROR'

/** The error that a stopped partition returns to a follower, which retries when its metadata names the leader. */
export function followerErrorOf(reason: StopReason): 'KAFKA_STORAGE_ERROR' | 'NOT_LEADER_OR_FOLLOWER' {
  return reason === 'KAFKA_STORAGE_ERROR' ? reason : 'NOT_LEADER_OR_FOLLOWER'
}

/** Why a request's leader epoch is rejected, as a protocol error name. */
export type EpochError = 'FENCED_LEADER_EPOCH' | 'UNKNOWN_LEADER_EPOCH'

/**
 * The listener through which a leader serves one follower. It is called synchronously on each change, before
 * consumers are notified.
 */
export interface ReplicaWatcher {
  /** The log end offset has advanced. */
  appended(): void
  /** The high watermark or the log start offset has advanced. */
  moved(): void
  /** The leader epoch has ended or the partition has stopped; the follower's position is discarded. */
  ended(): void
  /**
   * Called when the leader has started to verify that it still leads (`leadership-check.ts`). The follower must confirm that with
   * a new fetch request.
   */
  checkStarted?(): void
}

/** The listener through which a follower replica notifies its fetcher. */
export interface FollowerWatcher {
  /** The durable end offset or the log start offset has advanced. */
  moved(): void
  /** The log end offset has decreased: a write was rolled back because the disk is full. */
  rolledBack(): void
}
