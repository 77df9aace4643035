/**
 * One connection that follows topics. In each partition it is live, and has the feed's position, or behind, with a position of
 * its own and a `CatchUp` loop. Data plane.
 *
 * Invariants:
 * - An ID covers exactly the records that were queued up to it, so the connection may break after any event.
 * - A full stream gets no records: it falls behind instead.
 */
import type { HttpGate } from '../../broker/network/http-gate.ts'
import type { ClientQuotas } from '../../broker/quotas/client-quotas.ts'
import { joinBytes } from '../../bytes/join-bytes.ts'
import type { HttpSink, HttpSource } from '../../env/network.ts'
import type { VerifiedToken } from '../../security/jwt.ts'
import type { Caller } from './broker-access.ts'
import type { CatchUp } from './catch-up.ts'
import { formatPosition, idPrefix } from './event-id.ts'
import type { Position } from './event-id.ts'
import { hashOfKey } from './key-index.ts'
import type { Gap } from './log-source.ts'
import type { FeedPorts, PartitionFeed } from './partition-feed.ts'
import { formatNotice } from './record-event.ts'
import type { NoticeType, RecordEvent } from './record-event.ts'
import type { RecordChunk } from './record-chunks.ts'
import type { TopicFeed } from './topic-feed.ts'
import { Signal } from './waits.ts'

/** Below the 30 s after which some proxies close a quiet connection. */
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
  readonly login: VerifiedToken
  readonly gate: HttpGate
}

/** Text that is encoded when the first socket needs it. */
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
  /** Sorted by name. */
  readonly topics: readonly TopicFeed[]
  /** Null: every record. */
  readonly keys: readonly string[] | null
  readonly openedAtMs: number
  isEnded = false
  /** Its part of the other keys' records that were read from the log, since it was last live everywhere. */
  scannedBytes = 0
  readonly #ports: StreamPorts
  readonly #sink: HttpSink
  readonly #idPrefix: string
  /** Live streams with the same view get the same bytes. */
  readonly #sharingKey: string
  /** Monotonic, like the other times. */
  readonly #expiresAtMs: number
  /** Null if empty. */
  #behind: Map<PartitionFeed, Position> | null = null
  /** Kept only while it is behind. */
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
  ) {
    const { clock } = ports
    const names = topics.map(({ name }) => name)
    this.#ports = ports
    this.#sink = sink
    this.subscriber = subscriber
    this.topics = topics
    this.keys = keys
    this.#idPrefix = idPrefix(names)
    this.#sharingKey = keys === null && names.length === 1 ? '' : JSON.stringify([names, keys])
    this.openedAtMs = this.#sentAtMs = clock.monotonicMs()
    this.#expiresAtMs = this.openedAtMs + subscriber.login.expiresAtMs - clock.wallTimeMs()
    this.#chargeQuota(0)
  }

  get isBehind(): boolean {
    return this.#behind !== null
  }

  /** For the key index. Null: every record. */
  get keyHashes(): ReadonlySet<number> | null {
    return (this.#keyHashes ??= this.keys && new Set(this.keys.map(hashOfKey)))
  }

  positionIn(feed: PartitionFeed): Position {
    return this.#behind?.get(feed) ?? feed.position!
  }

  isFull(nowMs: number): boolean {
    return (
      this.#isBlocked ||
      this.#queuedBytes >= QUEUED_BYTES_MAX ||
      nowMs < this.#throttledUntilMs ||
      nowMs >= this.#expiresAtMs
    )
  }

  /** Resolves when `isFull` may have changed, at the latest with the next `tick`. */
  whenWritable(): Promise<void> {
    return (this.#writable ??= new Signal()).wait()
  }

  /** Takes its events of the run that the feed is publishing. @param shared - The deliveries of this run, by view. */
  offer(
    feed: PartitionFeed,
    chunk: RecordChunk,
    events: readonly RecordEvent[],
    shared: Map<string, Delivery>,
    nowMs: number,
  ): void {
    if (this.#behind?.has(feed) === true) return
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

  fallBehind(feed: PartitionFeed, position: Position, isFresh = false): void {
    if (this.#behind?.has(feed) === true) return
    this.#behind ??= new Map()
    this.#behind.set(feed, position)
    this.#ports.catchUp.run(this, feed, isFresh).catch(this.#ports.onDefect)
  }

  /**
   * While behind: takes the run that contains its position.
   *
   * @param share - Its part of the cost of reading the run, from 0 to 1. @returns The bytes of other keys that it is charged.
   */
  replay(feed: PartitionFeed, chunk: RecordChunk, share: number): number {
    const { offset } = this.positionIn(feed)
    const events: RecordEvent[] = []
    let scannedBytes = 0
    for (const event of chunk.events) {
      if (event.offset < offset) continue
      if (this.keys === null || (event.key !== null && this.keys.includes(event.key))) events.push(event)
      else scannedBytes += share * event.size
    }
    if (events.length > 0) this.#deliver(this.#deliveryOf(feed, chunk, events), events)
    this.#behind!.set(feed, chunk.end)
    this.scannedBytes += scannedBytes
    this.#chargeQuota(Math.ceil(scannedBytes))
    return scannedBytes
  }

  /** While behind: passes records of other keys. */
  skipOtherKeys(feed: PartitionFeed, to: Position): void {
    this.#behind!.set(feed, to)
  }

  /** While behind: announces a gap, and continues after it. */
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

  /** @param hasId - False keeps the client's position, so that it gets the notice again if the connection breaks here. */
  notify(type: NoticeType, data: object, hasId = true): void {
    if (this.isEnded) return
    if (type === 'reset') this.#ports.counts.resets++
    this.#send((hasId ? this.#idLine() : '') + formatNotice(type, data))
  }

  tick(nowMs: number): void {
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
      this.#ports.outbox.block(this, this.#sink.sharesBytes === true ? bytes : { length: bytes.length })
    }
  }

  onDrain(): void {
    this.#isBlocked = false
    this.#ports.outbox.unblock(this)
    this.#writable?.notify()
  }

  onClose(): void {
    this.#ports.outbox.unblock(this)
    this.#markEnded()
  }

  #markEnded(): void {
    if (this.isEnded) return
    this.isEnded = true
    this.#queue = null
    this.#writable?.notify()
    this.#ports.onEnded(this)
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

  /** @param placeholderFeed - The feed whose position is left as `*`. */
  #idLine(placeholderFeed?: PartitionFeed): string {
    let line = `id: ${this.#idPrefix}`
    for (const { id, partitions } of this.topics) {
      line += `~${id}`
      for (const feed of partitions)
        line += feed === placeholderFeed ? '*' : formatPosition(this.positionIn(feed))
    }
    return `${line}\n`
  }

  #deliver(delivery: Delivery, events: readonly RecordEvent[]): void {
    // Such a record ends its run.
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
      this.#ports.outbox.add(this)
    }
  }

  #chargeQuota(bytes: number): void {
    const delayMs = this.#ports.quotas.chargeFetched(this.subscriber, bytes)
    if (delayMs > 0) this.#throttledUntilMs = this.#ports.clock.monotonicMs() + delayMs
  }
}
