/**
 * One partition as a consumer reads it: where the application is, what was fetched ahead, and what stands in the way.
 *
 * Invariants: `position <= fetchOffset`; what lies between them is in `chunks`. `generation` grows with every jump of the
 * position, so that an answer to a fetch from before the jump is known and dropped.
 */
import { Deque } from '../../base/deque.ts'
import type { Cancel } from '../../env/index.ts'
import type { ClientError, ErrorLocation } from '../client-error.ts'
import type { ConsumerBatch, StartPosition } from './consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { FetchedChunk } from './fetched-chunk.ts'
import { Deferral } from './deferral.ts'
import { OffsetGuess } from './offset-guess.ts'
import { ReadSource } from './read-source.ts'

/** `position`, while it has to be looked up. */
export const UNKNOWN = -1
/** `askedGeneration`, while no fetch is under way. */
export const NOT_IN_FLIGHT = -1

/** The position at which reading started or last jumped. Each jump creates a new object. */
export interface Origin {
  /** No record below this offset has been delivered since. */
  readonly offset: number
  /** The jump was an automatic offset reset, not a seek. */
  readonly isReset: boolean
}

/** Records that were decoded and not yet all handed out. */
export interface DecodedRecords<K, V> {
  readonly partition: AssignedPartition
  /** The partition's, when they were decoded: after a jump they are not wanted any more. */
  readonly generation: number
  readonly chunk: FetchedChunk
  readonly batch: ConsumerBatch<K, V>
  /** The next of `batch.records`. */
  index: number
}

export class AssignedPartition {
  readonly topic: string
  readonly partition: number
  /** Where to begin, while `position` is unknown. */
  start: StartPosition
  /** Offset of the next record for the application, or `UNKNOWN`. */
  position = UNKNOWN
  /** Of the last jump. */
  origin: Origin = { offset: UNKNOWN, isReset: false }
  /** Offset of the next fetch, or `UNKNOWN`. */
  fetchOffset = UNKNOWN
  /** Leader epoch of the last batch that was fetched, by which a truncated log shows; -1 for none. */
  lastFetchedEpoch = -1
  readonly source = new ReadSource()
  /** @internal */
  readonly guess = new OffsetGuess()
  #isReset = false
  generation = 0
  /** Generation for which a fetch is under way, or `NOT_ASKED`. */
  inFlightGeneration = NOT_IN_FLIGHT
  /** The application has just come here, by a seek or a resume: its fetch must not stand behind a long poll. */
  needsPromptFetch = true
  isPaused = false
  /** @internal A worker of `run` has its records. This outlasts a jump, because a handler may still be running. */
  isHeldByWorker = false
  /** @internal Set while it waits to retry a record. */
  cancelBackoff: Cancel | null = null
  /** @internal */
  readonly deferral = new Deferral()
  /** @internal Decoded records that remain from its last turn. They come before `chunks`. */
  leftover: DecodedRecords<unknown, unknown> | null = null
  chunks = new Deque<FetchedChunk>()
  bufferedBytes = 0
  /** Of the topic in whose log the position is, once its leader has answered a fetch; null: whichever has the name. */
  topicId: string | null
  /** A group has assigned it, with the id of its topic, and will take it away when that is no more. */
  readonly hasAssignedTopicId: boolean
  /** Since when its leaders say that their log ends before the position, on the monotonic clock; Infinity: they do not. */
  beyondEndSinceMs = Infinity
  /** Highest that was told since the log was last found cut, or `UNKNOWN`. */
  highWatermark = UNKNOWN
  /** What stops the partition until the application seeks. */
  error: ClientError | null = null
  /** No fetch before this, on the monotonic clock. */
  notBeforeMs = 0
  failureCount = 0
  /** The leader epoch in which the last fetch failed. A backoff does not outlast it. */
  failedLeaderEpoch = -1
  /** Since when no broker knows the partition, on the monotonic clock; Infinity while one does. */
  unknownSinceMs = Infinity
  /** Bytes to ask for; more than usual where a batch did not fit. */
  fetchBytesMax: number
  /** Where `untilEnd` stops, or `UNKNOWN`. */
  endOffset = UNKNOWN

  constructor(
    { topic, partition, topicId = null }: TopicPartition & { readonly topicId?: string | null | undefined },
    start: StartPosition,
    fetchBytesMax: number,
  ) {
    this.topic = topic
    this.partition = partition
    this.topicId = topicId
    this.hasAssignedTopicId = topicId !== null
    this.start = start
    this.fetchBytesMax = fetchBytesMax
    if (typeof start === 'number') this.jump(start)
  }

  /** Forgets what was fetched ahead and reads on from `start`. @param isReset - See `Origin`. */
  seek(start: StartPosition, isReset = false): void {
    this.#isReset = isReset
    this.start = start
    this.jump(typeof start === 'number' ? start : UNKNOWN)
  }

  /** @internal Whether it is neither delivered nor fetched now. */
  get isStopped(): boolean {
    return this.isPaused || this.isHeldByWorker || this.cancelBackoff !== null
  }

  /** @internal Whether the application is known to have work in it. */
  get isBusy(): boolean {
    if (this.isHeldByWorker) return true
    return !this.isStopped && (this.heldBytes > 0 || this.fetchOffset < this.highWatermark)
  }

  /** @internal `bufferedBytes`, plus a chunk that only the leftover keeps in memory. */
  get heldBytes(): number {
    const chunk = this.leftover?.chunk
    return this.bufferedBytes + (chunk?.isRead === true ? chunk.size : 0)
  }

  /** @internal */
  endBackoff(): void {
    this.cancelBackoff?.()
    this.cancelBackoff = null
  }

  resume(): void {
    this.isPaused = false
    this.needsPromptFetch = true
  }

  jump(offset: number): void {
    this.generation++
    this.needsPromptFetch = true
    this.position = offset
    this.origin = { offset, isReset: this.#isReset }
    this.fetchOffset = offset
    this.lastFetchedEpoch = -1
    this.guess.forget()
    if (!this.hasAssignedTopicId) this.topicId = null
    this.beyondEndSinceMs = Infinity
    this.endBackoff()
    this.deferral.end()
    this.leftover = null
    this.chunks = new Deque()
    this.bufferedBytes = 0
    this.error = null
    this.notBeforeMs = 0
    this.failureCount = 0
  }

  /** The chunk that is read next; drops those that were read. */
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

export function nameOf(partition: AssignedPartition): string {
  return `${partition.topic}-${partition.partition}`
}

/** The location of an error about the next fetch. */
export function fetchLocation({ topic, partition, fetchOffset }: AssignedPartition): ErrorLocation {
  return { topic, partition, offset: fetchOffset }
}
