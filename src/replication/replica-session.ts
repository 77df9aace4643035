/**
 * The leader's side of one follower's fetch session: its partitions, what was sent for each, and its delayed requests.
 *
 * A request lists only the partitions that changed, and only those cost anything. A partition with something to send
 * queues itself, and a response takes as much from the queue as fits. Two requests may be delayed at once, so each
 * response with records costs one request and no empty response:
 *
 *   follower                     leader
 *   fetch 1 (at 100)  ─────────► delayed: there is nothing at 100
 *                     ◄───────── response 1 with 100 … 109, in the turn of the append
 *   fetch 2           ─────────► delayed; it can carry the next records before 100 … 109 are durable
 *   100 … 109 durable
 *   fetch 3 (durable 110) ─────► advances the high watermark; delayed behind 2
 *                     ◄───────── response 2 with 110 … 119
 *   110 … 119 durable
 *   fetch 4 (durable 120) ─────► advances the high watermark; delayed behind 3
 *
 * A request that adds partitions first completes all older requests, because the follower ignores those partitions in
 * their responses. A request may ask for records that were just sent. They are not resent: responses arrive in order,
 * so the follower has them before the next response. A follower that could not append them removes the partition from
 * the session and adds it again; removals are therefore applied before additions.
 *
 * A new high watermark alone is delayed for up to twice `OFFSETS_LINGER_MS`, so that it can travel with records. It
 * would otherwise cost a second round trip for each record of a quiet topic. While records flow steadily to a follower that
 * no consumer reads, `STEADY_LINGER_MS` applies instead. During the delay, the follower does not serve the newly committed
 * records, and does not protect them against a leader that has lost them (docs/development/faults.md R22).
 *
 * A leadership check (leadership-check.ts) needs a request that was sent after the check started. Arriving later does not
 * prove that: it may have waited in a socket while this process was suspended. So the session completes its delayed
 * requests, and accepts the first request whose `inFlightCount` shows that the follower had received such a response.
 *
 * Invariants:
 * - At most `DELAYED_MAX` requests are delayed, except behind a disk read; one more completes the oldest. Requests
 *   complete in order.
 * - No response is started while another waits for a disk read.
 * - An entry is queued if and only if it has something to send: records, a new high watermark or log start offset, or
 *   an error.
 * - Records are sent only if this broker still leads the partition in the epoch of the follower's request.
 *
 * Data plane: one object per partition of a response, and nothing per batch.
 */
import { Alarm } from '../base/alarm.ts'
import type { BufferLease } from '../base/buffer-pool.ts'
import { Deque } from '../base/deque.ts'
import { FileError, type Clock } from '../env/index.ts'
import { LogError } from '../log/log-error.ts'
import type { LogSlice } from '../log/log-slice.ts'
import type { RequestOf, ResponseInputOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import { REPLICATED_BATCH_BYTES_MAX } from './batch-limit.ts'
import type { ReplicaIdentity } from './leader-state.ts'
import type { Partition } from './partition.ts'
import { ReplicaResponseBuilder } from './replica-response-builder.ts'
import { ReplicaEntry, type ReplicaEntryHost } from './replica-entry.ts'

export type ReplicaFetchRequest = RequestOf<'Fetch'>
export type ReplicaFetchResponse = ResponseInputOf<'Fetch'>

/** The minimum time that a new high watermark is held back, so that it can be sent together with records. */
const OFFSETS_LINGER_MS = 5
/**
 * How long a new high watermark is held back while records flow steadily. It covers the time that a producer needs
 * between an acknowledgement and its next batch.
 */
const STEADY_LINGER_MS = 50
/** Records count as flowing steadily if the last two responses with records were sent within this time. */
const STEADY_MS = 200

/** How long after a fetch request the follower is assumed to still follow this leader. An idle follower fetches twice in this time. */
const RECENT_MS = 1000

/**
 * The most requests that are delayed at once: one for the next records, and one that only reported durable
 * offsets.
 */
const DELAYED_MAX = 2

export interface ReplicaSessionPorts {
  readonly clock: Clock
  /** The local replica, or the protocol error for it. */
  readonly findPartition: (topicId: string, index: number) => Partition | ErrorName
}

/** A request that waits for something to send. */
interface DelayedFetch {
  readonly bytesMax: number
  readonly lease: BufferLease | undefined
  readonly respond: (response: ReplicaFetchResponse) => void
  /** Monotonic time. */
  readonly deadlineMs: number
}

/** Reports when the follower's connection is closing. */
export interface ReplicaConnection {
  readonly isEnding: boolean
  watchEnd(watcher: () => void): void
  unwatchEnd(watcher: () => void): void
}

export class ReplicaSession implements ReplicaEntryHost {
  readonly isPrivileged = true
  readonly from: ReplicaIdentity
  /** Assigned by the session cache. */
  id = 0
  readonly #ports: ReplicaSessionPorts
  readonly #entries = new Map<string, Map<number, ReplicaEntry>>()
  #size = 0
  readonly #queue = new Deque<ReplicaEntry>()
  #urgentCount = 0
  /** The delayed requests, oldest first. */
  readonly #delayed = new Deque<DelayedFetch>()
  /** One timer for all delayed requests, set to the earliest deadline or before it. */
  readonly #alarm: Alarm
  /** The response that waits for a disk read; resolves when it is complete. */
  #reading: Promise<unknown> | null = null
  /** The connection of the last delayed request. */
  #connection: ReplicaConnection | null = null
  #isWakeScheduled = false
  /**
   * The state of a new high watermark that has not been sent yet: 'waiting' to be sent together with records, 'due' to be sent
   * alone, or 'new' if it arrived while the timer of an earlier update was running.
   */
  #offsetUpdate: 'none' | 'new' | 'waiting' | 'due' = 'none'
  #isLingerTimerSet = false
  /** Whether the follower's newest request reported that no consumer reads from it. */
  #isUnread = false
  /** When the last two responses with records were sent. */
  #recordsSentMs = -Infinity
  #earlierRecordsSentMs = -Infinity
  /** How many of the oldest delayed requests must complete even if there is nothing to send. */
  #dueCount = 0
  #isEnded = false
  #servedAtMs = -Infinity
  #requestCount = 0
  /**
   * The pending checks that this broker still leads a partition. Each has the number of the first fetch request that was
   * responded to after the check started.
   */
  readonly #probes = new Map<ReplicaEntry, { check: number; readonly requestNumber: number }>()

  constructor(ports: ReplicaSessionPorts, from: ReplicaIdentity) {
    this.#ports = ports
    this.from = from
    this.#alarm = new Alarm(ports.clock, () => this.#expire())
  }

  get size(): number {
    return this.#size
  }

  /** Whether the partition is in the session and the follower has fetched recently. */
  isFollowing(topicId: string, index: number): boolean {
    const isRecent = this.#ports.clock.monotonicMs() - this.#servedAtMs <= RECENT_MS
    return isRecent && this.#entries.get(topicId)?.has(index) === true
  }

  /** Stops watching all partitions and completes the delayed requests with empty responses. */
  ended(): void {
    if (this.#isEnded) return
    this.#isEnded = true
    for (const entries of this.#entries.values()) for (const entry of entries.values()) entry.release()
    this.#entries.clear()
    this.#alarm.clear()
    this.#watch(null)
    this.#completeAll()
  }

  /**
   * Handles the session's next request. Its positions take effect synchronously, even if the response is delayed.
   * @param lease - Holds the buffers of the response.
   */
  serve(
    request: ReplicaFetchRequest,
    connection: ReplicaConnection,
    lease?: BufferLease,
  ): ReplicaFetchResponse | Promise<ReplicaFetchResponse> {
    this.#servedAtMs = this.#ports.clock.monotonicMs()
    this.#isUnread = request.isUnread
    if (this.#changesPartitions(request)) this.#completeAllNow()
    for (const topic of request.forgottenTopicsData)
      for (const index of topic.partitions) this.#forget(topic.topicId, index)
    for (const topic of request.topics) {
      for (const partition of topic.partitions) {
        const found = this.#ports.findPartition(topic.topicId, partition.partition)
        this.#entryOf(topic.topicId, partition.partition).applyRequest(partition, found, this.from)
      }
    }
    if (this.#probes.size > 0) this.#confirmProbes(this.#requestCount - Math.max(0, request.inFlightCount))
    this.#requestCount++
    return this.#respondOrDelay(request, connection, lease)
  }

  probe(entry: ReplicaEntry, check: number): void {
    const requestNumber = this.#requestCount - this.#delayed.count + 1
    const pending = this.#probes.get(entry)
    if (pending === undefined) this.#probes.set(entry, { check, requestNumber })
    // If a leadership check is already pending for this partition, the new check replaces it only if the same request would
    // confirm both. Otherwise the new check waits for the next round trip, so that a stream of checks cannot delay the first one
    // forever.
    else if (pending.requestNumber === requestNumber) pending.check = check
    this.#wakeAtEndOfTurn()
  }

  cancelProbe(entry: ReplicaEntry): void {
    this.#probes.delete(entry)
  }

  enqueue(entry: ReplicaEntry, isUrgent: boolean): void {
    if (this.#isEnded) return
    if (isUrgent && !entry.isUrgent) {
      entry.isUrgent = true
      this.#urgentCount++
    }
    if (!entry.isQueued) {
      entry.isQueued = true
      this.#queue.push(entry)
    }
    if (isUrgent) this.#wakeAtEndOfTurn()
    else this.#wakeLater()
  }

  /**
   * Confirms the leadership checks whose response the follower has received. @param receivedCount - How many responses it had
   * received when it sent its newest request.
   */
  #confirmProbes(receivedCount: number): void {
    for (const [entry, { check, requestNumber }] of [...this.#probes]) {
      if (requestNumber > receivedCount || !this.#probes.delete(entry)) continue
      entry.checkConfirmed(check)
    }
  }

  #respondOrDelay(
    request: ReplicaFetchRequest,
    connection: ReplicaConnection,
    lease: BufferLease | undefined,
  ): ReplicaFetchResponse | Promise<ReplicaFetchResponse> {
    const bytesMax = Math.max(0, request.maxBytes)
    const isDue = this.#isEnded || connection.isEnding
    // If the size limit differs from that of the delayed requests, complete those first, so that a request with a lower
    // `maxBytes` does not block one with a higher limit.
    if ((this.#delayed.peek()?.bytesMax ?? bytesMax) !== bytesMax) this.#completeAll()
    const isAlone = this.#reading === null && this.#delayed.count === 0
    if (isAlone && (isDue || this.#hasUpdates(bytesMax))) return this.#collect(bytesMax, lease)
    return new Promise((resolve) => {
      const deadlineMs = this.#servedAtMs + Math.max(0, request.maxWaitMs)
      this.#delayed.push({ bytesMax, lease, respond: resolve, deadlineMs })
      if (isDue) this.#completeAll()
      else {
        this.#alarm.set(deadlineMs)
        this.#watch(connection)
        this.#completeDue()
      }
    })
  }

  /**
   * Watches the follower's newest connection, to complete the delayed requests when it closes. Requests from an older connection
   * complete in the normal order.
   */
  #watch(connection: ReplicaConnection | null): void {
    if (connection === this.#connection) return
    this.#connection?.unwatchEnd(this.#completeAll)
    this.#connection = connection
    connection?.watchEnd(this.#completeAll)
  }

  #expire(): void {
    let deadlineMs = Infinity
    for (const delayed of this.#delayed) deadlineMs = Math.min(deadlineMs, delayed.deadlineMs)
    if (deadlineMs <= this.#ports.clock.monotonicMs()) this.#completeAll()
    else this.#alarm.set(deadlineMs)
  }

  #hasUpdates(bytesMax: number): boolean {
    // Respond now if a leadership check is pending. The check needs a new request, and an idle follower sends one only when none
    // is in flight.
    if (this.#probes.size > 0) return true
    return this.#queue.count > 0 && ((this.#urgentCount > 0 && bytesMax > 0) || this.#offsetUpdate === 'due')
  }

  #wakeAtEndOfTurn(): void {
    if (this.#isWakeScheduled || this.#delayed.count === 0) return
    this.#isWakeScheduled = true
    this.#ports.clock.endOfTurn(() => {
      this.#isWakeScheduled = false
      this.#completeDue()
    })
  }

  #wakeLater(): void {
    if (this.#offsetUpdate !== 'none') return
    if (this.#isLingerTimerSet) this.#offsetUpdate = 'new'
    else this.#linger()
  }

  /**
   * Delays sending a new high watermark, so that it can travel with records. One timer runs at a time rather than one per record.
   * An update that arrives while the timer runs restarts it once, and so waits at most twice as long.
   */
  #linger(): void {
    this.#offsetUpdate = 'waiting'
    this.#isLingerTimerSet = true
    const { clock } = this.#ports
    const isSteady = clock.monotonicMs() - this.#earlierRecordsSentMs < STEADY_MS
    clock.after(isSteady && this.#isUnread ? STEADY_LINGER_MS : OFFSETS_LINGER_MS, () => {
      this.#isLingerTimerSet = false
      if (this.#offsetUpdate === 'new') {
        this.#linger()
      } else if (this.#offsetUpdate === 'waiting') {
        this.#offsetUpdate = 'due'
        this.#completeDue()
      }
    })
  }

  /** Completes all delayed requests: one has expired, or the connection is closing. */
  readonly #completeAll = (): void => {
    this.#dueCount = this.#delayed.count
    this.#completeDue()
  }

  /** Completes delayed requests, oldest first, while one is due or there is something to send. */
  #completeDue(): void {
    while (this.#reading === null && this.#delayed.count > 0) {
      const isWithinLimit = this.#delayed.count <= DELAYED_MAX
      if (isWithinLimit && this.#dueCount === 0 && !this.#hasUpdates(this.#delayed.peek()!.bytesMax)) break
      this.#completeOldest()
    }
  }

  /** Whether the request adds or removes partitions. The follower ignores those in responses to older requests. */
  #changesPartitions({ forgottenTopicsData, topics }: ReplicaFetchRequest): boolean {
    if (forgottenTopicsData.length > 0) return true
    for (const { topicId, partitions } of topics) {
      const entries = this.#entries.get(topicId)
      for (const { partition } of partitions) if (entries?.has(partition) !== true) return true
    }
    return false
  }

  /** Completes all delayed requests synchronously. Those behind a disk read get empty responses. */
  #completeAllNow(): void {
    this.#completeAll()
    for (let delayed = this.#delayed.shift(); delayed !== undefined; delayed = this.#delayed.shift()) {
      delayed.respond(new ReplicaResponseBuilder(this.id).response)
    }
    this.#dueCount = 0
  }

  #completeOldest(): void {
    const delayed = this.#delayed.shift()!
    if (this.#dueCount > 0) this.#dueCount--
    const response = this.#collect(delayed.bytesMax, delayed.lease)
    if (response instanceof Promise) void response.then(delayed.respond)
    else delayed.respond(response)
  }

  /** Builds one response from the queue. Synchronous while the tail caches hold the records. */
  #collect(
    bytesMax: number,
    lease: BufferLease | undefined,
  ): ReplicaFetchResponse | Promise<ReplicaFetchResponse> {
    const builder = new ReplicaResponseBuilder(this.id, lease)
    // An entry with records left over moves to the back of the queue, so no partition starves another.
    for (
      let entryCount = this.#queue.count;
      entryCount > 0 && !(builder.bytes > 0 && builder.bytes >= bytesMax);
      entryCount--
    ) {
      const entry = this.#dequeue()
      if (entry.isRemoved) continue
      try {
        const slice = bytesMax === 0 ? null : entry.read(bytesMax - builder.bytes, builder.bytes === 0, lease)
        if (slice instanceof Promise)
          return this.#collectRest(builder, entry, slice, bytesMax, entryCount - 1)
        this.#add(builder, entry, slice)
      } catch (error) {
        this.#addError(builder, entry, error)
      }
    }
    return this.#finish(builder)
  }

  #finish(builder: ReplicaResponseBuilder): ReplicaFetchResponse {
    this.#offsetUpdate = this.#queue.count === 0 ? 'none' : 'due'
    if (builder.bytes > 0) {
      this.#earlierRecordsSentMs = this.#recordsSentMs
      this.#recordsSentMs = this.#ports.clock.monotonicMs()
    }
    return builder.response
  }

  /** Continues `#collect` from the first read that needs the disk. Requests that arrive meanwhile wait for it. */
  #collectRest(
    builder: ReplicaResponseBuilder,
    first: ReplicaEntry,
    firstSlice: Promise<LogSlice>,
    bytesMax: number,
    entryCount: number,
  ): Promise<ReplicaFetchResponse> {
    const rest = async (): Promise<ReplicaFetchResponse> => {
      let entry = first
      let slice: LogSlice | Promise<LogSlice> | null = firstSlice
      for (let entriesLeft = entryCount; ; entriesLeft--) {
        const { leaderEpoch, partition, nextOffset } = entry
        try {
          const read: LogSlice | null = slice instanceof Promise ? await slice : slice
          // The follower's position or the leader may have changed during the await.
          const isStale =
            entry.partition !== partition ||
            entry.leaderEpoch !== leaderEpoch ||
            entry.nextOffset !== nextOffset
          if (!entry.isRemoved) this.#add(builder, entry, isStale ? null : read)
        } catch (error) {
          this.#addError(builder, entry, error)
        }
        if (entriesLeft <= 0 || this.#queue.count === 0 || builder.bytes >= bytesMax) break
        entry = this.#dequeue()
        try {
          slice = entry.read(bytesMax - builder.bytes, builder.bytes === 0, builder.lease)
        } catch (error) {
          slice = null
          this.#addError(builder, entry, error)
        }
      }
      return this.#finish(builder)
    }
    const reading = rest()
    this.#reading = reading
    const done = (): void => {
      this.#reading = null
      this.#completeDue()
    }
    reading.then(done, done)
    return reading
  }

  #add(builder: ReplicaResponseBuilder, entry: ReplicaEntry, read: LogSlice | null): void {
    // Leave out records that do not fit: an oversized response would close the connection, which all of the follower's partitions share.
    const slice = read !== null && builder.hasRoomFor(read.bytes) ? read : null
    if (read !== null && read.bytes > REPLICATED_BATCH_BYTES_MAX) {
      entry.partition?.noteOversized(entry.nextOffset, read.bytes)
      entry.error = 'MESSAGE_TOO_LARGE'
    }
    builder.add(entry.topicId, entry.buildResponse(slice), slice?.bytes ?? 0)
    if (entry.error === null && entry.verdict === null && entry.hasRecords) this.enqueue(entry, true)
  }

  #addError(builder: ReplicaResponseBuilder, entry: ReplicaEntry, error: unknown): void {
    // The disk failed, or the records were deleted during the read. The follower retries.
    if (!(error instanceof LogError || error instanceof FileError)) throw error
    entry.error = error.code === 'LOG_OFFSET_OUT_OF_RANGE' ? 'OFFSET_OUT_OF_RANGE' : 'KAFKA_STORAGE_ERROR'
    builder.add(entry.topicId, entry.buildResponse(null), 0)
  }

  #dequeue(): ReplicaEntry {
    const entry = this.#queue.shift()!
    entry.isQueued = false
    if (entry.isUrgent) this.#urgentCount--
    entry.isUrgent = false
    return entry
  }

  #entryOf(topicId: string, index: number): ReplicaEntry {
    let entries = this.#entries.get(topicId)
    if (entries === undefined) this.#entries.set(topicId, (entries = new Map<number, ReplicaEntry>()))
    let entry = entries.get(index)
    if (entry === undefined) {
      entries.set(index, (entry = new ReplicaEntry(this, topicId, index)))
      this.#size++
    }
    return entry
  }

  #forget(topicId: string, index: number): void {
    const entries = this.#entries.get(topicId)
    const entry = entries?.get(index)
    if (entries === undefined || entry === undefined) return
    entry.release()
    entry.isRemoved = true
    entries.delete(index)
    if (entries.size === 0) this.#entries.delete(topicId)
    this.#size--
  }
}
