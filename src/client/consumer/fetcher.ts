/**
 * Prefetches records for a consumer, on the consumer's own connections.
 *
 * The fetcher has two connections to each broker, called lanes. Normally one fetch covers all of a broker's partitions
 * that have buffer space. While that fetch waits for records, the second lane serves partitions that need a fetch in
 * the meantime. With a single connection, the fetch after a seek would have to wait for the end of a long poll, because
 * responses arrive in request order.
 *
 * Fetches are pipelined for a partition that has a backlog, if no other partition is being read from its broker. A
 * second fetch is then sent on the same connection before the first has returned. The second fetch is called a guess,
 * because its start offset must be guessed (offset-guess.ts). Without pipelining, the broker would be idle from sending
 * one response until the next request arrives.
 *
 * A consumer with a rack ID reads from the replica that the leader chooses (read-source.ts). After a replica has
 * failed, its partition is fetched from the leader without the rack ID for a while. That needs a separate request,
 * because the rack ID applies to a whole request.
 *
 * Invariants:
 * - A partition fetches what `PrefetchBuffer` allows it.
 * - A broker fills a response in the order of the request. That order alternates between two: the partitions that have gone longest
 *   without records come first, or those that had caught up do. So neither kind can keep the other out of two responses in a row.
 * - A partition has at most one fetch in flight for its current position, plus one guess behind that fetch.
 * - The response to a fetch from before a seek is dropped.
 */
import type { ResponseOf } from '../../protocol/apis.ts'
import { NOT_IN_FLIGHT, UNKNOWN, type AssignedPartition } from './assigned-partition.ts'
import { Alarm } from '../../base/alarm.ts'
import type { BrokerLink, ReadyLink } from '../cluster/broker-link.ts'
import { brokerError, toError } from '../client-error.ts'
import { SILENCE_MS } from '../client-options.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Purpose } from '../cluster/link-pool.ts'
import {
  fetchRequest,
  LAST_VERSION_WITH_NAMES,
  topicsOf,
  sourceOf,
  type RequestedTopic,
} from './fetch-request.ts'
import { CUT_OFF_CHECK_MS } from '../cluster/metadata-updater.ts'
import { hasNewLeader } from '../cluster/stale-metadata.ts'
import { hasTopicId } from '../cluster/topic-info.ts'
import type { PrefetchBuffer } from './prefetch-buffer.ts'
import { FetchResponses, type FetchConfig, type SentFetch } from './fetch-responses.ts'

/**
 * The `maxWaitMs` of a fetch that leaves out one of the broker's partitions because that partition's buffer is full.
 * The application may empty the buffer at any moment, and the partition then needs a fetch. The short wait frees the
 * connection for that fetch soon.
 */
const FULL_BUFFER_WAIT_MS = 10
/** The same while the broker's other connection is free, or there is no room to read ahead. */
const OMITTING_WAIT_MS = 100
/** How long other partitions rely on a brief fetch to end, in ms. After that, its connection may have gone silent. */
const OVERDUE_MS = 300

/** The number of fetch connections (lanes) per broker: one for regular fetches, and one for those that cannot wait behind a long poll. */
const LANE_COUNT = 2
/** How long only one lane is used after the other alone has failed, as under a limit on connections, in ms. */
const ONE_LANE_MS = 30_000

/**
 * The size limit of one fetch over all partitions, in bytes; the broker may exceed it by one batch. Larger responses do
 * not fit into the CPU caches. With 100-byte records from six partitions, a million records cost 0.20 CPU seconds at a
 * limit of 4 MiB, and 0.25 at 12 MiB.
 */
const FETCH_BYTES_MAX = 4 * 1024 * 1024

/** The partitions to request in one fetch. */
interface PlannedFetch {
  readonly nodeId: number
  readonly partitions: AssignedPartition[]
  readonly sendsRack: boolean
}

interface InFlightFetch extends SentFetch {
  /** The memory that the fetch has borrowed. A fetch that may wait for records borrows none. */
  readonly reservedBytes: number
  readonly nodeId: number
  /** When a brief fetch should have ended, on the monotonic clock. */
  readonly overdueAtMs: number
  /** Whether the fetch has completed or was abandoned. A response that arrives later is ignored. */
  isDropped: boolean
  /**
   * The pipelined fetch (guess) that was sent behind this one, or null. It becomes the connection's in-flight fetch
   * when this one completes.
   */
  next: InFlightFetch | null
}

export class Fetcher {
  readonly responses: FetchResponses
  readonly #cluster: Cluster
  readonly #config: FetchConfig
  /** The `LinkPool` purpose of each fetch connection (lane). Different purposes give separate connections to the same broker. */
  readonly #purposes: readonly Purpose[]
  readonly #onProgress: () => void
  #partitions: readonly AssignedPartition[] = []
  readonly #inFlight = new Map<BrokerLink, InFlightFetch>()
  readonly #buffer: PrefetchBuffer
  /** The brokers whose next fetch begins with the partitions that had caught up. */
  readonly #liveFirst = new Set<number>()
  readonly #soleLanes = new Map<number, { purpose: Purpose; untilMs: number }>()
  #isScheduled = false
  /** Schedules the next round of fetches when a backoff or the wait for buffer space ends. */
  readonly #alarm: Alarm
  #unwatch: () => void = () => undefined
  #isSuspended = true

  /**
   * @param name - A unique name that separates this fetcher's connections from those of other fetchers.
   * @param onProgress - Called after a fetch has completed or failed, so that the consumer checks its partitions again.
   */
  constructor(
    cluster: Cluster,
    config: FetchConfig,
    buffer: PrefetchBuffer,
    name: string,
    onProgress: () => void,
  ) {
    this.#buffer = buffer
    this.#cluster = cluster
    this.#alarm = new Alarm(cluster.ports.clock, () => this.schedule())
    this.#config = config
    this.responses = new FetchResponses(cluster, config)
    this.#purposes = Array.from({ length: LANE_COUNT }, (_, lane): Purpose => `fetches ${name}.${lane}`)
    this.#onProgress = onProgress
  }

  assign(partitions: readonly AssignedPartition[]): void {
    this.#partitions = partitions
    this.schedule()
  }

  /** Schedules a round of fetches for the end of the current event loop turn. */
  schedule(): void {
    if (this.#isScheduled || this.#isSuspended) return
    this.#isScheduled = true
    this.#cluster.ports.clock.endOfTurn(() => {
      this.#isScheduled = false
      this.#fetchAll()
    })
  }

  /** Enables fetching. Call it before the first fetch, and after `suspend`. */
  resume(): void {
    this.#isSuspended = false
    this.#unwatch = this.#cluster.watch(() => this.#retryAtNewLeaders())
  }

  /** Abandons the fetches in flight and closes the connections. Buffered records are kept. */
  suspend(): void {
    for (const link of [...this.#inFlight.keys()]) this.#abandon(link)
    this.#isSuspended = true
    this.#alarm.clear()
    this.#unwatch()
    for (const purpose of this.#purposes) this.#cluster.closeLinks(purpose)
  }

  #retryAtNewLeaders(): void {
    const isOutdated = ({ info, partitions }: RequestedTopic): boolean =>
      partitions.some(({ partition }) => hasNewLeader(this.#cluster, info, partition))
    for (const [link, { topics }] of this.#inFlight)
      if ((link.ready === null || link.isSilent) && topics.some(isOutdated)) this.#cluster.closeLink(link)
    for (const partition of this.#partitions)
      if (partition.failureCount > 0 && this.responses.resetBackoffForNewLeader(partition)) this.schedule()
  }

  #fetchAll(): void {
    if (this.#isSuspended) return
    const nowMs = this.#cluster.ports.clock.monotonicMs()
    this.#leaveSilentReplicas()
    const buffer = this.#buffer
    buffer.measure(this.#partitions)
    // A guard relies on fetched records being delivered.
    if (this.responses.guard === null) this.#alarm.set(buffer.reclaim(this.#partitions, nowMs))
    for (const { reservedBytes, next } of this.#inFlight.values())
      buffer.reserve(reservedBytes + (next?.reservedBytes ?? 0))
    this.#freeLaneForPromptFetch(nowMs)
    const plans = new Map<BrokerLink, PlannedFetch>()
    const brokersWithFullBuffers = new Set<number>()
    let mustRefresh = false
    const lanesByNode = new Map<number, readonly BrokerLink[] | null>()
    const fetchable = this.#partitions.filter(canBeFetched).sort((a, b) => a.servedIndex - b.servedIndex)
    for (const partition of fetchable) {
      const nodeId = sourceOf(this.#cluster, partition, nowMs)
      if (buffer.limitOf(partition) === 0) {
        brokersWithFullBuffers.add(nodeId)
        continue
      }
      if (partition.notBeforeMs > nowMs) {
        this.#alarm.set(partition.notBeforeMs)
        continue
      }
      let lanes: readonly BrokerLink[] | null = null
      if (this.#hasExpectedTopicId(partition)) {
        lanes = lanesByNode.get(nodeId) ?? this.#lanesTo(nodeId, nowMs)
        lanesByNode.set(nodeId, lanes)
      }
      if (lanes === null) {
        partition.error = this.#cluster.findDenial(partition.topic)
        if (partition.error !== null) this.#onProgress()
        this.responses.backOff(partition, nowMs)
        this.#alarm.set(partition.notBeforeMs)
        mustRefresh = true
        continue
      }
      const sendsRack = this.#config.rack !== null && partition.source.maySendRack(nowMs)
      const isFree = (lane: BrokerLink): boolean =>
        !this.#inFlight.has(lane) && (plans.get(lane)?.sendsRack ?? sendsRack) === sendsRack
      const link = lanes.find(isFree)
      if (link === undefined) continue
      const plan = plans.get(link)
      if (plan === undefined) plans.set(link, { nodeId, partitions: [partition], sendsRack })
      else plan.partitions.push(partition)
    }
    if (mustRefresh) this.#cluster.metadata.updateSoon('no leader')
    // Update the metadata if it is older than `CUT_OFF_CHECK_MS`, because fetch responses do not always reveal a new
    // leader. A leader that is cut off from the controller can be replaced without knowing it. That old leader still
    // responds without an error if the fetch has no wait time, or if any requested partition has records.
    if (plans.size > 0) this.#cluster.metadata.keepFresh(nowMs, CUT_OFF_CHECK_MS)
    for (const [link, plan] of plans)
      if (!this.#keepsLaneFree(plan, nowMs))
        this.#fetch(link, plan, brokersWithFullBuffers.has(plan.nodeId), nowMs)
    if (this.#config.rack !== null) return
    for (const [link, fetch] of this.#inFlight) {
      const offset = fetch.maxBytes <= buffer.aheadBytes ? this.#findGuess(link, fetch, nowMs) : null
      if (offset === null) continue
      buffer.reserve(fetch.maxBytes)
      const topics = topicsOf(this.#cluster, [fetch.requested[0]!.partition])
      fetch.next = { ...fetch, topics, guessedOffset: offset, reservedBytes: fetch.maxBytes, maxWaitMs: 0 }
      this.#send(link, fetch.next)
    }
  }

  /** Returns the guessed offset for a fetch to pipeline behind `fetch`, or null if none should be sent now. */
  #findGuess(link: BrokerLink, fetch: InFlightFetch, nowMs: number): number | null {
    const { partition, generation } = fetch.requested[0]!
    if (fetch.next !== null || fetch.requested.length > 1 || generation !== partition.generation) return null
    const { fetchOffset, highWatermark, fetchedBytes, isStopped, isPastEnd, error, failureCount } = partition
    if (isStopped || isPastEnd || error !== null || failureCount > 0) return null
    if (link.ready?.throttleMs() !== 0) return null
    // Do not pipeline another fetch if the partition's buffer will be full once the fetch in flight has returned.
    if (fetchedBytes + fetch.maxBytes >= 2 * this.#config.partitionBytesMax) return null
    const offset = partition.guess.findNext(
      Math.min(fetch.guessedOffset ?? Infinity, fetchOffset),
      highWatermark,
    )
    if (offset === null || !this.#partitions.includes(partition) || !this.#hasExpectedTopicId(partition))
      return null
    // Pipeline only if no other active partition uses this broker. A chain of pipelined fetches never frees the
    // connection, which another partition may need.
    const nodeId = sourceOf(this.#cluster, partition, nowMs)
    const isAlone = this.#partitions.every(
      (other) => other === partition || other.isStopped || sourceOf(this.#cluster, other, nowMs) !== nodeId,
    )
    return isAlone && this.#lanesTo(nodeId, nowMs)?.includes(link) === true ? offset : null
  }

  /**
   * Frees a connection for each partition whose next fetch is urgent (`needsPromptFetch`), for example after a seek. If
   * both connections to the partition's broker are busy, one fetch is abandoned, a long poll if there is one. Its
   * partitions are requested again.
   *
   * A partition that has caught up instead waits for a brief fetch. Such fetches leave out most partitions, so both lanes are often
   * busy, and each record of a quiet partition could cost a new connection. A backlog waits for a brief fetch of another backlog,
   * until that is overdue.
   */
  #freeLaneForPromptFetch(nowMs: number): void {
    for (const partition of this.#partitions) {
      if (!partition.needsPromptFetch || !canBeFetched(partition) || partition.notBeforeMs > nowMs) continue
      const lanes = this.#lanesTo(sourceOf(this.#cluster, partition, nowMs), nowMs)
      if (lanes === null || lanes.some((lane) => !this.#inFlight.has(lane))) continue
      const endsSoon = (lane: BrokerLink): boolean =>
        partition.isBehind
          ? this.#inFlight.get(lane)!.requested.some((one) => one.partition.isBehind) &&
            this.#mayWaitFor(lane, nowMs)
          : this.#isBrief(lane)
      if (this.#buffer.limitOf(partition) === 0 || lanes.some(endsSoon)) continue
      this.#abandon(lanes.findLast((lane) => !this.#mayWaitFor(lane, nowMs)) ?? lanes.at(-1)!)
    }
  }

  /** Whether partitions that have caught up wait for a brief fetch instead of taking the last lane, which a backlog will soon need. */
  #keepsLaneFree({ nodeId, partitions }: PlannedFetch, nowMs: number): boolean {
    if (partitions.some(({ isBehind }) => isBehind)) return false
    return (
      this.#lanesTo(nodeId, nowMs)!.some((lane) => this.#mayWaitFor(lane, nowMs)) &&
      this.#partitions.some(
        (one) => one.isBehind && !one.isPaused && sourceOf(this.#cluster, one, nowMs) === nodeId,
      )
    )
  }

  /** Whether a lane holds a brief fetch that is not overdue. If so, a round of fetches follows when it becomes overdue. */
  #mayWaitFor(lane: BrokerLink, nowMs: number): boolean {
    if (!this.#isBrief(lane)) return false
    const { overdueAtMs } = this.#inFlight.get(lane)!
    if (nowMs >= overdueAtMs) return false
    this.#alarm.set(overdueAtMs)
    return true
  }

  #isBrief(lane: BrokerLink): boolean {
    return (this.#inFlight.get(lane)?.maxWaitMs ?? Infinity) <= OMITTING_WAIT_MS
  }

  /** Abandons the fetches in flight on a link, and closes its connection. */
  #abandon(link: BrokerLink): void {
    while (this.#inFlight.has(link)) this.#removeInFlight(link)
    this.#cluster.closeLink(link)
  }

  /**
   * Pauses pipelining after a throttled response, because a throttled consumer gains nothing from it.
   *
   * If the throttle time is long and a pipelined fetch is already in flight, the method also abandons that fetch and
   * closes its connection. The broker reads nothing from a throttled connection, not even a ping, so the client would
   * otherwise report the broker as unresponsive. Reconnecting does not evade the quota, which applies to the new
   * connection too.
   */
  #stopGuessing(link: BrokerLink, fetch: InFlightFetch, throttleMs: number): void {
    for (const { partition } of fetch.requested) partition.guess.pause()
    const isLong = throttleMs >= Math.min(SILENCE_MS, this.#cluster.config.requestTimeoutMs)
    if (isLong && fetch.next !== null) this.#abandon(link)
  }

  /**
   * Closes the connections to read replicas that do not respond to a fetch, so that their partitions return to the
   * leader. The leader has all the data, so there is no need to wait until the cluster fences the replica.
   */
  #leaveSilentReplicas(): void {
    if (this.#config.rack === null) return
    for (const [link, { requested }] of this.#inFlight)
      if (link.isSilent && requested.some(({ isAtReplica }) => isAtReplica)) this.#cluster.closeLink(link)
  }

  /**
   * Whether the cached topic has the ID that the group assigned, if it assigned one. A recreated topic with the same
   * name is not fetched until the group assigns it.
   */
  #hasExpectedTopicId({ topic, topicId, hasAssignedTopicId }: AssignedPartition): boolean {
    return !hasAssignedTopicId || this.#cluster.findTopic(topic)?.topicId === topicId
  }

  /** The usable fetch links (lanes) to a broker; null if the metadata lists no broker with that ID. */
  #lanesTo(nodeId: number, nowMs: number): readonly BrokerLink[] | null {
    const sole = this.#soleLanes.get(nodeId)
    const purposes = sole !== undefined && nowMs < sole.untilMs ? [sole.purpose] : this.#purposes
    const lanes = purposes.map((purpose) => this.#cluster.findLink(nodeId, purpose))
    return lanes.every((lane) => lane !== null) ? lanes : null
  }

  /**
   * Sends a fetch, and records it as in flight. On an open connection the request is written before this method
   * returns, so that the broker can serve it while the application processes records.
   */
  #fetch(link: BrokerLink, plan: PlannedFetch, omitsSome: boolean, nowMs: number): void {
    const { nodeId, sendsRack } = plan
    const buffer = this.#buffer
    // The fetches to other brokers may have borrowed memory since this one was planned.
    const partitions = plan.partitions.filter((one) => (one.fetchBytesMax = buffer.limitOf(one)) > 0)
    if (partitions.length === 0) return
    if (this.#liveFirst.has(nodeId)) partitions.sort((a, b) => Number(b.isLive) - Number(a.isLive))
    let [ownBytes, borrowedBytes, largest, borrows] = [0, 0, 0, false]
    for (const { fetchBytesMax, fetchedBytes, isBehind } of partitions) {
      const own = Math.min(fetchBytesMax, Math.max(0, buffer.shareBytes - fetchedBytes))
      ownBytes += own
      borrowedBytes += fetchBytesMax - own
      largest = Math.max(largest, fetchBytesMax)
      borrows ||= isBehind && fetchBytesMax > own
    }
    const hasSpace = buffer.aheadBytes > 0
    borrowedBytes = Math.min(borrowedBytes, hasSpace ? buffer.aheadBytes : Math.max(0, buffer.spareBytes))
    const maxBytes = Math.max(largest, Math.min(ownBytes + borrowedBytes, FETCH_BYTES_MAX))
    const reservedBytes = borrows ? maxBytes : 0
    buffer.reserve(reservedBytes)
    let { maxWaitMs } = this.#config
    const isLastLane = this.#lanesTo(nodeId, nowMs)!.every(
      (lane) => lane === link || this.#inFlight.has(lane),
    )
    if (omitsSome || partitions.length < plan.partitions.length)
      maxWaitMs = Math.min(maxWaitMs, hasSpace && isLastLane ? FULL_BUFFER_WAIT_MS : OMITTING_WAIT_MS)
    if (partitions.some(needsTopicId)) maxWaitMs = Math.min(maxWaitMs, FULL_BUFFER_WAIT_MS)
    const requested = partitions.map((partition) => ({
      partition,
      generation: partition.generation,
      isAtReplica: partition.source.replicaId(nowMs) !== null,
    }))
    const fetch: InFlightFetch = {
      maxBytes,
      topics: topicsOf(this.#cluster, partitions),
      requested,
      sendsRack,
      reservedBytes,
      nodeId,
      maxWaitMs,
      overdueAtMs: nowMs + OVERDUE_MS,
      guessedOffset: null,
      isDropped: false,
      next: null,
    }
    this.#inFlight.set(link, fetch)
    for (const partition of partitions) {
      partition.inFlightGeneration = partition.generation
      partition.needsPromptFetch = false
    }
    this.#send(link, fetch)
  }

  #send(link: BrokerLink, fetch: InFlightFetch): void {
    const sentMs = this.#cluster.ports.clock.wallTimeMs()
    const failed = (error: Error): void => {
      const untilMs = this.#cluster.ports.clock.monotonicMs() + ONE_LANE_MS
      const lanes = this.#purposes.map((purpose) => this.#cluster.findLink(fetch.nodeId, purpose))
      const purpose = this.#purposes[lanes.findIndex((lane) => lane !== link && Boolean(lane?.ready))]
      if (purpose !== undefined) this.#soleLanes.set(fetch.nodeId, { purpose, untilMs })
      if (fetch.guessedOffset === null) this.responses.requestFailed(fetch.requested, error)
      // Ignore the failure of a guess. An ordinary fetch follows, and reports the error if it persists.
      else fetch.requested[0]!.partition.guess.forget()
    }
    const { ready } = link
    const sendOn = (connection: ReadyLink) => this.#request(connection, fetch)
    const responding =
      ready !== null && ready.throttleMs() === 0
        ? sendOn(ready)
        : link.unthrottled('Cannot fetch').then(sendOn)
    responding.then(
      (response) => {
        if (!this.#removeInFlight(link, fetch)) return
        if (response.errorCode === 0) this.#apply(response, fetch, link, sentMs)
        else failed(brokerError('Cannot fetch', response.errorCode))
        if (response.throttleTimeMs > 0) this.#stopGuessing(link, fetch, response.throttleTimeMs)
        this.#progressed()
      },
      (thrown: unknown) => {
        if (!this.#removeInFlight(link, fetch)) return
        failed(toError(thrown))
        this.#progressed()
      },
    )
  }

  #apply(response: ResponseOf<'Fetch'>, fetch: InFlightFetch, link: BrokerLink, sentMs: number): void {
    this.#buffer.measure(this.#partitions)
    // A broker returns the first batch whatever its size, also to a fetch that has borrowed no memory.
    const mayBorrow = fetch.reservedBytes > 0 || this.#buffer.spareBytes > 0
    this.responses.apply(response, fetch, link, sentMs, mayBorrow ? Infinity : this.#buffer.shareBytes)
    const hasRecords = response.responses.some(({ partitions }) =>
      partitions.some((one) => one.records?.length),
    )
    if (hasRecords && !this.#liveFirst.delete(fetch.nodeId)) this.#liveFirst.add(fetch.nodeId)
  }

  /**
   * Sends the next fetches, and only then wakes the consumer. The broker thus has work while the application processes
   * the new records.
   */
  #progressed(): void {
    this.#fetchAll()
    this.#cluster.ports.clock.endOfTurn(() => this.#onProgress())
  }

  /**
   * Removes a completed or abandoned fetch from its link. Returns false if its response must be ignored, for example
   * because the fetch was abandoned earlier.
   */
  #removeInFlight(link: BrokerLink, fetch = this.#inFlight.get(link)!): boolean {
    if (fetch.isDropped) return false
    fetch.isDropped = true
    const first = this.#inFlight.get(link)!
    if (first !== fetch) {
      // A pipelined fetch that ends before the fetch ahead of it cannot be used.
      first.next = null
      fetch.requested[0]!.partition.guess.forget()
      return false
    }
    if (fetch.next !== null) {
      this.#inFlight.set(link, fetch.next)
      return true
    }
    this.#inFlight.delete(link)
    for (const { partition, generation } of fetch.requested) {
      if (partition.inFlightGeneration === generation) partition.inFlightGeneration = NOT_IN_FLIGHT
    }
    return true
  }

  /**
   * Builds and sends a Fetch request. The method is async so that every error becomes a rejection: it runs from a
   * timer, where an exception would be uncaught.
   *
   * @throws {ClientError} As `ReadyLink.request`.
   */
  async #request(ready: ReadyLink, fetch: InFlightFetch): Promise<ResponseOf<'Fetch'>> {
    const { topics, guessedOffset, maxWaitMs } = fetch
    const versionMax = topics.every(({ info }) => hasTopicId(info)) ? Infinity : LAST_VERSION_WITH_NAMES
    const body = fetchRequest(this.#config, fetch, ready.version('Fetch', versionMax))
    // Allow a pipelined fetch (one with a `guessedOffset`) the configured `maxWaitMs`, although its own `maxWaitMs` is
    // 0. Its response comes only after the response to the preceding fetch, which the broker may hold for that long.
    const expectedMs = guessedOffset === null ? maxWaitMs : this.#config.maxWaitMs
    const timeoutMs = this.#cluster.config.requestTimeoutMs + expectedMs
    return ready.request('Fetch', body, { versionMax, timeoutMs, expectedMs })
  }
}

/**
 * Whether a partition needs a fetch: it is neither stopped nor past its end, has no error, has a known fetch offset,
 * and has no valid fetch in flight.
 */
function canBeFetched(partition: AssignedPartition): boolean {
  const { isStopped, isPastEnd, error, fetchOffset, inFlightGeneration, generation } = partition
  if (isStopped || isPastEnd || error !== null) return false
  return fetchOffset !== UNKNOWN && inFlightGeneration !== generation
}

/**
 * Whether this is a partition's first fetch at a position whose topic ID is not known yet. The response supplies the ID, so this
 * fetch must not wait long. If the topic were recreated during a long poll, the consumer would apply the old offset to the new
 * topic, and skip its first records.
 */
function needsTopicId({ topicId, fetchOffset, needsPromptFetch }: AssignedPartition): boolean {
  return topicId === null && fetchOffset > 0 && needsPromptFetch
}
