/**
 * Sends a producer's batches. Once per event loop turn, it gathers the sendable batches into one request per broker. It
 * limits the requests in flight, and passes each response to `BatchOutcomes`. `PartitionQueue` decides the order and
 * the sequence numbers.
 *
 * Hot path per request, not per record.
 *
 * Invariants:
 * - There is no await between choosing a batch and passing it to the connection, so a partition's batches reach the
 *   broker in the chosen order.
 * - A batch's senders get its outcome no later than its delivery timeout. A batch that is in flight then stays in
 *   flight until its request ends, and the response still counts: if the batch was written, its sequence numbers leave
 *   no gap.
 */
import type { CodecSet } from '../../records/compression/codec-set.ts'
import type { Codec } from '../../records/compression/codec.ts'
import { Alarm } from '../../base/alarm.ts'
import type { BrokerLink } from '../cluster/broker-link.ts'
import type { BuilderPool } from './builder-pool.ts'
import { toError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import { conditionsUnsupported, deliveryUnknown, noLeader } from './delivery-errors.ts'
import type { PartitionQueue } from './partition-queue.ts'
import { ProduceRequest, type ProduceAnswer } from './produce-request.ts'
import { ProduceTarget, UnansweredRequest } from './produce-target.ts'
import type { ProducerBatch } from './producer-batch.ts'
import { IdentitySource } from './producer-identity.ts'
import type { ProducerConfig } from './producer-options.ts'
import { SchemaIdGuard } from './schema-id-guard.ts'
import { BatchOutcomes, NO_OFFSET } from './batch-outcomes.ts'

/**
 * The fraction of the request timeout for which the broker may wait for replicas. Its response must arrive before the
 * request times out.
 */
const ACK_WAIT_SHARE = 0.8
const WIRE_ACKS = { all: -1, 1: 1, 0: 0 } as const

type SenderConfig = Pick<
  ProducerConfig<never, never>,
  'acks' | 'deliveryTimeoutMs' | 'idempotent' | 'inFlightMax' | 'lingerMs' | 'transactions'
>

/** The transaction to which the batches belong. */
export interface SenderTransaction {
  readonly transactionalId: string
  readonly produceVersionMax: number
  /** Gives the queue the current epoch, and returns whether its batches may be sent now. */
  admit(queue: PartitionQueue): boolean
  requestSent(): void
  requestEnded(): void
  fail(error: Error): void
}

/** Where a partition's batches go, according to the cached metadata. */
interface Route {
  readonly target: ProduceTarget
  readonly topicId: string
}

export class ProduceSender {
  readonly #cluster: Cluster
  readonly #config: SenderConfig
  readonly #outcomes: BatchOutcomes
  readonly #onSettled: (batch: ProducerBatch, isMemoryFree: boolean) => void
  readonly #onHeldUp: (queue: PartitionQueue) => void
  readonly #identities: IdentitySource
  readonly #schemaIds: SchemaIdGuard
  /** The compression codec, or null. It is loaded and set before the first batch is added. */
  codec: Codec | null = null
  /** Whether a flush is in progress. */
  isFlushing = false
  /** The current transaction. A transactional producer sets it before it adds a batch. */
  transaction: SenderTransaction | null = null
  /** Queues with something to send. */
  readonly #active = new Set<PartitionQueue>()
  readonly #targets = new Map<BrokerLink, ProduceTarget>()
  /** Leaders that could not be reached when that was last tried. */
  readonly #unreachable = new WeakSet<BrokerLink>()
  /** The cached route of each queue. It is cleared when the metadata changes. */
  readonly #routes = new Map<PartitionQueue, Route>()
  /** The Produce requests that the running `#drain` is building, by broker. Empty at other times. */
  readonly #requests = new Map<ProduceTarget, ProduceRequest>()
  #isDrainScheduled = false
  #isAcquiring = false
  #isClosed = false
  #isSuspended = true
  /** Schedules the next `#drain` at the earliest deadline. */
  readonly #alarm: Alarm

  /**
   * @param onSettled - Releases a batch's buffer space, and its memory if nothing reads it any more.
   * @param onHeldUp - Called when the partition's leader is slower than expected, so that records without a key can go
   *   to another partition.
   */
  constructor(
    cluster: Cluster,
    config: SenderConfig,
    pool: BuilderPool,
    codecs: CodecSet,
    onSettled: (batch: ProducerBatch, isMemoryFree: boolean) => void,
    onHeldUp: (queue: PartitionQueue) => void,
  ) {
    this.#cluster = cluster
    this.#alarm = new Alarm(cluster.ports.clock, () => this.schedule())
    this.#config = config
    this.#onSettled = onSettled
    this.#onHeldUp = onHeldUp
    this.#schemaIds = SchemaIdGuard.of(cluster)
    this.#identities = new IdentitySource(cluster)
    this.#outcomes = new BatchOutcomes(cluster, config, {
      pool,
      codecs,
      identities: this.#identities,
      isClosed: () => this.#isClosed,
      onRequeued: (queue) => this.#active.add(queue),
      onSettled,
      onFailed: (error) => this.transaction?.fail(error),
      onHeldUp,
    })
  }

  /** Marks the queue as having something to send. This is cheap if the queue is already active. */
  activate(queue: PartitionQueue): void {
    this.#active.add(queue)
    this.schedule()
  }

  /** Schedules a `#drain` for the end of the event loop turn. */
  schedule(): void {
    if (this.#isDrainScheduled || this.#isClosed || this.#isSuspended) return
    this.#isDrainScheduled = true
    this.#cluster.ports.clock.endOfTurn(() => {
      this.#isDrainScheduled = false
      if (!this.#isClosed && !this.#isSuspended) this.#drain()
    })
  }

  /**
   * Whether a record that is added to the queue now will be sent soon: its leader is known, can take another request,
   * and is responsive.
   */
  readonly isFree = (queue: PartitionQueue): boolean => {
    const target = this.#routeOf(queue)?.target
    if (target === undefined || queue.isRetrying || queue.isFull(this.#config)) return false
    if (!target.isLate && !this.#unreachable.has(target.link))
      return target.unanswered.length < this.#config.inFlightMax
    // Reconnect to detect when the broker is back, because no batch may be left that would trigger a connection attempt.
    if (target.link.ready === null) this.#connect(target)
    return false
  }

  /**
   * Called after a metadata change.
   *
   * @param hasForgotten - Whether the queues of some partitions were discarded. A new epoch is then needed, because their brokers
   * may still
   *   know the old sequence numbers.
   */
  learned(hasForgotten: boolean): void {
    if (hasForgotten) this.#identities.after(this.#identities.current)
    this.#routes.clear()
    for (const target of this.#targets.values()) if (target.link.isClosed) this.#forget(target)
    this.schedule()
  }

  /** Whether a request for a producer ID is in progress. Only `close` stops it. */
  get isAcquiring(): boolean {
    return this.#isAcquiring
  }

  /** Stops the sender's timer and watchers until `resume`. Call it only while the sender has no batch. */
  suspend(): void {
    this.#isSuspended = true
    this.#alarm.clear()
    for (const target of this.#targets.values()) target.unwatch()
  }

  resume(): void {
    this.#isSuspended = false
    for (const target of this.#targets.values()) target.unwatch = target.link.watch(() => this.schedule())
  }

  close(): void {
    this.#isClosed = true
    this.#identities.close()
    this.#alarm.clear()
    for (const target of this.#targets.values()) target.unwatch()
    this.#targets.clear()
  }

  #drain(): void {
    const nowMs = this.#cluster.ports.clock.monotonicMs()
    const { idempotent, transactions } = this.#config
    if (idempotent && transactions === null && this.#identities.current === null) this.#acquireIdentity()
    this.#cluster.keepFresh(nowMs)
    const requests = this.#requests
    let wakeAtMs = Infinity
    for (;;) {
      for (const queue of this.#active) {
        if (queue.isIdle) this.#active.delete(queue)
        else wakeAtMs = Math.min(wakeAtMs, this.#choose(queue, nowMs))
      }
      if (requests.size === 0) break
      for (const [target, request] of requests) this.#send(target, request)
      requests.clear()
    }
    const { deliveryTimeoutMs } = this.#config
    for (const target of this.#targets.values())
      wakeAtMs = Math.min(wakeAtMs, this.#look(target, nowMs), target.expire(nowMs, deliveryTimeoutMs))
    this.#alarm.set(wakeAtMs)
  }

  /** Marks the broker as late if it is slow to respond. Returns the latest time for the next check. */
  #look(target: ProduceTarget, nowMs: number): number {
    if (target.isLate) return Infinity
    if (nowMs < target.lateAtMs) return target.lateAtMs
    target.isLate = true
    for (const queue of this.#active) if (this.#routeOf(queue)?.target === target) this.#onHeldUp(queue)
    return Infinity
  }

  /** Adds the queue's next batch to its leader's request if the batch may be sent. Returns the latest time for the next check. */
  #choose(queue: PartitionQueue, nowMs: number): number {
    const { deliveryTimeoutMs, idempotent, lingerMs } = this.#config
    this.#outcomes.expire(queue, nowMs)
    const expiresAtMs = queue.oldestUnsentAtMs + deliveryTimeoutMs
    if (!this.#schemaIds.mayProduce()) return expiresAtMs
    const { generation } = this.#cluster
    if (queue.generation !== generation) {
      if (queue.inFlightCount > 0) return expiresAtMs
      queue.forgetIdentity(generation)
    }
    if (this.transaction !== null) {
      if (!this.transaction.admit(queue)) return expiresAtMs
    } else if (idempotent && queue.needsIdentity && !this.#giveIdentity(queue)) return expiresAtMs
    if (queue.isFull(this.#config)) return expiresAtMs
    const batch = queue.next({ nowMs, lingerMs, isFlushing: this.isFlushing }, idempotent)
    if (batch === null) {
      if (queue.notBeforeMs > nowMs) return Math.min(queue.notBeforeMs, expiresAtMs)
      const lingersUntilMs = lingerMs > 0 ? queue.oldestUnsentAtMs + lingerMs : Infinity
      return lingersUntilMs > nowMs ? Math.min(expiresAtMs, lingersUntilMs) : expiresAtMs
    }
    const route = this.#routeOf(queue)
    if (route === null) {
      this.#outcomes.postpone(queue, 1, noLeader(queue))
      this.#cluster.metadata.updateSoon('no leader')
      return Math.min(queue.notBeforeMs, expiresAtMs)
    }
    // Check the schema IDs again. Looking up the partition's leader may have revealed a new topic ID, which suggests that the
    // cluster was wiped and restarted.
    if (!this.#schemaIds.mayProduce()) return expiresAtMs
    const { target } = route
    const ready = target.link.ready
    if (ready === null) {
      this.#connect(target)
      return expiresAtMs
    }
    if (batch.requiredChecks !== 0 && !ready.serves('ChangeKeys')) {
      this.#outcomes.fail(queue, batch, conditionsUnsupported(batch))
      return nowMs
    }
    const throttleMs = ready.throttleMs()
    if (throttleMs > 0) return Math.min(nowMs + throttleMs, expiresAtMs)
    if (ready.channel.isCongested) return expiresAtMs
    let request = this.#requests.get(target)
    if (request === undefined) {
      if (target.unanswered.length >= this.#config.inFlightMax) return expiresAtMs
      request = new ProduceRequest()
      this.#requests.set(target, request)
    }
    // A request holds one batch per partition. Further batches go into the next round of `#drain`.
    if (request.hasRoomFor(batch)) request.add(queue, batch, route.topicId)
    return expiresAtMs
  }

  #routeOf(queue: PartitionQueue): Route | null {
    return this.#routes.get(queue) ?? this.#findRoute(queue)
  }

  #findRoute(queue: PartitionQueue): Route | null {
    const { topic, partition } = queue
    const info = this.#cluster.findTopic(topic)
    const link = this.#cluster.findLeaderLink(topic, partition, 'requests')
    if (info === null || link === null) return null
    let target = this.#targets.get(link)
    if (target === undefined) {
      link.carriesRecords = true
      target = new ProduceTarget(link)
      target.unwatch = link.watch(() => this.schedule())
      this.#targets.set(link, target)
    }
    const route = { target, topicId: info.topicId }
    queue.belongsTo(info.topicId)
    this.#schemaIds.noteTopic(topic, info.topicId)
    this.#routes.set(queue, route)
    return route
  }

  #connect(target: ProduceTarget): void {
    if (target.connectingSinceMs < Infinity) return
    target.connectingSinceMs = this.#cluster.ports.clock.monotonicMs()
    target.link.connect().then(
      () => {
        target.connectingSinceMs = Infinity // The link's watcher schedules the next drain.
        target.isLate = false
        this.#unreachable.delete(target.link)
      },
      (error: unknown) => {
        target.connectingSinceMs = Infinity
        this.#forget(target)
        if (this.#isClosed) return
        this.#unreachable.add(target.link)
        this.#cluster.outageLog.warn('Cannot reach the leader of a partition; retrying', {
          event: 'client.leader_unreachable',
          error: toError(error),
        })
        this.#cluster.metadata.updateSoon('request failed')
        for (const queue of this.#active)
          if (this.#findRoute(queue)?.target.link === target.link)
            this.#outcomes.postpone(queue, 1, toError(error))
        this.schedule()
      },
    )
  }

  #forget(target: ProduceTarget): void {
    target.unwatch()
    this.#targets.delete(target.link)
    this.#routes.clear()
  }

  #send(target: ProduceTarget, request: ProduceRequest): void {
    const ready = target.link.ready!
    const { acks, idempotent } = this.#config
    request.forEach(({ queue, batch }) => {
      queue.sent(batch, idempotent)
      this.#seal(batch)
    })
    const { requestTimeoutMs } = this.#cluster.config
    const { transaction } = this
    const ackWaitMs = Math.ceil(requestTimeoutMs * ACK_WAIT_SHARE)
    const body = request.body(WIRE_ACKS[acks], ackWaitMs, transaction?.transactionalId ?? null)
    try {
      request.checkSize()
      const versionMax = Math.min(request.versionMax, transaction?.produceVersionMax ?? Infinity)
      const version = ready.version('Produce', versionMax)
      if (acks === 0) {
        ready.channel.send('Produce', version, body)
        // Batches that the connection has accepted count as delivered. Their offsets stay unknown, because no response
        // follows.
        request.forEach(({ queue, batch }) => this.#outcomes.written(queue, batch, NO_OFFSET, NO_OFFSET))
      } else {
        const sentAtMs = this.#cluster.ports.clock.monotonicMs()
        const unanswered = new UnansweredRequest(target, ready, request, sentAtMs, this.#finished)
        ready.channel.start('Produce', version, body, requestTimeoutMs, unanswered)
        target.sent(unanswered)
        transaction?.requestSent()
      }
    } catch (thrown) {
      this.#outcomes.requestFailed(request, target.link.requestError(toError(thrown)))
    }
  }

  /** Called when a request has received its response or has failed. */
  readonly #finished = (
    unanswered: UnansweredRequest,
    answer: ProduceAnswer | null,
    error: Error | null,
  ): void => {
    const { target, ready, request } = unanswered
    target.settled(unanswered)
    this.transaction?.requestEnded()
    if (this.#isClosed) return
    if (answer === null) this.#outcomes.requestFailed(request, target.link.requestError(error!))
    else {
      target.isLate = false
      ready.honourThrottle(answer)
      this.#outcomes.handle(answer, request, target.link)
    }
    this.schedule()
  }

  #seal(batch: ProducerBatch): void {
    if (batch.bytes !== null) return
    const { identity, baseSequence } = batch
    batch.bytes = batch.builder.seal({
      codec: this.codec,
      producerId: identity?.producerId,
      producerEpoch: identity?.producerEpoch,
      baseSequence,
      isTransactional: this.transaction !== null,
    })
  }

  #giveIdentity(queue: PartitionQueue): boolean {
    const identity = this.#identities.after(queue.identity)
    if (identity === null) {
      this.#acquireIdentity()
      return false
    }
    for (const batch of queue.startOver(identity)) {
      batch.fail(deliveryUnknown(batch, null))
      this.#onSettled(batch, false)
    }
    return true
  }

  #acquireIdentity(): void {
    if (this.#isAcquiring) return
    this.#isAcquiring = true
    this.#identities.acquire().then(
      () => {
        this.#isAcquiring = false
        this.schedule()
      },
      (thrown: unknown) => {
        this.#isAcquiring = false
        if (!this.#isClosed) this.failAll(toError(thrown))
      },
    )
  }

  /** Fails a batch that has not been sent. */
  fail(queue: PartitionQueue, batch: ProducerBatch, error: Error): void {
    this.#outcomes.fail(queue, batch, error)
  }

  /** Fails all batches that are waiting to be sent. Batches in flight still get their responses. */
  failAll(error: Error): void {
    const queues = [...this.#active]
    // Clear first: failing a batch frees buffer space, and the records that waited for it make their queues active
    // again.
    this.#active.clear()
    for (const queue of queues) for (const batch of queue.unsent()) this.#outcomes.fail(queue, batch, error)
  }
}
