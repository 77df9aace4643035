/**
 * A replica fetcher's state for one partition: the position last reported to the leader, and whether fetching is
 * paused.
 *
 *   fetching ── error, invalid batch ───► exponential backoff ─────────────────► fetching
 *      ├─────── logs diverged ──────────► truncate by leader epoch, or refuse ─► fetching
 *      └─────── below the log start ────► restart at the leader's log start ───► fetching
 *
 * Each return to fetching removes the partition from the fetch session and adds it again. Responses to earlier requests
 * are then ignored (docs/development/faults.md RP-19).
 */
import { isBytes } from '../bytes/is-bytes.ts'
import type { Cancel, Clock, Logger, Random } from '../env/index.ts'
import { backoffMs } from '../base/backoff.ts'
import { LogError } from '../log/log-error.ts'
import type { ResponseOf } from '../protocol/apis.ts'
import { errorByCode } from '../protocol/errors.ts'
import type { FetchPosition } from './leader-state.ts'
import type { Partition } from './partition.ts'
import type { FollowerWatcher } from './partition-events.ts'

export type PartitionResponse = ResponseOf<'Fetch'>['responses'][number]['partitions'][number]

/**
 * Backoff after a partition error. It starts short because the usual cause is that the leader's metadata lags briefly.
 */
const BACKOFF = { initialMs: 20, maxMs: 1000 }
/** Backoff while the disk is full. Without it, fetching, writing and rolling back would saturate disk and network. */
const DISK_FULL_BACKOFF_MS = 250

const NONE = -1
const NO_BYTES = new Uint8Array(0)

export interface FetchedPartitionHost {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** Called when the partition's position or session membership may need to be reported to the leader. */
  changed(entry: FetchedPartition): void
}

export class FetchedPartition implements FollowerWatcher {
  readonly partition: Partition
  #host: FetchedPartitionHost
  /** Whether the leader's fetch session contains the partition. */
  isInSession = false
  /** The partition must be removed from the session and added again, which resets the leader's state for it. */
  needsReset = false
  /** Ignore this partition's data in responses to fetch requests numbered below this value: they predate its last reset. */
  firstValidRequest = Infinity
  /** Why the last fetch failed; null after a successful one. */
  failure: string | null = null
  #leaderEpoch: number
  #isPaused = false
  #isRemoved = false
  #failureCount = 0
  #cancelBackoff: Cancel = () => undefined
  /** The position last reported to the leader. */
  #reported: FetchPosition | null = null
  #reportedBytesMax = NONE

  constructor(host: FetchedPartitionHost, partition: Partition) {
    this.#host = host
    this.partition = partition
    this.#leaderEpoch = partition.leaderEpoch
  }

  get leaderEpoch(): number {
    return this.#leaderEpoch
  }

  /** The position to fetch from; null while fetching is paused or stopped. */
  position(): FetchPosition | null {
    if (this.#isRemoved || this.#isPaused || this.partition.stopped !== null) return null
    const position = this.partition.fetchPosition()
    return position?.leaderEpoch === this.#leaderEpoch ? position : null
  }

  /**
   * Whether the next request must include this partition.
   * @param isOnlyRequest - No other request is in flight. Only then is a new fetch offset alone worth reporting, since
   *   the leader can infer it.
   */
  needsReport(position: FetchPosition, bytesMax: number, isOnlyRequest: boolean): boolean {
    const reported = this.#reported
    return (
      !this.isInSession ||
      this.needsReset ||
      reported === null ||
      (isOnlyRequest && reported.fetchOffset !== position.fetchOffset) ||
      reported.durableOffset !== position.durableOffset ||
      reported.logStartOffset !== position.logStartOffset ||
      bytesMax !== this.#reportedBytesMax
    )
  }

  /** Records that request `requestNumber` reports `position`. */
  markReported(position: FetchPosition, bytesMax: number, requestNumber: number): void {
    if (!this.isInSession || this.needsReset) this.firstValidRequest = requestNumber
    this.isInSession = true
    this.needsReset = false
    this.#reported = position
    this.#reportedBytesMax = bytesMax
  }

  /** Resets the session state, so that the next session starts with a full fetch. */
  sessionLost(): void {
    this.isInSession = false
    this.needsReset = false
    this.firstValidRequest = Infinity
  }

  /** Moves the partition to another session with the same leader. A pause or backoff stays in effect. */
  moveTo(host: FetchedPartitionHost): void {
    this.#host = host
    this.sessionLost()
  }

  /** Continues with the same leader in a new leader epoch. */
  setLeaderEpoch(leaderEpoch: number): void {
    if (leaderEpoch === this.#leaderEpoch) return
    this.#leaderEpoch = leaderEpoch
    this.#failureCount = 0
    this.#resume()
  }

  remove(): void {
    this.#isRemoved = true
    this.firstValidRequest = Infinity
    this.#cancelBackoff()
  }

  /** Applies the response to a request numbered `firstValidRequest` or later. @returns The number of bytes appended. */
  applyResponse(response: PartitionResponse): number {
    const position = this.position()
    if (position === null) return 0
    const { name } = errorByCode(response.errorCode)
    if (name === 'OFFSET_OUT_OF_RANGE' && response.logStartOffset > position.fetchOffset) {
      this.#pauseDuring(this.partition.restartAt(response.logStartOffset))
      return 0
    }
    if (name !== 'NONE') {
      this.#backOff(name)
      return 0
    }
    if (response.divergingEpoch.epoch >= 0) {
      if (this.partition.mayTruncate(response.divergingEpoch))
        this.#pauseDuring(this.partition.truncateByEpoch(response.divergingEpoch))
      else this.#backOff('the leader lacks records that this replica knows to be committed')
      return 0
    }
    const batches = isBytes(response.records) ? response.records : NO_BYTES
    try {
      const { highWatermark, logStartOffset } = response
      const operation = this.partition.appendAsFollower(batches, highWatermark, logStartOffset)
      if (operation !== undefined) {
        this.#pauseDuring(operation)
        return 0
      }
    } catch (error) {
      if (!(error instanceof LogError)) throw error
      this.#backOff(error.message)
      return 0
    }
    this.#failureCount = 0
    this.failure = null
    if (batches.length > 0) this.#host.changed(this)
    return batches.length
  }

  moved(): void {
    this.#host.changed(this)
  }

  rolledBack(): void {
    if (this.#isPaused) this.#reset()
    else this.#backOff(this.partition.log.shortage, DISK_FULL_BACKOFF_MS)
  }

  #backOff(reason: string, pauseMs = backoffMs(BACKOFF, ++this.#failureCount, this.#host.random)): void {
    this.failure = reason
    const { topic, index } = this.partition
    const fields = { partition: `${topic}-${index}`, reason, againInMs: pauseMs }
    this.#host.logger.debug('Cannot fetch a partition; backing off', {
      event: 'replication.partition_backoff',
      ...fields,
    })
    this.#isPaused = true
    this.#reset()
    this.#cancelBackoff()
    this.#cancelBackoff = this.#host.clock.after(pauseMs, () => this.#resume())
  }

  #pauseDuring(operation: Promise<void>): void {
    const leaderEpoch = this.#leaderEpoch
    this.#isPaused = true
    this.#reset()
    this.#cancelBackoff()
    void operation.then(() => {
      if (leaderEpoch === this.#leaderEpoch) this.#resume()
    })
  }

  #resume(): void {
    this.#cancelBackoff()
    this.#isPaused = false
    this.#reset()
  }

  #reset(): void {
    this.needsReset = this.isInSession
    this.firstValidRequest = Infinity
    if (!this.#isRemoved) this.#host.changed(this)
  }
}
