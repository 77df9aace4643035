/**
 * Fetches ahead of the application, on connections of its own: one fetch per broker for all of its partitions that have room
 * and, while that one waits for records, a second one for partitions that came to need one. Answers come in the order of the
 * requests, so on one connection a seek would wait out a long poll.
 *
 * A partition that is alone at its broker and has a backlog gets a second fetch behind the first, on the same connection and from a
 * guessed offset (offset-guess.ts). Otherwise the broker would idle while its response travels, and the consumer while its request does.
 *
 * A consumer that has named its rack reads from where the leader sends it (read-source.ts); one fetch names the rack for all of
 * its partitions, or for none.
 *
 * Invariants: what is buffered plus what was asked for stays within `prefetchBytesMax`, soft by a batch a partition; at most
 * one fetch that counts is under way for a partition, and one guess behind it; an answer from before a seek is dropped.
 */
import type { ResponseOf } from '../../protocol/apis.ts'
import type { AssignedPartition } from './assigned-partition.ts'
import { NOT_IN_FLIGHT, UNKNOWN } from './assigned-partition.ts'
import { Alarm } from '../../base/alarm.ts'
import type { BrokerLink, ReadyLink } from '../cluster/broker-link.ts'
import { brokerError, toError } from '../client-error.ts'
import { SILENCE_MS } from '../client-options.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { Purpose } from '../cluster/link-pool.ts'
import type { ConsumerConfig } from './consumer-options.ts'
import { fetchRequest, LAST_VERSION_WITH_NAMES, topicsOf, sourceOf } from './fetch-request.ts'
import type { RequestedTopic } from './fetch-request.ts'
import { CUT_OFF_CHECK_MS } from '../cluster/metadata-updater.ts'
import { hasNewLeader } from '../cluster/stale-metadata.ts'
import { hasTopicId } from '../cluster/topic-info.ts'
import { FetchResponses } from './fetch-responses.ts'
import type { SentFetch } from './fetch-responses.ts'

/**
 * How long a broker may hold a fetch that leaves out partitions whose buffers are full, in ms: a long poll for the idle
 * ones would keep the busy ones waiting after the application has read them.
 */
const FULL_BUFFER_WAIT_MS = 10

/** Connections to a broker: one for what is usual, one for what cannot wait behind that. */
const LANE_COUNT = 2

/**
 * A partition is fetched while less than this many fetches of it lie unread: with one the broker would have nothing to do
 * while the application reads, and the application nothing while the broker does.
 */
const PARTITION_FETCHES_AHEAD = 2

/**
 * Bytes of one fetch over all partitions, soft by a batch: larger answers are put together outside the processor's caches
 * (100 B records from six partitions: 0.20 CPU s a million with 4 MiB, 0.25 with 12 MiB).
 */
const FETCH_BYTES_MAX = 4 * 1024 * 1024

/**
 * How long a full buffer may keep partitions without any fetched record waiting, in ms. After that they get one batch each, so that
 * a slow application with a backlog elsewhere still sees them.
 */
const FULL_MS_MAX = 250
/** A partition with more records than this to fetch has a backlog itself, and gets only half of the overdraft. */
const BACKLOG_RECORDS = 100

type FetcherConfig = Pick<
  ConsumerConfig<never, never>,
  | 'isReadCommitted'
  | 'maxWaitMs'
  | 'minBytes'
  | 'onOutOfRange'
  | 'partitionBytesMax'
  | 'prefetchBytesMax'
  | 'rack'
>

/** What one fetch is to ask for. */
interface PlannedFetch {
  readonly partitions: AssignedPartition[]
  /** The broker may answer as a follower, or say who is closer. */
  readonly sendsRack: boolean
}

interface InFlightFetch extends SentFetch {
  /** Bytes that it may bring. */
  readonly maxBytes: number
  /** With the metadata by which it was sent. */
  readonly topics: readonly RequestedTopic[]
  /** Nobody waits for its answer any more. */
  isDropped: boolean
  /** The guess that was sent behind it, and takes its place in the lane. */
  next: InFlightFetch | null
}

export class Fetcher {
  readonly #cluster: Cluster
  readonly #config: FetcherConfig
  readonly #responses: FetchResponses
  /** Of the lanes: connections to the same broker. */
  readonly #purposes: readonly Purpose[]
  readonly #onProgress: () => void
  #partitions: readonly AssignedPartition[] = []
  readonly #inFlight = new Map<BrokerLink, InFlightFetch>()
  /** Where the next fetch begins among the partitions, so that each comes first in turn. */
  #firstPartitionIndex = 0
  /** Since when `prefetchBytesMax` is used up, on the monotonic clock; Infinity while there is room. */
  #fullSinceMs = Infinity
  #isScheduled = false
  #isClosed = false
  /** When to look again at the latest. */
  readonly #alarm: Alarm
  #unwatch: () => void = () => undefined
  #isSuspended = true

  /**
   * @param name - Tells the connections from those of other fetchers.
   * @param onProgress - Something came, or something failed: look again.
   */
  constructor(cluster: Cluster, config: FetcherConfig, name: string, onProgress: () => void) {
    this.#cluster = cluster
    this.#alarm = new Alarm(cluster.ports.clock, () => this.schedule())
    this.#config = config
    this.#responses = new FetchResponses(cluster, config)
    this.#purposes = Array.from({ length: LANE_COUNT }, (_, lane): Purpose => `fetches ${name}.${lane}`)
    this.#onProgress = onProgress
  }

  assign(partitions: readonly AssignedPartition[]): void {
    this.#partitions = partitions
    this.schedule()
  }

  /** Looks at the end of the turn what may be fetched. */
  schedule(): void {
    if (this.#isScheduled || this.#isSuspended) return
    this.#isScheduled = true
    this.#cluster.ports.clock.endOfTurn(() => {
      this.#isScheduled = false
      this.#fetchAll()
    })
  }

  /** Call it before the first fetch, and after `suspend`. */
  resume(): void {
    this.#isSuspended = false
    this.#unwatch = this.#cluster.watch(() => this.#retryAtNewLeaders())
  }

  /** Drops the fetches in progress and closes the connections. What was fetched is kept. */
  suspend(): void {
    for (const link of [...this.#inFlight.keys()]) this.#abandon(link)
    this.#release()
  }

  close(): void {
    this.#isClosed = true
    this.#release()
  }

  #release(): void {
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
      if (partition.failureCount > 0 && this.#responses.resetBackoffForNewLeader(partition)) this.schedule()
  }

  #fetchAll(): void {
    if (this.#isSuspended) return
    const nowMs = this.#cluster.ports.clock.monotonicMs()
    this.#leaveSilentReplicas()
    this.#freeLaneForPromptFetch(nowMs)
    const count = this.#partitions.length
    const plans = new Map<BrokerLink, PlannedFetch>()
    let brokersWithFullBuffers: Set<number> | undefined
    const aheadBytesMax = PARTITION_FETCHES_AHEAD * this.#config.partitionBytesMax
    let budgetBytes = this.#config.prefetchBytesMax
    for (const { heldBytes } of this.#partitions) budgetBytes -= heldBytes
    for (const { maxBytes, next } of this.#inFlight.values()) budgetBytes -= maxBytes + (next?.maxBytes ?? 0)
    if (budgetBytes <= 0 && this.#isStarved()) budgetBytes = this.#config.partitionBytesMax
    this.#fullSinceMs = budgetBytes > 0 ? Infinity : Math.min(this.#fullSinceMs, nowMs)
    const isOverdrawn = nowMs >= this.#fullSinceMs + FULL_MS_MAX
    let mustRefresh = false
    const lanesByNode = new Map<number, readonly BrokerLink[] | null>()
    for (let index = 0; index < count; index++) {
      const partition = this.#partitions[(this.#firstPartitionIndex + index) % count]!
      if (!canBeFetched(partition)) continue
      if (
        partition.bufferedBytes >= aheadBytesMax ||
        (isOverdrawn && !this.#mayOverdraw(partition, -budgetBytes))
      ) {
        brokersWithFullBuffers ??= new Set()
        brokersWithFullBuffers.add(sourceOf(this.#cluster, partition, nowMs))
        continue
      }
      if (partition.notBeforeMs > nowMs) {
        this.#alarm.set(partition.notBeforeMs)
        continue
      }
      let lanes: readonly BrokerLink[] | null = null
      if (this.#hasExpectedTopicId(partition)) {
        const nodeId = sourceOf(this.#cluster, partition, nowMs)
        lanes = lanesByNode.get(nodeId) ?? this.#lanesTo(nodeId)
        lanesByNode.set(nodeId, lanes)
      }
      if (lanes === null) {
        partition.error = this.#cluster.findDenial(partition.topic)
        if (partition.error !== null) this.#onProgress()
        this.#responses.backOff(partition, nowMs)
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
      if (plan === undefined) plans.set(link, { partitions: [partition], sendsRack })
      else plan.partitions.push(partition)
    }
    if (mustRefresh) this.#cluster.metadata.updateSoon('no leader')
    // A leader that is cut off gives no hint to a fetch that does not wait or that finds records of another partition.
    if (plans.size > 0) this.#cluster.metadata.keepFresh(nowMs, CUT_OFF_CHECK_MS)
    this.#firstPartitionIndex = count === 0 ? 0 : (this.#firstPartitionIndex + 1) % count
    for (const [link, plan] of plans) {
      if (isOverdrawn) {
        // A broker returns the first batch whatever the limit.
        this.#fetch(link, plan, 1, Math.min(FULL_MS_MAX, this.#config.maxWaitMs), nowMs)
        continue
      }
      if (budgetBytes <= 0) {
        this.#alarm.set(Math.min(this.#fullSinceMs, nowMs) + FULL_MS_MAX)
        return // what the application reads makes room and schedules
      }
      let requestedBytes = 0
      let largest = 0
      for (const { fetchBytesMax } of plan.partitions) {
        requestedBytes += fetchBytesMax
        largest = Math.max(largest, fetchBytesMax)
      }
      const bytesMax = Math.min(budgetBytes, requestedBytes, FETCH_BYTES_MAX)
      budgetBytes -= bytesMax
      const { maxWaitMs } = this.#config
      const hasFullBuffers =
        brokersWithFullBuffers?.has(sourceOf(this.#cluster, plan.partitions[0]!, nowMs)) === true
      const waitMs = hasFullBuffers ? Math.min(FULL_BUFFER_WAIT_MS, maxWaitMs) : maxWaitMs
      this.#fetch(link, plan, Math.max(bytesMax, largest), waitMs, nowMs)
    }
    if (this.#config.rack !== null) return
    for (const [link, fetch] of this.#inFlight) {
      const offset = fetch.maxBytes <= budgetBytes ? this.#findGuess(link, fetch, nowMs) : null
      if (offset === null) continue
      budgetBytes -= fetch.maxBytes
      const topics = topicsOf(this.#cluster, [fetch.requested[0]!.partition])
      fetch.next = { ...fetch, topics, guessedOffset: offset }
      this.#send(link, fetch.next, 0)
    }
  }

  /** The offset of a fetch to send behind `fetch`; null if none should follow it yet. */
  #findGuess(link: BrokerLink, fetch: InFlightFetch, nowMs: number): number | null {
    const { partition, generation } = fetch.requested[0]!
    if (fetch.next !== null || fetch.requested.length > 1 || generation !== partition.generation) return null
    const { fetchOffset, highWatermark, bufferedBytes, isStopped, error, failureCount } = partition
    if (isStopped || error !== null || failureCount > 0 || link.ready?.throttleMs() !== 0) return null
    // The fetch under way counts as unread.
    if (bufferedBytes + fetch.maxBytes >= PARTITION_FETCHES_AHEAD * this.#config.partitionBytesMax)
      return null
    const offset = partition.guess.findNext(
      Math.min(fetch.guessedOffset ?? Infinity, fetchOffset),
      highWatermark,
    )
    if (offset === null || !this.#partitions.includes(partition) || !this.#hasExpectedTopicId(partition))
      return null
    // One guess after the other never frees the lane, which another partition of the broker may need.
    const nodeId = sourceOf(this.#cluster, partition, nowMs)
    const isAlone = this.#partitions.every(
      (other) => other === partition || other.isStopped || sourceOf(this.#cluster, other, nowMs) !== nodeId,
    )
    return isAlone && this.#lanesTo(nodeId)?.includes(link) === true ? offset : null
  }

  /** Whether all that lies here is of partitions that are paused: nothing that is read will make room for the others. */
  #isStarved(): boolean {
    return (
      this.#inFlight.size === 0 &&
      this.#partitions.every(({ isStopped, heldBytes }) => isStopped || heldBytes === 0)
    )
  }

  /** @param overdraftBytes - What is held beyond `prefetchBytesMax`. */
  #mayOverdraw(
    { heldBytes, highWatermark, fetchOffset }: AssignedPartition,
    overdraftBytes: number,
  ): boolean {
    const limit = Math.max(this.#config.prefetchBytesMax, 2 * this.#config.partitionBytesMax)
    return (
      heldBytes === 0 && overdraftBytes < (highWatermark - fetchOffset > BACKLOG_RECORDS ? limit / 2 : limit)
    )
  }

  /**
   * Frees a lane where all are taken while the application waits for a place that none of them asks for. What that lane
   * asked for is asked again.
   */
  #freeLaneForPromptFetch(nowMs: number): void {
    for (const partition of this.#partitions) {
      if (!partition.needsPromptFetch || !canBeFetched(partition) || partition.notBeforeMs > nowMs) continue
      const lanes = this.#lanesTo(sourceOf(this.#cluster, partition, nowMs))
      if (lanes === null || lanes.some((lane) => !this.#inFlight.has(lane))) continue
      this.#abandon(lanes.at(-1)!)
    }
  }

  /** Drops the fetches of a lane, and closes its connection. */
  #abandon(link: BrokerLink): void {
    while (this.#inFlight.has(link)) this.#removeInFlight(link)
    this.#cluster.closeLink(link)
  }

  /**
   * A throttled consumer gains nothing from guesses. The broker holds one that is already sent and answers no ping meanwhile, so
   * after a long throttle it would seem to hang. The quota also applies to the next connection.
   */
  #stopGuessing(link: BrokerLink, fetch: InFlightFetch, throttleMs: number): void {
    for (const { partition } of fetch.requested) partition.guess.pause()
    const isLong = throttleMs >= Math.min(SILENCE_MS, this.#cluster.config.requestTimeoutMs)
    if (isLong && fetch.next !== null) this.#abandon(link)
  }

  /** Gives up replicas that owe an answer and are silent: whatever the cluster thinks of them, the leader has it all. */
  #leaveSilentReplicas(): void {
    if (this.#config.rack === null) return
    for (const [link, { requested }] of this.#inFlight)
      if (link.isSilent && requested.some(({ isAtReplica }) => isAtReplica)) this.#cluster.closeLink(link)
  }

  /** What a group has assigned is read of that very topic: it will say what is to be read of one that has taken the name. */
  #hasExpectedTopicId({ topic, topicId, hasAssignedTopicId }: AssignedPartition): boolean {
    return !hasAssignedTopicId || this.#cluster.findTopic(topic)?.topicId === topicId
  }

  /** The ways to a broker; null when no broker has that id. */
  #lanesTo(nodeId: number): readonly BrokerLink[] | null {
    const lanes = this.#purposes.map((purpose) => this.#cluster.findLink(nodeId, purpose))
    return lanes.every((lane) => lane !== null) ? lanes : null
  }

  /** Asks at once where there is a connection, so that the broker works while the application does. */
  #fetch(
    link: BrokerLink,
    { partitions, sendsRack }: PlannedFetch,
    maxBytes: number,
    maxWaitMs: number,
    nowMs: number,
  ): void {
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
      guessedOffset: null,
      isDropped: false,
      next: null,
    }
    this.#inFlight.set(link, fetch)
    for (const partition of partitions) {
      partition.inFlightGeneration = partition.generation
      partition.needsPromptFetch = false
    }
    this.#send(link, fetch, maxWaitMs)
  }

  #send(link: BrokerLink, fetch: InFlightFetch, maxWaitMs: number): void {
    const { topics } = fetch
    const failed = (error: Error): void => {
      if (fetch.guessedOffset === null) this.#responses.requestFailed(fetch.requested, error)
      else fetch.requested[0]!.partition.guess.forget() // An ordinary fetch follows, and reports an error that lasts.
    }
    const { ready } = link
    const sendOn = (connection: ReadyLink) => this.#request(connection, topics, fetch, maxWaitMs)
    const responding =
      ready !== null && ready.throttleMs() === 0
        ? sendOn(ready)
        : link.unthrottled('Cannot fetch').then(sendOn)
    responding.then(
      (response) => {
        if (!this.#removeInFlight(link, fetch)) return
        if (response.errorCode === 0) this.#responses.apply(response, topics, fetch, link)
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

  /** Sends the next fetches first: while the application reads what has come, the broker is to have work. */
  #progressed(): void {
    this.#fetchAll()
    this.#cluster.ports.clock.endOfTurn(() => this.#onProgress())
  }

  /** The fetch of a lane is over; false if it was before, or the fetcher is closed. */
  #removeInFlight(link: BrokerLink, fetch = this.#inFlight.get(link)!): boolean {
    if (fetch.isDropped || this.#isClosed) return false
    fetch.isDropped = true
    const first = this.#inFlight.get(link)!
    if (first !== fetch) {
      // A guess that ends before the fetch ahead of it is of no use.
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

  /** @throws {ClientError} As `ReadyLink.request`, and by its promise alone: nobody could catch it at the end of a turn. */
  async #request(
    ready: ReadyLink,
    topics: readonly RequestedTopic[],
    { maxBytes, sendsRack, guessedOffset }: InFlightFetch,
    maxWaitMs: number,
  ): Promise<ResponseOf<'Fetch'>> {
    const versionMax = topics.every(({ info }) => hasTopicId(info)) ? Infinity : LAST_VERSION_WITH_NAMES
    const version = ready.version('Fetch', versionMax)
    const body = fetchRequest(this.#config, topics, {
      version,
      maxBytes,
      maxWaitMs,
      sendsRack,
      guessedOffset,
    })
    // A guess is answered after the fetch ahead of it, which the broker may hold.
    const expectedMs = guessedOffset === null ? maxWaitMs : this.#config.maxWaitMs
    const timeoutMs = this.#cluster.config.requestTimeoutMs + expectedMs
    return ready.request('Fetch', body, { versionMax, timeoutMs, expectedMs })
  }
}

/** Whether there is a reason to ask for the partition: it is wanted, and what comes next is not under way. */
function canBeFetched(partition: AssignedPartition): boolean {
  const { isStopped, error, fetchOffset, inFlightGeneration, generation } = partition
  return !isStopped && error === null && fetchOffset !== UNKNOWN && inFlightGeneration !== generation
}
