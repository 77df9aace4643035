/**
 * Distributes the new records of one topic to the event streams that follow it, and owns the `PartitionFeed`
 * of each partition. Streams are looked up by record key, so a record costs nothing for streams that
 * subscribe to other keys. Hot path.
 */
import type { TopicImage } from '../../metadata/cluster-image.ts'
import { FIRST_POSITION } from './event-id.ts'
import type { Delivery, EventStream } from './event-stream.ts'
import { PartitionFeed, type FeedListener, type FeedPorts } from './partition-feed.ts'
import type { RecordEvent } from './record-event.ts'
import type { RecordChunk } from './record-chunks.ts'

export class TopicFeed implements FeedListener {
  readonly name: string
  readonly streams = new Set<EventStream>()
  /** The topic ID. Empty while the topic does not exist. */
  id = ''
  readonly partitions: PartitionFeed[] = []
  /** The monotonic time at which a stream was last removed. */
  lastRemovalMs = 0
  readonly #ports: FeedPorts
  readonly #unfiltered = new Set<EventStream>()
  readonly #byKey = new Map<string | null, Set<EventStream>>()

  constructor(ports: FeedPorts, name: string) {
    this.#ports = ports
    this.name = name
  }

  add(stream: EventStream): void {
    this.streams.add(stream)
    if (stream.keys === null) this.#unfiltered.add(stream)
    for (const key of stream.keys ?? [])
      this.#byKey.set(key, (this.#byKey.get(key) ?? new Set<EventStream>()).add(stream))
  }

  remove(stream: EventStream): void {
    this.lastRemovalMs = this.#ports.clock.monotonicMs()
    this.streams.delete(stream)
    this.#unfiltered.delete(stream)
    for (const key of stream.keys ?? []) {
      const streams = this.#byKey.get(key)
      if (streams?.delete(stream) === true && streams.size === 0) this.#byKey.delete(key)
    }
  }

  /**
   * Applies the topic's current metadata. Opens a feed for each new partition, and closes all feeds if the
   * topic was deleted or recreated.
   */
  update(topic: TopicImage | undefined): void {
    if (this.id !== '' && this.id !== topic?.id) {
      for (const feed of this.partitions.splice(0)) feed.close()
      this.id = ''
      for (const stream of this.streams) stream.notify('reset', { reason: 'topic-deleted', topic: this.name })
    }
    if (topic === undefined) return
    this.id = topic.id
    for (let partition = this.partitions.length; partition < topic.partitions.length; partition++) {
      const feed = new PartitionFeed(this.#ports, { topic: this.name, topicId: topic.id, partition }, this)
      this.partitions.push(feed)
      for (const stream of this.streams) stream.fallBehind(feed, FIRST_POSITION)
    }
  }

  publish(feed: PartitionFeed, chunk: RecordChunk): void {
    if (chunk.events.length === 0) return
    const nowMs = this.#ports.clock.monotonicMs()
    const shared = new Map<string, Delivery>()
    for (const stream of this.#unfiltered) stream.offer(feed, chunk, chunk.events, shared, nowMs)
    const matches = new Map<EventStream, RecordEvent[]>()
    for (const event of chunk.events) {
      for (const stream of this.#byKey.get(event.key) ?? []) {
        const events = matches.get(stream)
        if (events === undefined) matches.set(stream, [event])
        else events.push(event)
      }
    }
    for (const [stream, events] of matches) stream.offer(feed, chunk, events, shared, nowMs)
  }

  onGap(feed: PartitionFeed): void {
    for (const stream of this.streams) stream.fallBehind(feed, feed.position!)
  }

  onUnreadable(feed: PartitionFeed): void {
    for (const stream of this.streams) stream.endUnreadable(feed)
  }
}
