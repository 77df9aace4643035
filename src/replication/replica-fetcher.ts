/**
 * Fetches partitions that this broker follows on one leader, in one fetch session over one channel.
 * fetch-lanes.ts assigns the partitions.
 *
 * A fetch request reports each log's end offset and durable end offset, so it is also the acknowledgement. It is sent
 * at the end of the event loop turn, so one request covers all changes from a response or a sync. See
 * replica-session.ts for how requests are pipelined.
 *
 * Invariants:
 * - While a request is in flight, another is sent only to report what the leader cannot infer. The leader knows what it
 *   has sent, but not what is durable.
 * - A session's requests carry consecutive epochs in send order. After any failure, a new session starts once all
 *   requests of the old one have completed.
 * - A response changes a partition only if the partition was not reset after the request was sent
 *   (`FetchedPartition.firstValidRequest`).
 * - A partition moves to another fetcher only after the leader has handled every request that reported its position. An older
 *   position can thus never overwrite a newer one.
 * - While more than `PENDING_BYTES_MAX` await the disk, requests ask for no records. This bounds memory.
 *
 * Data plane: the cost grows with the partitions that changed, not with those that are followed.
 */
import { minOf } from '../base/arrays.ts'
import { backoffMs } from '../base/backoff.ts'
import { BufferLease, BufferPool } from '../base/buffer-pool.ts'
import { SmallSet } from '../base/small-set.ts'
import type { Cancel, Clock, Logger, Random } from '../env/index.ts'
import type { RequestInputOf, ResponseOf } from '../protocol/apis.ts'
import { errorByCode } from '../protocol/errors.ts'
import type { RateLimiter } from './rate-limiter.ts'
import { FetchedPartition, type FetchedPartitionHost } from './fetched-partition.ts'
import { INITIAL_EPOCH, NO_SESSION } from './fetch-sessions.ts'
import type { FetchPosition } from './leader-state.ts'
import type { Partition } from './partition.ts'

/** Sends fetch requests to one leader, over the `replica` channel of `Peers`. */
export interface FetchLink {
  /**
   * Rejects if there is no response. Responses arrive in request order.
   * @param lease - Holds the buffer of the response.
   */
  call(request: RequestInputOf<'Fetch'>, timeoutMs: number, lease?: BufferLease): Promise<ResponseOf<'Fetch'>>
}

export interface ReplicaFetcherOptions {
  readonly nodeId: number
  /** The epoch of this broker's registration. */
  readonly brokerEpoch: () => number
  readonly link: FetchLink
  readonly throttle: RateLimiter
  readonly lane?: FetchLane
}

/** The hooks that coordinate a fetcher with the other fetcher for the same leader (fetch-lanes.ts). */
export interface FetchLane {
  /** The session ID for a request that starts a session. */
  readonly initialSessionId: () => number
  /** The size limit of the next response, if it is to be lower than usual. */
  readonly responseBytesMax: () => number
  /** Called after a response has been applied. */
  readonly onResponse: (response: ResponseOf<'Fetch'>, bytes: number) => void
  readonly onFailed: (reason: string) => void
}

export interface ReplicaFetcherPorts {
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
}

type TopicRequest = RequestInputOf<'Fetch'>['topics'][number]
type PartitionRequest = TopicRequest['partitions'][number]
type Forgotten = { readonly topicId: string; readonly partitions: number[] }

/** The request's `maxWaitMs`. An idle pair of brokers exchanges one request and one response in this time. */
const WAIT_MS = 500
/**
 * The fetch timeout, like Kafka's `replica.socket.timeout.ms`. It must cover three full responses on a slow link. Pings detect a
 * dead link much sooner.
 */
const TIMEOUT_MS = 30_000
/** The most fetch requests in flight. The leader delays up to two, and a third makes it respond to the oldest. */
const IN_FLIGHT_MAX = 3
/** Size limits of one response, and of one partition in it. */
const RESPONSE_BYTES_MAX = 4 * 2 ** 20
const PARTITION_BYTES_MAX = 2 ** 20
/** Limits the bytes appended but not yet durable, over all partitions of a leader, in case the disk stalls. */
const PENDING_BYTES_MAX = 32 * 2 ** 20
/** Backoff after a link or session failure. The link has its own reconnect backoff. */
const BACKOFF = { initialMs: 20, maxMs: 1000 }

export class ReplicaFetcher {
  readonly #clock: Clock
  readonly #random: Random
  readonly #logger: Logger
  readonly #options: ReplicaFetcherOptions
  readonly #entries = new Map<string, Map<number, FetchedPartition>>()
  #size = 0
  /** Partitions that may have something to report. */
  readonly #changed = new SmallSet<FetchedPartition>()
  /** Partitions that may have batches that are not durable yet. */
  readonly #unsynced = new Set<FetchedPartition>()
  /**
   * An upper bound on the bytes that are not durable yet: the last exact count, plus the bytes of later
   * appends and added partitions.
   */
  #pendingBytesBound = 0
  /** Partitions that wait for a throttle. */
  readonly #throttled = new Set<FetchedPartition>()
  #forgotten: Forgotten[] = []
  /** Partitions that will move to another fetcher once request number `lastRequest` has its response. */
  #leaving: { entries: Set<FetchedPartition>; to: ReplicaFetcher; lastRequest: number } | null = null
  readonly #host: FetchedPartitionHost
  #sessionId = NO_SESSION
  #sessionEpoch = INITIAL_EPOCH
  /** A counter that is incremented when a session fails. A response is ignored if the counter has changed since its request was sent. */
  #generation = 0
  #requestNumber = 0
  #inFlight = 0
  #reportedBytesMax = 0
  /** Whether a consumer has read any partition of this fetch session from this follower broker. */
  #isRead = false
  #failureCount = 0
  #failure: string | null = 'the leader has not responded yet'
  #hasResponded = true
  #isBackingOff = false
  #isScheduled = false
  #isClosed = false
  #cancelBackoff: Cancel = () => undefined

  constructor(ports: ReplicaFetcherPorts, options: ReplicaFetcherOptions) {
    this.#clock = ports.clock
    this.#random = ports.random
    this.#logger = ports.logger
    this.#options = options
    const { clock, random, logger } = ports
    this.#host = { clock, random, logger, changed: (entry) => this.#markChanged(entry) }
  }

  /** `NO_SESSION` until the leader has responded, and after a failure. */
  get sessionId(): number {
    return this.#sessionId
  }

  get topicIds(): Iterable<string> {
    return this.#entries.keys()
  }

  has({ topicId, index }: Partition): boolean {
    return this.#find(topicId, index) !== undefined
  }

  /** The number of partitions. */
  get size(): number {
    return this.#size
  }

  /** Starts fetching a partition, or updates its leader epoch. */
  add(partition: Partition): void {
    const { topicId, index } = partition
    const known = this.#find(topicId, index)
    if (known?.partition === partition) {
      known.setLeaderEpoch(partition.leaderEpoch)
      if (this.#throttled.has(known)) this.#markChanged(known) // The replica may have joined the ISR, which ends its throttling.
      return
    }
    if (known !== undefined) this.remove(known.partition)
    this.#insert(new FetchedPartition(this.#host, partition))
  }

  remove(partition: Partition): void {
    const entry = this.#find(partition.topicId, partition.index)
    if (entry?.partition !== partition) return
    this.#delete(entry)
    partition.followerWatcher = null
    entry.remove()
    this.#forget(entry)
  }

  /** Moves topics to another fetcher, after the responses in flight. No effect while an earlier move is pending. */
  handOver(topicIds: readonly string[], to: ReplicaFetcher): void {
    if (this.#leaving !== null) return
    const entries = new Set(topicIds.flatMap((id) => [...(this.#entries.get(id)?.values() ?? [])]))
    // Remove the partitions from the session, which makes the leader respond to its delayed requests.
    for (const entry of entries) this.#forget(entry)
    this.#leaving = { entries, to, lastRequest: this.#requestNumber }
    if (this.#inFlight === 0) this.#completeHandOver()
  }

  /**
   * Discards the session, and moves every partition to the fetcher `to` at once. That fetcher must start a new session, which
   * ends this session on the leader.
   */
  abandon(to: ReplicaFetcher): void {
    this.#discardSession()
    this.#forgotten = []
    for (const entries of [...this.#entries.values()])
      for (const entry of [...entries.values()]) this.#move(entry, to)
  }

  /** Discards the session and starts a new one after a backoff. */
  restart(reason: string): void {
    this.#discardSession()
    this.#failureCount++
    this.#failure = reason
    const pauseMs = backoffMs(BACKOFF, this.#failureCount, this.#random)
    this.#logger.debug('Cannot fetch from a leader; backing off', {
      event: 'replication.fetcher_backoff',
      reason,
      againInMs: pauseMs,
    })
    this.#isBackingOff = true
    this.#cancelBackoff()
    this.#cancelBackoff = this.#clock.after(pauseMs, () => {
      this.#isBackingOff = false
      this.#schedule()
    })
  }

  /** Why the last request failed, or null. */
  get failure(): string | null {
    return this.#failure
  }

  /** Why the leader's last response did not replicate the partition, or null. */
  failureOf({ topicId, index }: Partition): string | null {
    return this.#find(topicId, index)?.failure ?? null
  }

  /** Whether the leader has sent no response since the last call, although there are partitions to fetch. */
  takeUnresponsive(): boolean {
    const isUnresponsive = !this.#hasResponded && this.#size > 0
    this.#hasResponded = false
    return isUnresponsive
  }

  close(): void {
    this.#isClosed = true
    this.#cancelBackoff()
    for (const entries of this.#entries.values()) {
      for (const entry of entries.values()) {
        entry.partition.followerWatcher = null
        entry.remove()
      }
    }
    this.#entries.clear()
  }

  #find(topicId: string, index: number): FetchedPartition | undefined {
    return this.#entries.get(topicId)?.get(index)
  }

  #insert(entry: FetchedPartition): void {
    const { partition } = entry
    const entries = this.#entries.get(partition.topicId) ?? new Map<number, FetchedPartition>()
    this.#entries.set(partition.topicId, entries.set(partition.index, entry))
    this.#size++
    if (partition.log.pendingBytes > 0) this.#unsynced.add(entry)
    this.#pendingBytesBound += partition.log.pendingBytes
    partition.followerWatcher = entry
    this.#markChanged(entry)
  }

  #delete(entry: FetchedPartition): void {
    const { topicId, index } = entry.partition
    const entries = this.#entries.get(topicId)!
    entries.delete(index)
    if (entries.size === 0) this.#entries.delete(topicId)
    this.#size--
    for (const set of [this.#changed, this.#unsynced, this.#throttled]) set.delete(entry)
    this.#leaving?.entries.delete(entry)
  }

  /** Removes the partition from the leader's session with the next request. */
  #forget(entry: FetchedPartition): void {
    if (!entry.isInSession) return
    entry.isInSession = false
    this.#forgotten.push({ topicId: entry.partition.topicId, partitions: [entry.partition.index] })
    this.#schedule()
  }

  #completeHandOver(): void {
    const { entries, to } = this.#leaving!
    this.#leaving = null
    for (const entry of entries) this.#move(entry, to)
  }

  #move(entry: FetchedPartition, to: ReplicaFetcher): void {
    this.#delete(entry)
    entry.moveTo(to.#host)
    to.#insert(entry)
  }

  #markChanged(entry: FetchedPartition): void {
    this.#changed.add(entry)
    this.#schedule()
  }

  /** Sends at the end of the turn, so that one request covers all changes from a response or a sync. */
  #schedule(): void {
    if (this.#isScheduled || this.#isClosed) return
    this.#isScheduled = true
    this.#clock.endOfTurn(() => {
      this.#isScheduled = false
      this.#send()
    })
  }

  #send(): void {
    if (this.#isClosed || this.#isBackingOff || this.#inFlight >= IN_FLIGHT_MAX) return
    if (this.#size === 0 && this.#forgotten.length === 0) return
    const beginsSession = this.#sessionId === NO_SESSION
    if (beginsSession && this.#inFlight > 0) return
    if (beginsSession) this.#markAllChanged()
    const { nodeId, brokerEpoch, link, lane } = this.#options
    const bytesMax = this.#awaitsDisk()
      ? 0
      : Math.min(RESPONSE_BYTES_MAX, lane?.responseBytesMax() ?? Infinity)
    const requestNumber = this.#requestNumber + 1
    const { topics, forgotten } = this.#collectChanges(requestNumber)
    const hasChanges = topics.length > 0 || forgotten.length > 0 || bytesMax !== this.#reportedBytesMax
    if (!hasChanges && (this.#inFlight > 0 || beginsSession)) return
    this.#requestNumber = requestNumber
    this.#reportedBytesMax = bytesMax
    const request: RequestInputOf<'Fetch'> = {
      replicaState: { replicaId: nodeId, replicaEpoch: brokerEpoch() },
      maxWaitMs: WAIT_MS,
      minBytes: 1,
      maxBytes: bytesMax,
      sessionId: beginsSession ? (lane?.initialSessionId() ?? NO_SESSION) : this.#sessionId,
      sessionEpoch: this.#sessionEpoch,
      topics,
      forgottenTopicsData: forgotten,
      inFlightCount: this.#inFlight,
      isUnread: !this.#isRead,
    }
    if (!beginsSession) this.#sessionEpoch = nextEpoch(this.#sessionEpoch)
    this.#inFlight++
    const generation = this.#generation
    const lease = new BufferLease(BufferPool.of(this.#clock))
    link.call(request, TIMEOUT_MS, lease).then(
      (response) => {
        this.#onResponse(generation, requestNumber, response)
        lease.release()
      },
      (error: unknown) => this.#onFailure(generation, error),
    )
  }

  /** Collects the changes since the last request, by topic. */
  #collectChanges(requestNumber: number): { topics: TopicRequest[]; forgotten: readonly Forgotten[] } {
    const topics: { topicId: string; partitions: PartitionRequest[] }[] = []
    const forgotten = this.#forgotten
    this.#forgotten = []
    for (const entry of this.#changed.toArray()) {
      if (this.#leaving?.entries.has(entry) === true) continue
      const { topicId, index } = entry.partition
      const position = entry.position()
      if (entry.isInSession && (position === null || entry.needsReset)) {
        forgotten.push({ topicId, partitions: [index] })
        entry.isInSession = false
      }
      if (position === null) continue
      this.#isRead ||= entry.partition.log.hasReader
      const bytesMax = this.#bytesMaxOf(entry)
      if (!entry.needsReport(position, bytesMax, this.#inFlight === 0)) continue
      entry.markReported(position, bytesMax, requestNumber)
      const last = topics.at(-1)
      if (last?.topicId === topicId) last.partitions.push(requestOf(index, position, bytesMax))
      else topics.push({ topicId, partitions: [requestOf(index, position, bytesMax)] })
    }
    this.#changed.clear()
    return { topics, forgotten }
  }

  #markAllChanged(): void {
    this.#isRead = false
    this.#forgotten = []
    for (const entries of this.#entries.values()) {
      for (const entry of entries.values()) {
        entry.sessionLost()
        this.#changed.add(entry)
      }
    }
  }

  #bytesMaxOf(entry: FetchedPartition): number {
    const { throttle, nodeId } = this.#options
    const { isr, followerThrottle, moveThrottle } = entry.partition
    if (isr.includes(nodeId)) return PARTITION_BYTES_MAX
    const own = [followerThrottle, moveThrottle?.limiter].flatMap((each) => each ?? [])
    const limiter = own.find(({ isExhausted }) => isExhausted) ?? throttle
    if (!limiter.isExhausted)
      return Math.min(PARTITION_BYTES_MAX, minOf(own.map(({ burstBytes }) => burstBytes)))
    limiter.whenAvailable(this.#unthrottle)
    this.#throttled.add(entry)
    return 0
  }

  readonly #unthrottle = (): void => {
    for (const entry of this.#throttled) this.#changed.add(entry)
    this.#throttled.clear()
    this.#schedule()
  }

  /** Whether more than `PENDING_BYTES_MAX` await the disk. The partitions are visited only if that is possible. */
  #awaitsDisk(): boolean {
    if (this.#pendingBytesBound <= PENDING_BYTES_MAX) return false
    let bytes = 0
    for (const entry of this.#unsynced) {
      const { pendingBytes } = entry.partition.log
      if (pendingBytes === 0) this.#unsynced.delete(entry)
      bytes += pendingBytes
    }
    this.#pendingBytesBound = bytes
    return bytes > PENDING_BYTES_MAX
  }

  #onResponse(generation: number, requestNumber: number, response: ResponseOf<'Fetch'>): void {
    this.#inFlight--
    this.#hasResponded = true
    if (this.#isClosed) return
    if (generation !== this.#generation) {
      this.#schedule()
      return
    }
    if (response.errorCode !== 0) {
      this.#fail(errorByCode(response.errorCode).name)
      return
    }
    this.#failureCount = 0
    this.#failure = null
    if (this.#sessionId === NO_SESSION) {
      this.#sessionId = response.sessionId
      this.#sessionEpoch = 1
    }
    let totalBytes = 0
    for (const topic of response.responses) {
      for (const result of topic.partitions) {
        const entry = this.#find(topic.topicId, result.partitionIndex)
        if (entry === undefined || requestNumber < entry.firstValidRequest) continue
        const { log, moveThrottle } = entry.partition
        const { logEndOffset } = log
        const bytes = entry.applyResponse(result)
        if (bytes === 0) continue
        this.#unsynced.add(entry)
        this.#pendingBytesBound += bytes
        totalBytes += bytes
        const isInSync = entry.partition.isr.includes(this.#options.nodeId)
        if (!isInSync) this.#options.throttle.take(bytes)
        entry.partition.followerThrottle?.take(bytes, isInSync)
        if (!isInSync) moveThrottle?.take(bytes, log.logEndOffset - logEndOffset, result.highWatermark)
      }
    }
    if (this.#leaving !== null && requestNumber >= this.#leaving.lastRequest) this.#completeHandOver()
    this.#options.lane?.onResponse(response, totalBytes)
    this.#schedule()
  }

  #onFailure(generation: number, error: unknown): void {
    this.#inFlight--
    if (this.#isClosed) return
    if (generation === this.#generation) this.#fail(error instanceof Error ? error.message : String(error))
    else this.#schedule()
  }

  #fail(reason: string): void {
    if (this.#options.lane === undefined) this.restart(reason)
    else this.#options.lane.onFailed(reason)
  }

  #discardSession(): void {
    this.#generation++
    this.#sessionId = NO_SESSION
    this.#sessionEpoch = INITIAL_EPOCH
    this.#leaving = null
  }
}

const EPOCH_MAX = 2 ** 31 - 1

function nextEpoch(epoch: number): number {
  return epoch === EPOCH_MAX ? 1 : epoch + 1
}

function requestOf(index: number, position: FetchPosition, bytesMax: number): PartitionRequest {
  return {
    partition: index,
    currentLeaderEpoch: position.leaderEpoch,
    fetchOffset: position.fetchOffset,
    lastFetchedEpoch: position.lastFetchedEpoch,
    logStartOffset: position.logStartOffset,
    partitionMaxBytes: bytesMax,
    durableOffset: position.durableOffset,
    isFull: position.isFull,
  }
}
