/**
 * The batches of one partition between `send` and acknowledgement: which may be sent next, and what an outcome means
 * for the order and the sequence numbers. A pure state machine: it uses no clock and no network.
 *
 *   open/closed ──take──> in flight ──acknowledged──> gone
 *                 ▲            │ retriable
 *                 └─ retries <─┘         (lowest order first, one at a time)
 *
 * Invariants, for an idempotent producer:
 * - Batches get sequence numbers when they are first sent, without gaps. A batch keeps its numbers in every retry.
 * - While a batch awaits a retry, no other batch of the partition is sent. Retries are sent one by one, in order, each
 *   after all earlier batches have an outcome. So a retry can neither overtake nor be overtaken.
 * - A batch is pipelined behind another only while the leader is sure to know the producer. A leader that does not know
 *   the producer accepts any sequence (KIP-360), and so would accept batch 2 after rejecting batch 1 for lack of
 *   replicas. The first batch under an identity is therefore sent alone until it is acknowledged, and so is the first
 *   after a long idle period.
 * - A batch that has failed permanently leaves a sequence gap, which the broker would reject forever. The partition
 *   then restarts at sequence 0 under a new epoch, once nothing is in flight. The new epoch also fences any requests of
 *   the old epoch that are still in transit.
 * - A batch that may be in the log is never renumbered, because the broker could not recognize it as a duplicate. It
 *   gets a response under its own numbers, or fails with an unknown outcome. So nothing is ever written twice.
 *
 * @see KIP-98 for sequences, KIP-360 for starting over.
 */
import { assert, broken } from '../../base/assert.ts'
import { Deque } from '../../base/deque.ts'
import { NO_CONDITION } from '../../records/append-conditions.ts'
import { setProducerFields } from '../../records/batch-builder.ts'
import type { ProducerBatch, ProducerIdentity } from './producer-batch.ts'

/** Sequence numbers are int32 and wrap around to 0. */
const SEQUENCE_COUNT = 0x8000_0000

/**
 * How long after an acknowledgement the leader is assumed to know the producer, in ms. Brokers remember an idle
 * producer for a day unless there are too many, and a new leader learns of it from the log. Confirming it again costs
 * one round trip.
 */
const KNOWN_MS = 60_000

export interface TakeOptions {
  readonly nowMs: number
  readonly lingerMs: number
  /** Whether a flush is in progress. A batch that could still grow is then sent too. */
  readonly isFlushing: boolean
}

export class PartitionQueue {
  readonly topic: string
  readonly partition: number
  /** The batches that have not been sent yet, oldest first. Only the last one may still accept records. */
  readonly #fresh = new Deque<ProducerBatch>()
  /** The last of `#fresh`, while records may be appended to it. */
  open: ProducerBatch | null = null
  /** The batches that must be sent again, sorted by `order`. */
  readonly #retries: ProducerBatch[] = []
  /** The batches that were sent and have no outcome yet, sorted by `order`. */
  readonly #inFlight: ProducerBatch[] = []
  #nextOrder = 0
  #identity: ProducerIdentity | null = null
  #nextSequence = 0
  /**
   * Whether a sequence number was lost permanently, or the broker has lost the producer's state. No new numbers are
   * then assigned under this identity.
   */
  #isBroken = false
  /**
   * Until this time, the leader is assumed to know the producer ID and epoch. On the monotonic clock; -Infinity before the first
   * acknowledgement under that ID and epoch.
   */
  #knownUntilMs = -Infinity
  #topicId: string | null = null
  /** Nothing is sent before this, on the monotonic clock: the pause before a retry. */
  notBeforeMs = 0
  /** The error that last prevented or rejected a send to this partition; null after an acknowledgement. */
  trouble: Error | null = null
  /**
   * Identifies the cluster that issued the producer ID: the value of `Cluster.generation`, which counts the client's switches to
   * another cluster.
   * @internal
   */
  generation = 0

  constructor(topic: string, partition: number) {
    this.topic = topic
    this.partition = partition
  }

  get inFlightCount(): number {
    return this.#inFlight.length
  }

  /**
   * Whether one more batch in flight would break the ordering guarantee. To recognize a retry of the oldest in-flight
   * batch, a leader must remember every batch sent since, including those that already have an outcome. One connection
   * never carries that many, but the leader may have moved while the previous one is unresponsive.
   */
  isFull({
    idempotent,
    inFlightMax,
  }: {
    readonly idempotent: boolean
    readonly inFlightMax: number
  }): boolean {
    const oldest = this.#inFlight[0]
    const mayFollow = oldest === undefined || (!idempotent && inFlightMax > 1)
    return !mayFollow && this.#nextOrder - oldest.order >= inFlightMax
  }

  /** Whether no batch is waiting to be sent. */
  get isIdle(): boolean {
    return this.#fresh.count === 0 && this.#retries.length === 0
  }

  /** Whether a batch must be sent again before any new batch. */
  get isRetrying(): boolean {
    return this.#retries.length > 0
  }

  get identity(): ProducerIdentity | null {
    return this.#identity
  }

  /** Whether the partition needs a new producer ID or epoch (`startOver`) before its next batch can be sent. */
  get needsIdentity(): boolean {
    if (this.#inFlight.length > 0 || this.isIdle) return false
    if (this.#identity === null) return true
    // If the first batch to retry may already be in the log, keep the epoch for now. That batch is first resent with its old
    // sequence numbers, to learn its outcome.
    return this.#isBroken && this.#retries[0]?.mayBeInLog !== true
  }

  /** Every batch without an outcome. */
  batches(): readonly ProducerBatch[] {
    return [...this.#inFlight, ...this.unsent()]
  }

  /** Every batch that waits to be sent, in the order in which they will be. */
  unsent(): readonly ProducerBatch[] {
    return [...this.#retries, ...this.#fresh]
  }

  add(batch: ProducerBatch): void {
    this.#fresh.push(batch)
    this.open = batch
  }

  /** When the partition's oldest unsent batch was created; Infinity if there is none. */
  get oldestUnsentAtMs(): number {
    return this.#retries[0]?.createdAtMs ?? this.#fresh.peek()?.createdAtMs ?? Infinity
  }

  /** Records the topic's current ID. The leader of a recreated topic knows no producer. */
  belongsTo(topicId: string): void {
    if (topicId !== this.#topicId) this.#knownUntilMs = -Infinity
    this.#topicId = topicId
  }

  /** The batch that may be sent now, or null. It stays in the queue until `sent` is called. */
  next(options: TakeOptions, isIdempotent: boolean): ProducerBatch | null {
    if (options.nowMs < this.notBeforeMs) return null
    const retry = this.#retries[0]
    if (retry !== undefined) return this.#inFlight.length === 0 ? retry : null
    const batch = this.#fresh.peek()
    if (batch === undefined) return null
    // Do not pipeline behind a batch with duplicate checks. A duplicate leaves a sequence gap, after which a later batch whose
    // response is lost could not be confirmed.
    if ((this.#inFlight.at(-1)?.duplicateChecks ?? 0) !== 0) return null
    if (isIdempotent) {
      if (this.#isBroken) return null // The sequence numbering is broken. `needsIdentity` requests a new epoch once nothing is in flight.
      if (this.#inFlight.length > 0 && options.nowMs >= this.#knownUntilMs) return null
    } else if (this.#inFlight.length > 0 && batch.expectedOffset !== NO_CONDITION) {
      return null // Do not pipeline this batch: without sequence numbers, the broker would append it even after rejecting the batch before it.
    }
    if (batch !== this.open || options.isFlushing) return batch
    if (options.lingerMs === 0) return this.#inFlight.length === 0 ? batch : null
    // Compare with the same sum as the linger timer. A difference of the times may round down, and no timer would then fire again.
    return options.nowMs >= batch.createdAtMs + options.lingerMs ? batch : null
  }

  /** Marks the batch that `next` returned as in flight, and assigns its sequence numbers if it has none. */
  sent(batch: ProducerBatch, isIdempotent: boolean): void {
    if (this.#retries[0] === batch) this.#retries.shift()
    else {
      if (this.#fresh.shift() !== batch)
        broken(`Batches of ${this.topic}-${this.partition} were sent out of order`)
      if (this.open === batch) this.open = null
      batch.order = this.#nextOrder++
      if (isIdempotent) this.#number(batch)
    }
    batch.attemptCount++
    this.#inFlight.push(batch)
  }

  /** The batch is in the log. @param nowMs - Monotonic. */
  acknowledged(batch: ProducerBatch, nowMs: number): void {
    remove(this.#inFlight, batch)
    this.#knownUntilMs = nowMs + KNOWN_MS
    this.trouble = null
  }

  /** Queues an in-flight batch to be sent again. */
  retry(batch: ProducerBatch): void {
    remove(this.#inFlight, batch)
    const place = this.#retries.findIndex((other) => other.order > batch.order)
    this.#retries.splice(place < 0 ? this.#retries.length : place, 0, batch)
  }

  /** Removes a batch permanently, whether it is unsent, in flight or awaiting a retry. Its sequence numbers, if it has any, leave a gap. */
  drop(batch: ProducerBatch): void {
    if (!remove(this.#inFlight, batch) && !remove(this.#retries, batch)) this.#dropFresh(batch)
    if (batch.identity !== null && batch.identity === this.#identity) this.#isBroken = true
  }

  /** Replaces a rejected batch with its two parts in the retry list. The parts take over its sequence numbers. */
  replace(batch: ProducerBatch, head: ProducerBatch, tail: ProducerBatch): void {
    remove(this.#inFlight, batch)
    // Give the second part a fractional `order`: the next whole number belongs to the next batch, which may not have been sent yet.
    const nextOrder = [...this.#inFlight, ...this.#retries].reduce(
      (lowest, { order }) => (order > batch.order ? Math.min(lowest, order) : lowest),
      Math.floor(batch.order) + 1,
    )
    head.order = batch.order
    tail.order = (batch.order + nextOrder) / 2
    const place = this.#retries.findIndex((other) => other.order > batch.order)
    this.#retries.splice(place < 0 ? this.#retries.length : place, 0, head, tail)
  }

  /**
   * Whether an earlier batch has no outcome yet or has failed, so that an out-of-order rejection of this batch is expected. There
   * is one exception: a batch that may be in the log, and was resent alone after the sequence numbering broke. Its rejection
   * means that the broker does not recognize it.
   */
  hasGapBefore(batch: ProducerBatch): boolean {
    const isBefore = (other: ProducerBatch): boolean => other.order < batch.order
    if (this.#inFlight.some(isBefore) || this.#retries.some(isBefore)) return true
    return this.#isBroken && !batch.mayBeInLog
  }

  /**
   * Called when the leader has appended one part of a split batch, which proves that it had not appended the original batch. The
   * later parts have not been sent yet, so they are not in the log, and may be renumbered if one of them fails.
   *
   * @internal
   */
  noteNotInLog(original: object): void {
    for (const part of this.#retries) if (part.original === original) part.mayBeInLog = false
  }

  /**
   * Marks the sequence numbering as broken, because the broker has lost the producer's sequence state or has fenced the producer.
   * The partition restarts at sequence 0 when possible.
   */
  lostTrack(): void {
    this.#isBroken = true
  }

  /**
   * Discards the producer ID after the client has moved to another cluster, which can give the same producer ID to another
   * producer. That cluster has received none of the batches, so they can all get new numbers. Nothing may be in flight.
   *
   * @internal
   */
  forgetIdentity(generation: number): void {
    this.generation = generation
    this.#identity = null
    this.notBeforeMs = 0
  }

  /**
   * Renumbers all batches that await a retry, from 0 under `identity`.
   *
   * @returns The batches that may be in the log and follow one that is not. They can neither be renumbered nor get a
   *   conclusive response. They are dropped here, and the caller fails them with an unknown outcome.
   */
  startOver(identity: ProducerIdentity): readonly ProducerBatch[] {
    assert(
      this.#inFlight.length === 0,
      `Sequence numbers of ${this.topic}-${this.partition} changed in flight`,
    )
    const unknown = this.#identity === null ? [] : this.#retries.filter((batch) => batch.mayBeInLog)
    for (const batch of unknown) remove(this.#retries, batch)
    this.#identity = identity
    this.#nextSequence = 0
    this.#isBroken = false
    this.#knownUntilMs = -Infinity
    for (const batch of this.#retries) {
      this.#number(batch)
      if (batch.bytes !== null) {
        const { producerId, producerEpoch } = identity
        setProducerFields(batch.bytes, producerId, producerEpoch, batch.baseSequence)
      }
    }
    return unknown
  }

  #number(batch: ProducerBatch): void {
    if (this.#identity === null) broken(`Batch of ${this.topic}-${this.partition} sent without a producer ID`)
    batch.identity = this.#identity
    batch.baseSequence = this.#nextSequence
    this.#nextSequence = (this.#nextSequence + batch.recordCount) % SEQUENCE_COUNT
  }

  #dropFresh(batch: ProducerBatch): void {
    for (let left = this.#fresh.count; left > 0; left--) {
      const other = this.#fresh.shift()!
      if (other !== batch) this.#fresh.push(other)
    }
    if (this.open === batch) this.open = null
  }
}

function remove(batches: ProducerBatch[], batch: ProducerBatch): boolean {
  const place = batches.indexOf(batch)
  if (place === 0)
    batches.shift() // The usual case. `splice` would allocate an array.
  else if (place > 0) batches.splice(place, 1)
  return place >= 0
}
