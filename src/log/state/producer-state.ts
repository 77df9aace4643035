/**
 * The idempotent producers of one partition, used to detect duplicate batches and sequence gaps.
 *
 * Each producer id has an epoch, and the sequence, offset and timestamp of its last five batches in that epoch. A
 * client may have five requests in flight and retry them in any order (docs/development/faults.md TX-2).
 *
 * Invariants (P1, P2):
 * - The state is a function of the batches passed to `update`, on every replica and after every recovery. Eviction
 *   depends only on offsets. Expiry by time is the one exception.
 * - `check` changes nothing, and the caller applies the batch in the same event loop turn (TX-3).
 * - Sequences wrap from 2^31 - 1 to 0.
 *
 * Data plane: a batch allocates nothing unless its producer is new.
 *
 * @see KIP-98, KIP-360 (a producer whose state was lost may continue at any sequence).
 */
import { isControl, isTransactional, NO_SEQUENCE, type BatchHeader } from '../../records/batch-header.ts'
import { replacesMarker } from '../../records/batch-filter.ts'
import type { MarkerOutcome } from '../../records/control-batch.ts'
import type { AbortedTransaction } from '../transactions/aborted-transactions.ts'
import { OpenTransactions } from '../transactions/open-transactions.ts'

/** The number of batches remembered per producer, which is the most requests that an idempotent Kafka client has in flight. */
export const BATCHES_KEPT = 5

/** Each eviction removes one tenth of the producer limit, so that its scan runs rarely. */
const EVICTED_SHARE = 10
const SEQUENCE_MAX = 2 ** 31 - 1
const EPOCH_MAX = 2 ** 15 - 1

export type SequenceError =
  | 'OUT_OF_ORDER_SEQUENCE_NUMBER'
  | 'INVALID_PRODUCER_EPOCH'
  | 'INVALID_TXN_STATE'
  | 'TRANSACTION_COORDINATOR_FENCED'

/** A coordinator's request to end a transaction in one partition. */
export interface TransactionMarker {
  readonly producerId: number
  readonly producerEpoch: number
  readonly coordinatorEpoch: number
  readonly isCommit: boolean
  /** From version 2, a marker has a higher producer epoch than the transaction that it ends (KIP-890). */
  readonly transactionVersion: number
}

export type ProducerCheck =
  | { readonly kind: 'new' }
  | {
      readonly kind: 'duplicate'
      readonly baseOffset: number
      readonly lastOffset: number
      readonly timestampMs: number
    }
  | { readonly kind: 'refused'; readonly error: SequenceError; readonly message: string }

export interface BatchMetadata {
  readonly lastSequence: number
  readonly lastOffset: number
  /** The last offset minus the base offset, which equals the sequence delta. */
  readonly offsetDelta: number
  readonly timestampMs: number
}

const NEW: ProducerCheck = { kind: 'new' }

/** One producer. Its batches are stored as flat numbers in a ring, so only the first five allocate. */
export class ProducerEntry {
  readonly producerId: number
  epoch: number
  coordinatorEpoch = -1
  /** First offset of its open transaction, or -1. */
  transactionFirstOffset = -1
  /** The offset of its last batch or marker. Eviction removes the lowest first. */
  lastOffset = -1
  /** The timestamp of its last batch or marker, or -1. */
  lastTimestampMs = -1
  /** The monotonic time of its last append, or of startup. It is not replicated or stored. */
  lastSeenMs: number
  /** @internal The user whose per-user producer limit this producer counts against on this broker, or null. Not replicated or stored. */
  owner: string | null = null
  count = 0
  /** The ring of batches, four numbers each. It grows on demand, because in a log with very many producers most write only once. */
  #fields = [NaN, NaN, NaN, NaN]
  /** The slot of the oldest batch. It is 0 until `#fields` has its full size. */
  #oldest = 0

  constructor(producerId: number, epoch: number, nowMs: number) {
    this.producerId = producerId
    this.epoch = epoch
    this.lastSeenMs = nowMs
  }

  lastSequenceAt(index: number): number {
    return this.#fields[this.#positionOf(index)]!
  }

  get lastSequence(): number {
    return this.count === 0 ? -1 : this.lastSequenceAt(this.count - 1)
  }

  batchAt(index: number): BatchMetadata {
    const at = this.#positionOf(index)
    return {
      lastSequence: this.#fields[at]!,
      lastOffset: this.#fields[at + 1]!,
      offsetDelta: this.#fields[at + 2]!,
      timestampMs: this.#fields[at + 3]!,
    }
  }

  push(lastSequence: number, lastOffset: number, offsetDelta: number, timestampMs: number): void {
    if (this.count < BATCHES_KEPT) this.count++
    else this.#oldest = (this.#oldest + 1) % BATCHES_KEPT
    const at = this.#positionOf(this.count - 1)
    if (at === this.#fields.length) this.#fields = this.#fields.concat(NaN, NaN, NaN, NaN)
    this.#fields[at] = lastSequence
    this.#fields[at + 1] = lastOffset
    this.#fields[at + 2] = offsetDelta
    this.#fields[at + 3] = timestampMs
  }

  /** Whether one of the retained batches ends at `lastOffset`. */
  remembers(lastOffset: number): boolean {
    for (let index = 0; index < this.count; index++)
      if (this.#fields[this.#positionOf(index) + 1] === lastOffset) return true
    return false
  }

  /** Index of the batch with these sequences, or -1. */
  find(lastSequence: number, offsetDelta: number): number {
    for (let index = this.count - 1; index >= 0; index--) {
      const at = this.#positionOf(index)
      if (this.#fields[at] === lastSequence && this.#fields[at + 2] === offsetDelta) return index
    }
    return -1
  }

  #positionOf(index: number): number {
    return ((this.#oldest + index) % BATCHES_KEPT) * 4
  }
}

export class ProducerState {
  readonly transactions = new OpenTransactions()
  readonly #entries = new Map<number, ProducerEntry>()
  /** The number of producers that count against each user's per-user limit. Users without any have no entry. */
  #countsByOwner: Map<string, number> | null = null
  #countMax: number

  constructor(countMax: number) {
    this.#countMax = countMax
  }

  get count(): number {
    return this.#entries.size
  }

  set countMax(countMax: number) {
    this.#countMax = countMax
    this.#evict()
  }

  entries(): IterableIterator<ProducerEntry> {
    return this.#entries.values()
  }

  find(producerId: number): ProducerEntry | undefined {
    return this.#entries.get(producerId)
  }

  /** @internal The number of this log's producers that count against each user's per-user limit. */
  countsByOwner(): Iterable<readonly [owner: string, count: number]> {
    return this.#countsByOwner ?? []
  }

  /** @internal Counts a producer against a user's per-user limit. Returns false if the producer is unknown or already counts for a user. */
  claim(producerId: number, owner: string): boolean {
    const entry = this.#entries.get(producerId)
    if (entry?.owner !== null) return false
    entry.owner = owner
    this.#countsByOwner ??= new Map()
    this.#countsByOwner.set(owner, (this.#countsByOwner.get(owner) ?? 0) + 1)
    return true
  }

  /** Validates a batch that the leader is about to append. Changes nothing. */
  check(header: BatchHeader): ProducerCheck {
    if (header.producerId < 0) return NEW
    const entry = this.#entries.get(header.producerId)
    if (entry === undefined) return NEW
    if (header.producerEpoch < entry.epoch) {
      return rejected(
        'INVALID_PRODUCER_EPOCH',
        `Cannot append a batch of producer ${header.producerId}: epoch is ${header.producerEpoch}, expected ${entry.epoch} or more`,
      )
    }
    // Skip the sequence check for transaction markers and the group coordinator's transactional offset commits, which have no
    // sequence numbers.
    if (isControl(header.attributes) || header.baseSequence === NO_SEQUENCE) return NEW
    const check = this.#checkSequence(header, entry)
    if (check !== NEW || entry.transactionFirstOffset < 0 || isTransactional(header.attributes)) return check
    return rejected(
      'INVALID_TXN_STATE',
      `Cannot append a non-transactional batch of producer ${header.producerId}: its transaction from offset ${entry.transactionFirstOffset} is open`,
    )
  }

  /** Fences markers of an earlier transaction or coordinator (docs/development/faults.md T4). A repeated marker passes and ends nothing. */
  checkMarker({
    producerId,
    producerEpoch,
    coordinatorEpoch,
    transactionVersion,
  }: TransactionMarker): ProducerCheck {
    const entry = this.#entries.get(producerId)
    if (entry === undefined) return NEW
    const mustBump = transactionVersion >= 2 && entry.transactionFirstOffset >= 0 && entry.epoch < EPOCH_MAX
    const epochMin = mustBump ? entry.epoch + 1 : entry.epoch
    if (producerEpoch < epochMin) {
      return rejected(
        'INVALID_PRODUCER_EPOCH',
        `Cannot append a marker of producer ${producerId}: epoch is ${producerEpoch}, expected ${epochMin} or more`,
      )
    }
    if (coordinatorEpoch >= entry.coordinatorEpoch) return NEW
    return rejected(
      'TRANSACTION_COORDINATOR_FENCED',
      `Cannot append a marker of producer ${producerId}: coordinator epoch is ${coordinatorEpoch}, expected ${entry.coordinatorEpoch} or more`,
    )
  }

  #checkSequence(header: BatchHeader, entry: ProducerEntry): ProducerCheck {
    if (header.producerEpoch > entry.epoch) {
      return header.baseSequence === 0
        ? NEW
        : rejected(
            'OUT_OF_ORDER_SEQUENCE_NUMBER',
            `Cannot append the first batch of epoch ${header.producerEpoch} of producer ${header.producerId}: sequence is ${header.baseSequence}, expected 0`,
          )
    }
    const expected = entry.count === 0 ? 0 : nextSequence(entry.lastSequence)
    if (header.baseSequence === expected) return NEW
    const index = entry.find(lastSequenceOf(header), header.lastOffsetDelta)
    if (index >= 0) {
      const { lastOffset, offsetDelta, timestampMs } = entry.batchAt(index)
      return { kind: 'duplicate', baseOffset: lastOffset - offsetDelta, lastOffset, timestampMs }
    }
    return rejected(
      'OUT_OF_ORDER_SEQUENCE_NUMBER',
      `Cannot append a batch of producer ${header.producerId}: sequence is ${header.baseSequence}, expected ${expected}`,
    )
  }

  /**
   * Applies an appended batch.
   *
   * @param baseOffset - The assigned offset; `header` may predate the assignment.
   * @param nowMs - Monotonic ms, for expiry only.
   * @param marker - The content of the batch, if it is a transaction marker.
   * @returns The transaction that the batch aborts, if any.
   */
  update(
    header: BatchHeader,
    baseOffset: number,
    nowMs: number,
    marker: MarkerOutcome | null = null,
  ): AbortedTransaction | null {
    if (header.producerId < 0) {
      if (replacesMarker(header)) this.forgetTransactions(baseOffset + header.lastOffsetDelta)
      return null
    }
    let entry = this.#entries.get(header.producerId)
    const isNew = entry === undefined
    if (entry === undefined) {
      entry = new ProducerEntry(header.producerId, header.producerEpoch, nowMs)
      this.#entries.set(header.producerId, entry)
    } else if (header.producerEpoch > entry.epoch) {
      entry.epoch = header.producerEpoch
      entry.count = 0
    }
    const lastOffset = baseOffset + header.lastOffsetDelta
    entry.lastSeenMs = nowMs
    entry.lastOffset = lastOffset
    entry.lastTimestampMs = header.maxTimestamp
    let aborted: AbortedTransaction | null = null
    if (isControl(header.attributes)) aborted = this.#endTransaction(entry, lastOffset, marker)
    else {
      if (isTransactional(header.attributes) && entry.transactionFirstOffset < 0) {
        entry.transactionFirstOffset = baseOffset
        this.transactions.begin(baseOffset)
      }
      if (header.baseSequence !== NO_SEQUENCE)
        entry.push(lastSequenceOf(header), lastOffset, header.lastOffsetDelta, header.maxTimestamp)
    }
    if (isNew) this.#evict()
    return aborted
  }

  /** Ends all open transactions without a marker, because the log no longer has the batches up to `offset` that ended them. */
  forgetTransactions(offset: number): void {
    if (this.transactions.firstOpenOffset === Infinity) return
    for (const entry of this.#entries.values()) this.#endTransaction(entry, offset, null)
  }

  #endTransaction(
    entry: ProducerEntry,
    lastOffset: number,
    marker: MarkerOutcome | null,
  ): AbortedTransaction | null {
    if (marker !== null) entry.coordinatorEpoch = marker.coordinatorEpoch
    const { producerId, transactionFirstOffset: firstOffset } = entry
    if (firstOffset < 0) return null
    entry.transactionFirstOffset = -1
    this.transactions.end(firstOffset, lastOffset)
    if (marker?.verdict !== 'abort') return null
    const lastStableOffset = Math.min(this.transactions.firstOpenOffset, lastOffset + 1)
    return { producerId, firstOffset, lastOffset, lastStableOffset }
  }

  /** Adds an entry from a snapshot. */
  restore(entry: ProducerEntry): void {
    this.#entries.set(entry.producerId, entry)
  }

  /**
   * Removes the producers that have been idle for `expirationMs` and have no open transaction. @returns Their number.
   */
  expire(nowMs: number, expirationMs: number): number {
    let expired = 0
    for (const entry of this.#entries.values()) {
      if (nowMs - entry.lastSeenMs < expirationMs || entry.transactionFirstOffset >= 0) continue
      this.#remove(entry)
      expired++
    }
    return expired
  }

  #evict(): void {
    if (this.#entries.size <= this.#countMax) return
    const byAge = [...this.#entries.values()].sort((a, b) => a.lastOffset - b.lastOffset)
    const goal = this.#countMax - Math.floor(this.#countMax / EVICTED_SHARE)
    for (const entry of byAge) {
      if (this.#entries.size <= goal) break
      if (entry.transactionFirstOffset < 0) this.#remove(entry)
    }
  }

  #remove({ producerId, owner }: ProducerEntry): void {
    this.#entries.delete(producerId)
    if (owner === null) return
    const count = this.#countsByOwner!.get(owner)! - 1
    if (count === 0) this.#countsByOwner!.delete(owner)
    else this.#countsByOwner!.set(owner, count)
  }
}

function nextSequence(sequence: number): number {
  return sequence === SEQUENCE_MAX ? 0 : sequence + 1
}

/** The sequence of a batch's last record, which wraps to 0 after 2^31 - 1. */
function lastSequenceOf({ baseSequence, lastOffsetDelta }: BatchHeader): number {
  return baseSequence > SEQUENCE_MAX - lastOffsetDelta
    ? lastOffsetDelta - (SEQUENCE_MAX - baseSequence) - 1
    : baseSequence + lastOffsetDelta
}

function rejected(error: SequenceError, message: string): ProducerCheck {
  return { kind: 'refused', error, message }
}
