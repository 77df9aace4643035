/**
 * The leader's state for one partition in a follower's fetch session: the follower's position, what was sent to it, and
 * whether there is more to send.
 *
 * Invariants:
 * - The entry watches its partition only while the follower's position is accepted. After an error it sends nothing
 *   until the follower reports another position.
 * - `nextOffset` decreases only when the follower resets the partition.
 */
import type { BufferLease } from '../base/buffer-pool.ts'
import type { LogSlice } from '../log/log-slice.ts'
import type { RequestOf, ResponseInputOf } from '../protocol/apis.ts'
import { errorCode, type ErrorName } from '../protocol/errors.ts'
import type { FetchVerdict, ReplicaIdentity } from './leader-state.ts'
import type { Partition } from './partition.ts'
import { followerErrorOf, type ReplicaWatcher } from './partition-events.ts'

type PartitionRequest = RequestOf<'Fetch'>['topics'][number]['partitions'][number]
export type PartitionResponse = ResponseInputOf<'Fetch'>['responses'][number]['partitions'][number]

const NONE = -1
const NO_EPOCH_END = { epoch: NONE, endOffset: NONE }
const NO_LEADER = { leaderId: NONE, leaderEpoch: NONE }
const NO_SNAPSHOT = { endOffset: NONE, epoch: NONE }
const NO_RECORDS: readonly Uint8Array[] = []

/** The session that owns an entry. */
export interface ReplicaEntryHost {
  readonly from: ReplicaIdentity
  /**
   * Queues a partition that has something to send to the follower. `isUrgent` means that it has records or an error, not only new
   * offsets.
   */
  enqueue(entry: ReplicaEntry, isUrgent: boolean): void
  /**
   * Asks the follower to confirm, with a new fetch request, that this broker still leads the entry's partition. `check` is the
   * sequence number of that leadership check (`leadership-check.ts`).
   */
  probe(entry: ReplicaEntry, check: number): void
  cancelProbe(entry: ReplicaEntry): void
}

export class ReplicaEntry implements ReplicaWatcher {
  readonly topicId: string
  readonly index: number
  readonly #session: ReplicaEntryHost
  partition: Partition | null = null
  /** The leader epoch and the partition's size limit in the follower's last fetch request. A `bytesMax` of 0 requests no records. */
  leaderEpoch = NONE
  bytesMax = 0
  /** The offset of the next read. The follower has, or was sent, all records below it. */
  nextOffset = 0
  isQueued = false
  /** Whether the partition was removed from the fetch session. It may still be in the session's send queue. */
  isRemoved = false
  /** Whether the entry has records, a new log start offset or an error to send, and not just a high watermark. */
  isUrgent = false
  verdict: FetchVerdict | null = null
  error: ErrorName | null = null
  /** The partition that rejected the fetch. Its offsets show an out-of-range follower where to continue. */
  #rejectedBy: Partition | null = null
  #fetchOffset = Infinity
  /** Whether records are held back by the leader throttle. The high watermark and errors are still sent. */
  #isThrottled = false
  #sentHighWatermark = NONE
  #sentLogStartOffset = NONE

  constructor(session: ReplicaEntryHost, topicId: string, index: number) {
    this.#session = session
    this.topicId = topicId
    this.index = index
  }

  /** Applies one partition of a fetch request. */
  applyRequest(request: PartitionRequest, found: Partition | ErrorName, from: ReplicaIdentity): void {
    this.verdict = null
    this.error = null
    this.#rejectedBy = null
    this.#isThrottled = false // This fetch may add the follower to the ISR, which exempts it from the throttle.
    this.bytesMax = Math.max(0, request.partitionMaxBytes)
    if (typeof found === 'string') {
      this.release()
      this.#reject(found)
      return
    }
    const verdict = found.onReplicaFetch(from, {
      leaderEpoch: request.currentLeaderEpoch,
      fetchOffset: request.fetchOffset,
      durableOffset: request.durableOffset,
      isFull: request.isFull,
      lastFetchedEpoch: request.lastFetchedEpoch,
      logStartOffset: request.logStartOffset,
    })
    if (verdict.kind !== 'accepted') {
      this.release()
      this.#rejectedBy = found
      this.verdict = verdict
      if (verdict.kind === 'refused') this.#reject(verdict.error)
      else this.#session.enqueue(this, true)
      return
    }
    const isReset =
      this.partition !== found ||
      request.currentLeaderEpoch !== this.leaderEpoch ||
      request.fetchOffset < this.#fetchOffset
    this.leaderEpoch = request.currentLeaderEpoch
    this.#fetchOffset = request.fetchOffset
    this.nextOffset = isReset ? request.fetchOffset : Math.max(this.nextOffset, request.fetchOffset)
    if (isReset) {
      this.release()
      this.partition = found
      found.watchAsReplica(this)
      this.#sentHighWatermark = NONE
      this.checkStarted()
    }
    if (this.hasRecords) this.#session.enqueue(this, true)
    else if (this.#hasNewOffsets()) this.#session.enqueue(this, false)
  }

  get hasRecords(): boolean {
    if (this.#isThrottled) return false
    return this.bytesMax > 0 && this.partition !== null && this.nextOffset < this.partition.log.logEndOffset
  }

  #hasNewOffsets(): boolean {
    return (
      this.partition !== null &&
      (this.partition.highWatermark !== this.#sentHighWatermark ||
        this.partition.log.logStartOffset !== this.#sentLogStartOffset)
    )
  }

  appended(): void {
    if (this.bytesMax > 0 && !this.#isThrottled) this.#session.enqueue(this, true)
  }

  moved(): void {
    this.#session.enqueue(this, false)
    // Send a new log start offset at once, because DeleteRecords waits until the follower has it.
    if (this.partition?.log.logStartOffset !== this.#sentLogStartOffset) this.#session.enqueue(this, true)
  }

  ended(): void {
    const { partition } = this
    this.partition = null
    this.#session.cancelProbe(this)
    // The follower backs off and retries when its metadata names the leader.
    this.#reject(followerErrorOf(partition?.stopped ?? 'NOT_LEADER_OR_FOLLOWER'))
  }

  checkStarted(): void {
    const check = this.partition?.leaderState?.check
    if (check?.isAwaiting(this.#session.from.nodeId) === true) this.#session.probe(this, check.started)
  }

  /**
   * Records that this follower has confirmed the broker's leadership: it still fetched the partition after leadership check
   * number `check` started.
   */
  checkConfirmed(check: number): void {
    this.partition?.confirmLeadership(this.#session.from.nodeId, check)
    this.checkStarted()
  }

  release(): void {
    this.#session.cancelProbe(this)
    this.partition?.unwatchAsReplica(this)
    this.partition = null
  }

  /** Reads the records that the follower lacks; null if there are none or it accepts none now. */
  read(bytesMax: number, atLeastOneBatch: boolean, lease?: BufferLease): LogSlice | Promise<LogSlice> | null {
    if (this.error !== null || this.verdict !== null || !this.hasRecords) return null
    if (this.partition!.isOversizedAt(this.nextOffset)) {
      this.error = 'MESSAGE_TOO_LARGE'
      return null
    }
    let readBytesMax = Math.min(this.bytesMax, bytesMax)
    const throttle = this.partition!.leaderThrottle
    if (throttle !== null && !this.#isInSync()) {
      if (throttle.isExhausted) {
        this.#isThrottled = true
        throttle.whenAvailable(this.#unthrottle)
        return null
      }
      readBytesMax = Math.min(readBytesMax, throttle.burstBytes)
    }
    return this.partition!.readForReplica(this.nextOffset, readBytesMax, atLeastOneBatch, lease)
  }

  buildResponse(slice: LogSlice | null): PartitionResponse {
    const { partition, verdict, error } = this
    const source = error === null || error === 'OFFSET_OUT_OF_RANGE' ? (partition ?? this.#rejectedBy) : null
    if (error === null && verdict === null && partition !== null) {
      this.#sentHighWatermark = partition.highWatermark
      this.#sentLogStartOffset = partition.log.logStartOffset
      if (slice !== null && slice.bytes > 0) this.nextOffset = slice.endOffset
      partition.leaderThrottle?.take(slice?.bytes ?? 0, this.#isInSync())
    }
    return {
      partitionIndex: this.index,
      errorCode: errorCode(error ?? 'NONE'),
      highWatermark: source?.highWatermark ?? NONE,
      lastStableOffset: source?.lastStableOffset ?? NONE,
      logStartOffset: source?.log.logStartOffset ?? NONE,
      divergingEpoch:
        verdict?.kind === 'diverging' ? { epoch: verdict.epoch, endOffset: verdict.endOffset } : NO_EPOCH_END,
      currentLeader: NO_LEADER,
      snapshotId: NO_SNAPSHOT,
      abortedTransactions: [],
      preferredReadReplica: NONE,
      records: slice?.chunks ?? NO_RECORDS,
    }
  }

  /** Whether the high watermark waits for this follower. */
  #isInSync(): boolean {
    return this.partition?.leaderState?.maximalIsr.includes(this.#session.from.nodeId) === true
  }

  readonly #unthrottle = (): void => {
    this.#isThrottled = false
    if (this.hasRecords) this.#session.enqueue(this, true)
  }

  #reject(error: ErrorName): void {
    this.error = error
    this.#session.enqueue(this, true)
  }
}
