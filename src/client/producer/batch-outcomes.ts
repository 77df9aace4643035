/**
 * Decides what happens to a batch after a Produce response, a failed request or its delivery timeout: it is acknowledged, retried,
 * split or failed. Hot path per request.
 */
import { errorCode } from '../../protocol/errors.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import { ChannelError } from '../../rpc/client-channel.ts'
import { backoffMs } from '../../base/backoff.ts'
import type { BrokerLink } from '../cluster/broker-link.ts'
import { NO_CONDITION, parseKeyConflict, PARTITIONS_ADDED } from '../../records/append-conditions.ts'
import { reportAddedPartitions } from './key-routes.ts'
import { splitBatch } from './batch-split.ts'
import type { BuilderPool } from './builder-pool.ts'
import { brokerError, ClientError } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import {
  deliveryDenied,
  deliveryTimedOut,
  deliveryUnknown,
  describeBatch,
  noteFailure,
} from './delivery-errors.ts'
import type { PartitionQueue } from './partition-queue.ts'
import { produceOutcome } from './produce-outcome.ts'
import type { PartitionAnswer, ProduceAnswer, SentBatch, ProduceRequest } from './produce-request.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { IdentitySource } from './producer-identity.ts'
import type { ProducerConfig } from './producer-options.ts'
import { isDenial } from '../cluster/denial.ts'
import {
  isMisplaced,
  conditionError,
  findRefusedRecords,
  KeyConflictError,
  successorError,
} from './condition-errors.ts'
import { successorsOf } from './send-conditions.ts'
import { parseOverLimit } from '../../records/job-names.ts'
import { parseDuplicates } from '../../records/record-ids.ts'

export const NO_OFFSET = -1
const TOPIC_DENIED = errorCode('TOPIC_AUTHORIZATION_FAILED')

type OutcomeConfig = Pick<
  ProducerConfig<never, never>,
  'acks' | 'deliveryTimeoutMs' | 'idempotent' | 'transactions'
>

interface OutcomePorts {
  readonly pool: BuilderPool
  readonly codecs: CodecSet
  readonly identities: IdentitySource
  readonly isClosed: () => boolean
  /** The queue has a batch to send again. */
  readonly onRequeued: (queue: PartitionQueue) => void
  readonly onSettled: (batch: ProducerBatch, isMemoryFree: boolean) => void
  readonly onFailed: (error: Error) => void
  readonly onHeldUp: (queue: PartitionQueue) => void
}

export class BatchOutcomes {
  readonly #cluster: Cluster
  readonly #config: OutcomeConfig
  readonly #ports: OutcomePorts
  readonly #denied = new WeakSet<ProducerBatch>()

  constructor(cluster: Cluster, config: OutcomeConfig, ports: OutcomePorts) {
    this.#cluster = cluster
    this.#config = config
    this.#ports = ports
  }

  requestFailed(request: ProduceRequest, error: Error): void {
    request.forEach(({ queue, batch }) => this.#unanswered(queue, batch, error))
    if (error instanceof ClientError && error.retriable) this.#cluster.metadata.updateSoon('request failed')
  }

  handle(answer: ProduceAnswer, request: ProduceRequest, link: BrokerLink): void {
    let wrongLeaderCount = 0
    request.match(answer, (sent, one) => {
      if (one?.errorCode === TOPIC_DENIED && this.#retryWithNewToken(sent, link)) return
      if (this.#settle(answer, sent, one)) wrongLeaderCount++
    })
    if (wrongLeaderCount > 0) this.#cluster.metadata.updateSoon('wrong leader', link)
  }

  /** Renews the login token and retries a denied batch, at most once per batch. The connection takes no request until it has logged in. */
  #retryWithNewToken({ queue, batch }: SentBatch, link: BrokerLink): boolean {
    const renewToken = link.ready?.renewToken ?? null
    if (renewToken === null || this.#denied.has(batch)) return false
    this.#denied.add(batch)
    void renewToken()
    this.#again(queue, batch)
    return true
  }

  /** Applies one partition's part of a Produce response to its batch. Returns whether the client should look up the leader again. */
  #settle(answer: ProduceAnswer, sent: SentBatch, one: PartitionAnswer | null): boolean {
    const { queue, batch, topicId } = sent
    if (one === null) {
      const message = `Cannot confirm the write of ${describeBatch(batch)}: it is missing from the response`
      this.#unanswered(queue, batch, new ClientError('CLIENT_PROTOCOL_VIOLATED', message))
      return false
    }
    const asked = { topic: queue.topic, topicId, partition: queue.partition }
    const hasNews = this.#cluster.learnLeader(asked, one.currentLeader, answer.nodeEndpoints)
    return this.#decide(queue, batch, one) && !hasNews
  }

  /** Applies a partition's response to its batch. Returns whether the client should look up the leader again. */
  #decide(queue: PartitionQueue, batch: ProducerBatch, one: PartitionAnswer): boolean {
    const outcome = produceOutcome(one.errorCode)
    const error = (): ClientError =>
      brokerError(`Cannot write ${describeBatch(batch)}`, one.errorCode, one.errorMessage, batch)
    switch (outcome.kind) {
      case 'written':
        if (one.errorCode === 0 && batch.original !== null) queue.noteNotInLog(batch.original)
        this.written(queue, batch, one.errorCode === 0 ? one.baseOffset : NO_OFFSET, one.logAppendTimeMs)
        return false
      case 'too-large':
        this.#tooLarge(queue, batch, error())
        return false
      case 'out-of-order':
        // An out-of-order rejection is expected if an earlier batch is being retried or has failed. In that case, send this batch again.
        if (queue.hasGapBefore(batch)) this.#again(queue, batch)
        else this.#lostTrack(queue, batch, error())
        return false
      case 'fenced':
        this.#ports.identities.abandon(batch.identity)
        this.#lostTrack(queue, batch, error())
        return false
      case 'retriable':
        batch.mayBeInLog ||= outcome.mayBeInLog
        this.#retry(queue, batch, error())
        return outcome.isAboutLeader
      case 'final':
        if (this.#settleDuplicates(queue, batch, one)) return false
        batch.mayBeInLog ||= outcome.mayBeInLog
        this.#refused(
          queue,
          batch,
          one,
          conditionError(batch, one.errorMessage, this.#config.idempotent) ?? error(),
        )
        return false
    }
  }

  /**
   * Resolves the records that a response names as duplicates, and sends the other records again. A record that repeats the ID of
   * an earlier record in the same batch is resent after those records, and the broker then reports it as a duplicate.
   *
   * @returns False if the response is about something else, or the batch cannot be divided.
   */
  #settleDuplicates(queue: PartitionQueue, batch: ProducerBatch, one: PartitionAnswer): boolean {
    const named = parseDuplicates(one)
    if (named.size === 0 || batch.hasOutcome || batch.isAtomic || batch.expectedOffset !== NO_CONDITION)
      return false
    let duplicates = batch
    if (named.size < batch.recordCount) {
      // The batch is certainly not in the log. If the leader had appended an earlier attempt, it would have recognized this one
      // as a retry. It will also reject any attempt that is still in transit.
      batch.mayBeInLog = false
      const parts = splitBatch(batch, this.#ports.pool, this.#ports.codecs, (index) => !named.has(index))
      queue.replace(batch, parts[0], parts[1])
      this.#ports.onRequeued(queue)
      duplicates = parts[1]
    }
    const originals = [...named.values()].filter((original) => original !== null)
    if (originals.length !== duplicates.recordCount) return duplicates !== batch
    queue.drop(duplicates)
    duplicates.settleAsDuplicates(originals)
    this.#ports.onSettled(duplicates, false)
    return true
  }

  /**
   * Fails a rejected batch. Independent sends with key conditions share a batch, so after a key conflict only the conflicting
   * records fail. The same holds for named jobs that exceed a limit.
   */
  #refused(queue: PartitionQueue, batch: ProducerBatch, one: PartitionAnswer, error: ClientError): void {
    if (one.errorMessage?.endsWith(PARTITIONS_ADDED) === true)
      reportAddedPartitions(this.#cluster, batch.topic)
    if (isMisplaced(error)) this.#cluster.refreshSoon()
    const isDivisible = !batch.isAtomic && this.#config.transactions === null && !batch.hasOutcome
    const firstIndex =
      error instanceof KeyConflictError
        ? parseKeyConflict(one.errorMessage!)!.index
        : parseOverLimit(one.errorMessage)
    const conflicts =
      isDivisible && firstIndex !== null ? findRefusedRecords(firstIndex, one, batch.recordCount) : null
    if (conflicts === null || conflicts.size === 0 || conflicts.size === batch.recordCount) {
      this.fail(queue, batch, error)
      return
    }
    batch.mayBeInLog = false
    const [rest, refused] = splitBatch(
      batch,
      this.#ports.pool,
      this.#ports.codecs,
      (index) => !conflicts.has(index),
    )
    queue.replace(batch, rest, refused)
    this.#ports.onRequeued(queue)
    this.fail(
      queue,
      refused,
      conditionError(refused, one.errorMessage, this.#config.idempotent) ??
        brokerError(`Cannot write ${describeBatch(refused)}`, one.errorCode, one.errorMessage, refused),
    )
  }

  /** Handles a batch that got no response. The request may still have reached the broker. */
  #unanswered(queue: PartitionQueue, batch: ProducerBatch, error: Error): void {
    const wasSent = !(error.cause instanceof ChannelError) || error.cause.wasSent
    batch.mayBeInLog ||= wasSent
    if (error instanceof ClientError && error.retriable && !this.#ports.isClosed())
      this.#retry(queue, batch, error)
    else this.fail(queue, batch, error)
  }

  written(queue: PartitionQueue, batch: ProducerBatch, baseOffset: number, appendTimeMs: number): void {
    queue.acknowledged(batch, this.#cluster.ports.clock.monotonicMs())
    if (!batch.hasOutcome) {
      const counters = this.#cluster.monitor.counters.producer
      counters.records += batch.recordCount
      counters.batches++
      counters.bytes += batch.sizeBytes
    }
    batch.settle(baseOffset, appendTimeMs)
    // Reuse the batch's memory only if this was its only attempt. The response then proves that the broker has read the whole
    // batch, so no socket still refers to the memory.
    this.#ports.onSettled(batch, this.#config.acks !== 0 && batch.attemptCount === 1)
  }

  #retry(queue: PartitionQueue, batch: ProducerBatch, cause: ClientError): void {
    batch.lastFailure = cause
    const nowMs = this.#cluster.ports.clock.monotonicMs()
    if (nowMs - batch.createdAtMs >= this.#config.deliveryTimeoutMs) {
      this.fail(queue, batch, deliveryTimedOut(batch, this.#config.deliveryTimeoutMs))
      return
    }
    this.#again(queue, batch)
    this.postpone(queue, batch.attemptCount, cause)
  }

  #again(queue: PartitionQueue, batch: ProducerBatch): void {
    if (batch.predecessorFailure !== null && !batch.mayBeInLog) {
      this.fail(queue, batch, batch.predecessorFailure)
      return
    }
    queue.retry(batch)
    this.#ports.onRequeued(queue)
  }

  /** Handles a batch whose sequence or epoch the broker rejects although no earlier batch is missing. */
  #lostTrack(queue: PartitionQueue, batch: ProducerBatch, cause: ClientError): void {
    queue.lostTrack()
    // Fail the batch of a transactional producer. Recovering needs a new epoch, which only its coordinator may issue.
    if (this.#config.transactions !== null) this.fail(queue, batch, cause)
    else if (!batch.mayBeInLog) this.#again(queue, batch)
    else this.fail(queue, batch, deliveryUnknown(batch, cause))
  }

  /**
   * Splits a batch that is too large into halves, even if it may be in the log, as any batch may after a leader change. The
   * halves then keep its sequence numbers and are never renumbered. If the batch was written after all, under a higher limit, the
   * leader rejects the halves as out of sequence.
   */
  #tooLarge(queue: PartitionQueue, batch: ProducerBatch, error: ClientError): void {
    if (batch.recordCount < 2 || batch.isAtomic || batch.hasOutcome) {
      this.fail(queue, batch, error)
      return
    }
    if (batch.predecessorFailure !== null) {
      // Fail the batch instead of splitting it, because the batch that it had to follow has failed. Its halves must not be sent,
      // so no response can show whether an earlier attempt was written.
      this.fail(queue, batch, batch.mayBeInLog ? deliveryUnknown(batch, error) : error)
      return
    }
    const [head, tail] = splitBatch(
      batch,
      this.#ports.pool,
      this.#ports.codecs,
      (index) => index < batch.recordCount >> 1,
    )
    if (batch.mayBeInLog && this.#config.idempotent) head.original = tail.original = batch.original ?? {}
    queue.replace(batch, head, tail)
    this.#ports.onRequeued(queue)
  }

  fail(queue: PartitionQueue, batch: ProducerBatch, error: Error): void {
    // Skip a batch with an expected offset that has already failed together with its predecessor. The caller's list of batches
    // may still include it.
    if (batch.predecessorFailure !== null && !queue.batches().includes(batch)) return
    const successors = successorsOf(queue, batch)
    const unsent = new Set(successors.length === 0 ? [] : queue.unsent())
    const failed = [batch]
    for (const successor of successors) {
      successor.predecessorFailure ??= successorError(successor, error)
      if (unsent.has(successor) && !successor.mayBeInLog) failed.push(successor)
    }
    // Drop all failed batches before reporting them as settled. Settling admits waiting records, which must neither join nor
    // follow a failed batch.
    for (const each of failed) {
      queue.drop(each)
      each.fail(each === batch ? error : each.predecessorFailure!)
    }
    for (const each of failed) {
      this.#ports.onFailed(error)
      this.#ports.onSettled(each, false)
    }
  }

  /** Fails the unsent batches whose delivery timeout has passed. The deadline is computed exactly as for the sender's timer. */
  expire(queue: PartitionQueue, nowMs: number): void {
    if (nowMs < queue.oldestUnsentAtMs + this.#config.deliveryTimeoutMs) return
    for (const batch of queue.unsent()) {
      if (nowMs < batch.createdAtMs + this.#config.deliveryTimeoutMs) break
      this.fail(queue, batch, deliveryTimedOut(batch, this.#config.deliveryTimeoutMs, queue.trouble))
    }
  }

  /** Pauses sending to the partition, with a backoff that grows with `failureCount`. If access is denied, its waiting batches fail. */
  postpone(queue: PartitionQueue, failureCount: number, cause: Error): void {
    const denial = isDenial(cause) ? cause : this.#cluster.findDenial(queue.topic)
    if (denial !== null)
      for (const batch of queue.unsent()) this.fail(queue, batch, deliveryDenied(batch, denial))
    const { clock, random } = this.#cluster.ports
    const nowMs = clock.monotonicMs()
    queue.notBeforeMs = nowMs + backoffMs(this.#cluster.config.backoff, failureCount, random)
    this.#cluster.monitor.retrying('produce', failureCount, cause)
    noteFailure(queue, cause, nowMs, this.#cluster.outageLog)
    this.#ports.onHeldUp(queue)
  }
}
