/**
 * One HTTP response that sends the records of some topics to a client as server-sent events. Hot path.
 *
 * In each partition the stream is either live or behind. A live stream gets new records from the partition's
 * shared reader (`PartitionFeed`), and uses the reader's position. A stream that is behind has its own
 * position, which a `CatchUp` loop advances.
 *
 * Invariants:
 * - An event's ID holds the stream's position in every partition. Each position is just after the records
 *   that this event and all earlier events cover. A client that resumes from any ID therefore misses no
 *   record and gets none twice.
 * - A stream that cannot accept more data (`isFull`) gets no records. It falls behind instead, and catches up
 *   later.
 */
import type { Login } from '../../broker/authentication/authenticator.ts'
import type { HttpGate } from '../../broker/network/http-gate.ts'
import type { ClientQuotas } from '../../broker/quotas/client-quotas.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { HttpSink, HttpSource } from '../../env/network.ts'

import type { Caller } from './broker-access.ts'
import type { CatchUp, PositionOrigin } from './catch-up.ts'
import { formatPosition, formatSince, idPrefix, type Position } from './event-id.ts'
import { hashOfKey } from './key-index.ts'
import type { Gap } from './log-source.ts'
import type { FeedPorts, PartitionFeed } from './partition-feed.ts'
import { formatNotice, type NoticeType, type RecordEvent } from './record-event.ts'
import type { RecordChunk } from './record-chunks.ts'
import type { TopicFeed } from './topic-feed.ts'
import { TokenView } from './token-view.ts'
import { Signal } from './waits.ts'

/**
 * The idle time after which a stream sends a keep-alive. It is below the 30 s after which some proxies close
 * an idle connection.
 */
const KEEP_ALIVE_MS = 25_000
const QUEUED_BYTES_MAX = 128 * 1024
const encoder = new TextEncoder()

export type EndReason = 'expired' | 'denied' | 'unavailable' | 'too-many-partitions'

export interface StreamPorts extends FeedPorts {
  readonly catchUp: CatchUp
  readonly quotas: ClientQuotas
  readonly counts: { events: number; resets: number; slow: number }
  readonly onEnded: (stream: EventStream) => void
}

export interface Subscriber extends Caller {
  readonly login: Login
  readonly gate: HttpGate
}

/**
 * A piece of event text to send. It is formatted and encoded once, when the first socket needs the bytes, and
 * several streams can share it.
 */
export class Delivery {
  readonly size: number
  readonly #format: () => string
  #bytes: Uint8Array | null = null

  constructor(size: number, format: () => string) {
    this.size = size
    this.#format = format
  }

  get bytes(): Uint8Array {
    return (this.#bytes ??= encoder.encode(this.#format()))
  }
}

export class EventStream implements HttpSource {
  readonly subscriber: Subscriber
  /** The topics that the stream follows, sorted by name. */
  readonly topics: readonly TopicFeed[]
  /** The record keys that the client subscribed to. Null means all records. */
  readonly keys: readonly string[] | null
  readonly openedAtMs: number
  /** See `EventId.sinceMs`. */
  readonly sinceMs: number | null
  isEnded = false
  /**
   * The bytes of records that were read from the log for this stream, but did not match its `keys`. When the count
   * exceeds the `ScanLimit`, the stream skips ahead. If n streams share a read, each stream adds only 1/n of the bytes
   * that it did not match. The count returns to 0 when the stream is live in all partitions.
   */
  scannedBytes = 0
  readonly #ports: StreamPorts
  readonly #sink: HttpSink
  readonly #idPrefix: string
  /** Null unless the client's token is limited to keys. */
  readonly #view: TokenView | null
  /**
   * The key under which live streams share a `Delivery`. Streams with the same topics, record keys and `TokenView` send
   * identical bytes for a chunk of records, so the key is those as JSON.
   *
   * A stream of all records of one topic has the key ''. It needs no topic name, because deliveries are shared only
   * among the streams of one topic.
   */
  readonly #sharingKey: string
  /** When the client's credentials expire. Like all times in this class, it is on the monotonic clock. */
  readonly #expiresAtMs: number
  /**
   * The stream's own position in each partition in which it is behind. Null if the stream is live in all
   * partitions.
   */
  #behind: Map<PartitionFeed, Position> | null = null
  /** The cached value of `keyHashes`. It is kept only while the stream is behind. */
  #keyHashes: ReadonlySet<number> | null = null
  #queue: Delivery[] | null = null
  #queuedBytes = 0
  #isBlocked = false
  #writable: Signal | null = null
  #throttledUntilMs = -Infinity
  #sentAtMs: number

  constructor(
    ports: StreamPorts,
    sink: HttpSink,
    subscriber: Subscriber,
    topics: readonly TopicFeed[],
    keys: readonly string[] | null,
    sinceMs: number | null,
  ) {
    const { clock } = ports
    const names = topics.map(({ name }) => name)
    this.#ports = ports
    this.#sink = sink
    this.subscriber = subscriber
    this.topics = topics
    this.keys = keys
    this.sinceMs = sinceMs
    this.#idPrefix = idPrefix(names)
    const tokenKeys = subscriber.principal.scope?.keys
    this.#view = tokenKeys === undefined ? null : new TokenView(tokenKeys)
    this.#sharingKey =
      keys === null && names.length === 1 ? '' : JSON.stringify([names, keys, this.#view?.id])
    this.openedAtMs = this.#sentAtMs = clock.monotonicMs()
    this.#expiresAtMs = this.openedAtMs + subscriber.login.expiresAtMs - clock.wallTimeMs()
    this.#chargeQuota(0)
  }

  get isBehind(): boolean {
    return this.#behind !== null
  }

  /** The hashes of the stream's keys, for lookups in the key index. Null if the stream takes all records. */
  get keyHashes(): ReadonlySet<number> | null {
    return (this.#keyHashes ??= this.keys && new Set(this.keys.map(hashOfKey)))
  }

  positionIn(feed: PartitionFeed): Position {
    return this.#behind?.get(feed) ?? feed.position!
  }

  /**
   * Whether the stream accepts no records now: its socket or its queue is full, its quota is used up, or its
   * credentials have expired.
   */
  isFull(nowMs: number): boolean {
    return (
      this.#isBlocked ||
      this.#queuedBytes >= QUEUED_BYTES_MAX ||
      nowMs < this.#throttledUntilMs ||
      nowMs >= this.#expiresAtMs
    )
  }

  /** Resolves when the result of `isFull` may have changed, and at the latest on the next call of `tick`. */
  whenWritable(): Promise<void> {
    return (this.#writable ??= new Signal()).wait()
  }

  /**
   * Queues the stream's events from a chunk of new records. A stream that is full falls behind instead. A
   * stream that is already behind in this partition ignores the chunk.
   *
   * @param matching - The chunk's records that match the stream's keys.
   * @param shared - The deliveries that other streams have built from this chunk, by `#sharingKey`.
   */
  offer(
    feed: PartitionFeed,
    chunk: RecordChunk,
    matching: readonly RecordEvent[],
    shared: Map<string, Delivery>,
    nowMs: number,
  ): void {
    if (this.#behind?.has(feed) === true) return
    const events = this.#visible(feed, matching)
    if (events.length === 0) return
    if (this.isFull(nowMs)) {
      this.fallBehind(feed, chunk.start)
      return
    }
    let delivery = this.#behind === null ? shared.get(this.#sharingKey) : undefined
    if (delivery === undefined) {
      delivery = this.#deliveryOf(feed, chunk, events)
      if (this.#behind === null) shared.set(this.#sharingKey, delivery)
    }
    this.#sentAtMs = nowMs
    this.#deliver(delivery, events)
  }

  /** Gives the stream its own position in the feed's partition, and starts the loop that catches up. */
  fallBehind(feed: PartitionFeed, position: Position, origin: PositionOrigin = 'feed'): void {
    if (this.#behind?.has(feed) === true) return
    this.#behind ??= new Map()
    this.#behind.set(feed, position)
    this.#ports.catchUp.run(this, feed, origin).catch(this.#ports.onDefect)
  }

  /**
   * Queues the matching records of the chunk that contains the stream's position, and moves the position to
   * the chunk's end. Call it only while the stream is behind in this partition.
   *
   * @param share - The fraction of the cost of reading the chunk that this stream pays, from 0 to 1.
   * @returns The bytes of the records that did not match the stream's keys, multiplied by `share`.
   */
  replay(feed: PartitionFeed, chunk: RecordChunk, share: number): number {
    const { offset } = this.positionIn(feed)
    const matching: RecordEvent[] = []
    let scannedBytes = 0
    for (const event of chunk.events) {
      if (event.offset < offset) continue
      if (this.keys === null || (event.key !== null && this.keys.includes(event.key))) matching.push(event)
      else scannedBytes += share * event.size
    }
    const events = this.#visible(feed, matching)
    if (events.length > 0) this.#deliver(this.#deliveryOf(feed, chunk, events), events)
    this.#behind!.set(feed, chunk.end)
    this.scannedBytes += scannedBytes
    this.#chargeQuota(Math.ceil(scannedBytes))
    return scannedBytes
  }

  /**
   * Moves the stream's position past records that have none of its keys. Call it only while the stream is
   * behind in this partition.
   */
  skipOtherKeys(feed: PartitionFeed, to: Position): void {
    this.#behind!.set(feed, to)
  }

  /**
   * Sends the client a `reset` event for offsets that it will not get, and moves the stream's position to
   * `to`. Call it only while the stream is behind in this partition.
   */
  skipGap(feed: PartitionFeed, { reason, to }: Gap): void {
    if (feed.isClosed) return
    const { topic, partition } = feed.topicPartition
    const from = this.positionIn(feed).offset
    this.#behind!.set(feed, to)
    this.notify('reset', { reason, topic, partition, from, to: to.offset })
  }

  goLive(feed: PartitionFeed): void {
    this.#behind!.delete(feed)
    if (this.#behind!.size > 0) return
    this.#behind = this.#keyHashes = null
    this.scannedBytes = 0
  }

  /**
   * Sends a control event, such as `ready` or `reset`.
   *
   * @param hasId - Whether the event has an ID. An event without an ID does not advance the client's resume position.
   *   If the connection breaks right after such an event, the client therefore gets the event again.
   */
  notify(type: NoticeType, data: object, hasId = true): void {
    if (this.isEnded) return
    if (type === 'reset') this.#ports.counts.resets++
    this.#send((hasId ? this.#idLine() : '') + formatNotice(type, data))
  }

  tick(nowMs: number): void {
    if (nowMs < this.#throttledUntilMs) this.#chargeQuota(0) // The quota may have been raised or removed.
    this.#writable?.notify()
    if (nowMs >= this.#expiresAtMs) this.end('expired', 'the credentials have expired')
    else if (nowMs - this.#sentAtMs >= KEEP_ALIVE_MS && !this.#isBlocked) {
      this.#sentAtMs = nowMs
      this.#send(`${this.#idLine()}\n`)
    }
  }

  end(reason: EndReason, cause: string): void {
    if (this.isEnded) return
    this.notify('end', { reason, message: `Cannot continue the stream: ${cause}` })
    this.flush()
    this.#sink.end()
    this.#markEnded()
  }

  endUnreadable({ topicPartition }: PartitionFeed): void {
    this.end('unavailable', `this broker cannot read ${topicPartition.topic}-${topicPartition.partition}`)
  }

  abort(): void {
    if (!this.isEnded) this.#ports.counts.slow++
    this.#sink.abort()
    this.onClose()
  }

  flush(): void {
    const queue = this.#queue
    if (queue === null) return
    this.#queue = null
    this.#queuedBytes = 0
    const bytes = joinBytes(queue.map((delivery) => delivery.bytes))
    if (this.#sink.write(bytes)) this.#writable?.notify()
    else {
      this.#isBlocked = true
      this.#ports.eventWriter.block(this, this.#sink.sharesBytes === true ? bytes : { length: bytes.length })
    }
  }

  onDrain(): void {
    this.#isBlocked = false
    this.#ports.eventWriter.unblock(this)
    this.#writable?.notify()
  }

  onClose(): void {
    this.#ports.eventWriter.unblock(this)
    this.#markEnded()
  }

  #markEnded(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#queue = null
    this.#writable?.notify()
    this.#ports.onEnded(this)
  }

  #visible({ topicPartition }: PartitionFeed, events: readonly RecordEvent[]): readonly RecordEvent[] {
    return this.#view?.filter(topicPartition.topic, events) ?? events
  }

  #deliveryOf(
    feed: PartitionFeed,
    { end: { epoch } }: RecordChunk,
    events: readonly RecordEvent[],
  ): Delivery {
    const [before = '', after = ''] = this.#idLine(feed).split('*')
    const size = events.reduce((sum, event) => sum + event.size + before.length + after.length, 0)
    return new Delivery(size, () =>
      events
        .map(
          ({ offset, text }) =>
            before + formatPosition({ offset: offset + 1, epoch, isExact: true }) + after + text,
        )
        .join(''),
    )
  }

  /**
   * Formats the `id:` line with the stream's position in every partition.
   *
   * @param placeholderFeed - The partition whose position is written as `*`, for the caller to fill in.
   */
  #idLine(placeholderFeed?: PartitionFeed): string {
    let line = `id: ${this.#idPrefix}`
    // Live streams share their IDs.
    if (this.#behind !== null && this.sinceMs !== null) line += formatSince(this.sinceMs)
    for (const { id, partitions } of this.topics) {
      line += `~${id}`
      for (const feed of partitions)
        line += feed === placeholderFeed ? '*' : formatPosition(this.positionIn(feed))
    }
    return `${line}\n`
  }

  #deliver(delivery: Delivery, events: readonly RecordEvent[]): void {
    // For the metrics, count an oversized record as a reset, because the client gets a `reset` event in its place. Only
    // the last record can be oversized: such a record fills its chunk, and so ends the chunk.
    const omittedCount = events[events.length - 1]!.isTooLarge ? 1 : 0
    this.#ports.counts.resets += omittedCount
    this.#ports.counts.events += events.length - omittedCount
    this.#chargeQuota(delivery.size)
    this.#enqueue(delivery)
  }

  #send(text: string): void {
    this.#enqueue(new Delivery(text.length, () => text))
  }

  #enqueue(delivery: Delivery): void {
    this.#queuedBytes += delivery.size
    if (this.#queue !== null) this.#queue.push(delivery)
    else {
      this.#queue = [delivery]
      this.#ports.eventWriter.add(this)
    }
  }

  #chargeQuota(bytes: number): void {
    const delayMs = this.#ports.quotas.chargeFetched(this.subscriber, bytes)
    this.#throttledUntilMs = delayMs > 0 ? this.#ports.clock.monotonicMs() + delayMs : -Infinity
  }
}
