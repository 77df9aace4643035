/**
 * The consumer's state for one assigned partition: its position, its prefetched records, and any pause, backoff or
 * error.
 *
 * Invariants:
 * - `position <= fetchOffset`. The records between the two offsets are buffered in `chunks`.
 * - `generation` increases whenever the position jumps (a seek or an offset reset), so that the response to an earlier
 *   fetch is recognized and dropped.
 */
import { Deque } from '../../base/deque.ts'
import type { Cancel } from '../../env/index.ts'
import type { ClientError, ErrorLocation } from '../client-error.ts'
import type { ConsumerBatch, StartPosition } from './consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { UnfinishedRecord } from '../monitor-types.ts'
import type { FetchedChunk } from './fetched-chunk.ts'
import { Deferral } from './deferral.ts'
import { epochAt } from '../../records/leader-epochs.ts'
import { OffsetGuess } from './offset-guess.ts'
import { ReadSource } from './read-source.ts'

/** The value of an offset field, such as `position`, while the offset is not known yet. */
export const UNKNOWN = -1
/** The value of `inFlightGeneration` while no fetch is in flight for the partition. */
export const NOT_IN_FLIGHT = -1

/**
 * The position at which reading started, or to which a seek or an offset reset last moved it. Each move creates a new
 * object, so comparing the objects detects even a seek to the same offset.
 */
export interface Origin {
  /** The position right after the move. No record below this offset has been delivered since the move. */
  readonly offset: number
  /** Whether the position was moved by an automatic offset reset instead of a seek. */
  readonly isReset: boolean
}

/** Decoded records of one partition that have not all been delivered to the application yet. */
export interface DecodedRecords<K, V> {
  readonly partition: AssignedPartition
  /**
   * The partition's `generation` when the records were decoded. If it has changed since, a seek has made the records
   * obsolete.
   */
  readonly generation: number
  readonly chunk: FetchedChunk
  readonly batch: ConsumerBatch<K, V>
  /** The index in `batch.records` of the next record to deliver. */
  index: number
}

/** @internal The unfinished records that `runBatches`, or `run` with `orderByKey`, has taken from a partition (partition-window.ts). */
export interface TakenRecords {
  readonly heldBytes: number
  readonly isEmpty: boolean
  /** Whether there are records, and they are not held up by one that may fail forever. */
  readonly isFinishing: boolean
  /** The offset of the first record that waits for the handler, or null. */
  findUndeliveredOffset(): number | null
  findOldest(): UnfinishedRecord | null
  /** Stops delivering the partition's records until all records that were already taken from it have finished. */
  holdUntilEmpty(): void
  /** Called before a seek or an offset reset moves the position, and before the partition is unassigned. */
  onJump(): void
  onPauseChanged(): void
}

export class AssignedPartition {
  readonly topic: string
  readonly partition: number
  /**
   * Where reading should start, such as 'end' or a timestamp. It is resolved to an offset while `position` is
   * `UNKNOWN`.
   */
  start: StartPosition
  /** The offset of the next record to deliver to the application, or `UNKNOWN`. */
  position = UNKNOWN
  /** @internal The offset after the last decoded record. From there up to `position`, the log has no record for the application. */
  decodedEndOffset = UNKNOWN
  /** The offset at which reading started, or to which the last seek or offset reset moved it. */
  origin: Origin = { offset: UNKNOWN, isReset: false }
  /** The offset at which the next fetch starts, or `UNKNOWN`. */
  fetchOffset = UNKNOWN
  /**
   * The leader epoch of the last fetched batch, or -1. Fetch requests carry it, so that the broker can detect log
   * truncation.
   */
  lastFetchedEpoch = -1
  readonly source = new ReadSource()
  /** Predicts the offset of the next fetch, so that fetches can be pipelined. @internal */
  readonly guess = new OffsetGuess()
  #isReset = false
  generation = 0
  /** The value of `generation` (which counts seeks and offset resets) when the fetch in flight was sent, or `NOT_IN_FLIGHT`. */
  inFlightGeneration = NOT_IN_FLIGHT
  /**
   * Whether the partition's next fetch is urgent, because the application is probably waiting for its records. An
   * urgent fetch does not wait for another partition's long poll to end. The flag is set:
   * - after an assignment, a seek or a resume;
   * - when `GroupConsumer.run` has passed all decoded records of the partition to the application's handler.
   */
  needsPromptFetch = true
  isPaused = false
  /**
   * @internal Whether a worker of `GroupConsumer.run` is passing the partition's records to the application's handler.
   * A seek does not clear this flag, because the handler may still be running.
   */
  isHeldByWorker = false
  /** @internal The offset of the record that a worker of `GroupConsumer.run` has passed to the handler; Infinity if there is none. */
  inFlightOffset = Infinity
  /**
   * @internal Cancels the backoff before the retry of a failed record. Null unless the partition is in such a backoff.
   */
  cancelBackoff: Cancel | null = null
  /** @internal Lets other partitions go first after one of this partition's records has failed. */
  readonly deferral = new Deferral()
  /**
   * @internal Records that are decoded but not yet delivered, or null. Records are left over when the partition is
   * paused, or when the application's loop ends or moves on to another partition. They are delivered before the records
   * in `chunks`.
   */
  leftover: DecodedRecords<unknown, unknown> | null = null
  /** @internal The most recently decoded records. Those that are undelivered are in `leftover`, or with a loop or a worker. */
  part: DecodedRecords<unknown, unknown> | null = null
  /** @internal The time that the partition may still use in this round, in ms, and when a running turn has used it up. */
  turnLeftMs = 0
  turnEndMs = 0
  /**
   * @internal The records below `position` that are unfinished. Null unless `runBatches`, or `run` with `orderByKey`, reads the
   * partition.
   */
  taken: TakenRecords | null = null
  chunks = new Deque<FetchedChunk>()
  bufferedBytes = 0
  /**
   * The ID of the topic that `position` belongs to. A different ID under the same name reveals a recreated topic.
   * - With a group, the ID comes from the group's assignment.
   * - Without a group, the ID is stored when a fetch response arrives, or by `PositionResolver.learnTopicIds`. The
   *   field is null before that, and a seek resets it to null.
   */
  topicId: string | null
  /**
   * Whether `topicId` came with the assignment, as it does in a group. If so, the consumer never reads a recreated
   * topic through this object. The group instead revokes the partition when the original topic is deleted.
   */
  readonly hasAssignedTopicId: boolean
  /**
   * When the leader first reported that its log ends before `fetchOffset`, on the monotonic clock. Infinity if there
   * has been no such report since the last successful fetch or seek.
   */
  beyondEndSinceMs = Infinity
  /** The highest high watermark that a broker has reported since the last detected truncation, or `UNKNOWN`. */
  highWatermark = UNKNOWN
  /** An error that stops the partition until the application seeks. Loops throw it after the buffered records. */
  error: ClientError | null = null
  /** The end of the backoff after a failed fetch, on the monotonic clock. */
  notBeforeMs = 0
  failureCount = 0
  /** The leader epoch in which the last fetch failed. The fetch backoff ends as soon as the epoch changes. */
  failedLeaderEpoch = -1
  /**
   * When fetches began to fail with an unknown topic or partition, on the monotonic clock. A successful fetch resets
   * the field to Infinity.
   */
  unknownSinceMs = Infinity
  /** @internal The partition's byte limit in its latest fetch. */
  fetchBytesMax = 0
  /** @internal The expected size of the next batch; 0 if it is unknown. */
  batchBytes = 0
  /** @internal Whether the broker may have further records that can be read. */
  isBehind = true
  /** @internal Whether the partition has not been left behind by a response with its records since it last caught up. */
  isLive = false
  /** @internal The number of the last response that had records of this partition. */
  servedIndex = 0
  /** The offset at which a consumer with `untilEnd` stops, or `UNKNOWN`. */
  endOffset = UNKNOWN

  constructor(
    { topic, partition, topicId = null }: TopicPartition & { readonly topicId?: string | null | undefined },
    start: StartPosition,
  ) {
    this.topic = topic
    this.partition = partition
    this.topicId = topicId
    this.hasAssignedTopicId = topicId !== null
    this.start = start
    if (typeof start === 'number') this.jump(start)
  }

  /**
   * Discards the prefetched records, and continues reading at `start`.
   *
   * @param isReset - Whether this is an automatic offset reset instead of the application's seek.
   */
  seek(start: StartPosition, isReset = false): void {
    this.#isReset = isReset
    this.start = start
    this.jump(typeof start === 'number' ? start : UNKNOWN)
  }

  /**
   * @internal Whether delivery and fetching are suspended: the partition is paused, held by a worker, or in a retry
   * backoff.
   */
  get isStopped(): boolean {
    return this.isPaused || this.isHeldByWorker || this.cancelBackoff !== null
  }

  /**
   * @internal Whether the partition has work for the application. A running handler always counts as work. Buffered
   * records, and records that are still at the broker, count unless the partition `isStopped`.
   */
  get isBusy(): boolean {
    if (this.isHeldByWorker) return true
    return !this.isStopped && (this.fetchedBytes > 0 || this.fetchOffset < this.highWatermark)
  }

  /** @internal The size of `chunks`, and of a fully decoded chunk that undelivered records still point into. */
  get fetchedBytes(): number {
    const chunk = this.#undelivered?.chunk
    return this.bufferedBytes + (chunk?.isRead === true ? chunk.size : 0)
  }

  /** @internal The bytes of decompressed batches that the partition's undelivered records keep in memory. */
  get inflatedBytes(): number {
    const chunk = this.chunks.peek()
    const bytes = this.#undelivered?.chunk.partInflated.size ?? chunk?.unreadInflatedBytes ?? 0
    return bytes + (chunk?.uncutBytes ?? 0)
  }

  /** @internal Whether a worker has decoded records of the partition that it has yet to deliver. */
  get isInHandler(): boolean {
    return this.isHeldByWorker && this.#undelivered !== this.leftover
  }

  /** @internal Whether `dropBeyond` may be called: nothing uses the prefetched records, and the broker seems to have them still, or they may stay unread for ever. */
  get mayDrop(): boolean {
    // Keep a bad record while its dead letter may be on its way.
    const isCopying = Boolean(this.chunks.peek()?.badRecord) && this.cancelBackoff === null
    const isSound = this.error === null && this.failureCount === 0 && !isCopying
    return (
      (isSound || this.isPaused) &&
      this.#undelivered === this.leftover &&
      this.inFlightGeneration !== this.generation
    )
  }

  get #undelivered(): DecodedRecords<unknown, unknown> | null {
    return this.part !== null && this.part.index < this.part.batch.records.length ? this.part : null
  }

  /** @internal Drops the prefetched records beyond about `bytes`, as `FetchedChunk.excerpt` does. They are fetched again later. */
  dropBeyond(bytes: number): void {
    const { leftover, fetchedBytes } = this
    const chunk = leftover?.chunk ?? this.currentChunk()
    if (chunk === null || (bytes > 0 && chunk.isLeast && chunk.size === fetchedBytes)) return
    const offset = this.position
    const kept = chunk.excerpt(offset, bytes)
    chunk.isLeast = kept.isLeast = true
    if (kept.size === fetchedBytes) return
    this.leftover = this.part = null
    this.chunks = new Deque()
    if (kept.size > 0) this.chunks.push(kept)
    this.bufferedBytes = kept.size
    if (kept.nextFetchOffset < this.fetchOffset) {
      this.isBehind = true
      // The error belongs after the dropped records, and recurs when they have been fetched.
      this.error = null
    }

    this.fetchOffset = kept.nextFetchOffset
    this.lastFetchedEpoch = epochAt(chunk.epochs, Math.max(offset, this.fetchOffset - 1))
    this.guess.forget()
  }

  /**
   * @internal Whether the position is beyond the end offset of `untilEnd`. Nothing more is fetched then, because a loop
   * that is slower than the producers would never run out of records.
   */
  get isPastEnd(): boolean {
    return this.endOffset !== UNKNOWN && this.position > this.endOffset
  }

  /** @internal The offset of the next record that the application receives, or null while it is unknown. */
  get nextOffset(): number | null {
    return this.taken?.findUndeliveredOffset() ?? (this.position === UNKNOWN ? null : this.position)
  }

  /** @internal Ends the retry backoff, if there is one. */
  endBackoff(): void {
    this.cancelBackoff?.()
    this.cancelBackoff = null
  }

  /** @internal */
  pause(): void {
    this.isPaused = true
    this.taken?.onPauseChanged()
  }

  resume(): void {
    this.isPaused = false
    this.needsPromptFetch = true
    this.taken?.onPauseChanged()
  }

  /** Sets the position, and discards everything that belongs to the old one: buffers, errors and backoffs. */
  jump(offset: number): void {
    this.taken?.onJump()
    this.generation++
    this.needsPromptFetch = true
    this.position = offset
    this.decodedEndOffset = offset
    this.inFlightOffset = Infinity
    this.origin = { offset, isReset: this.#isReset }
    this.fetchOffset = offset
    this.lastFetchedEpoch = -1
    this.guess.forget()
    if (!this.hasAssignedTopicId) this.topicId = null
    this.beyondEndSinceMs = Infinity
    this.endBackoff()
    this.deferral.isActive = false
    this.isBehind = true
    this.leftover = this.part = null
    this.chunks = new Deque()
    this.bufferedBytes = 0
    this.error = null
    this.notBeforeMs = 0
    this.failureCount = 0
  }

  /** Returns the next chunk with unread records, or null. It drops the chunks that have been read completely. */
  currentChunk(): FetchedChunk | null {
    for (;;) {
      const chunk = this.chunks.peek()
      if (chunk === undefined) return null
      if (!chunk.isRead) return chunk
      this.chunks.shift()
      this.bufferedBytes -= chunk.size
    }
  }
}

/** The topic, partition and fetch offset, as the location of a fetch error. */
export function fetchLocation({ topic, partition, fetchOffset }: AssignedPartition): ErrorLocation {
  return { topic, partition, offset: fetchOffset }
}
