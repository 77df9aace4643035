/**
 * One Produce request: groups the outgoing batches by topic, and matches each part of the response to its batch. Hot
 * path per request: brokers respond in the order of the request, so parts are matched by index, and searched for only
 * if that fails.
 *
 * Invariant: a request has at most one batch per partition.
 */
import { ZERO_UUID } from '../../bytes/uuid.ts'
import type { RequestInputOf, ResponseOf } from '../../protocol/apis.ts'
import { ClientError } from '../client-error.ts'
import { describeBatch } from './delivery-errors.ts'
import type { PartitionQueue } from './partition-queue.ts'
import type { ProducerBatch } from './producer-batch.ts'

/** The last version of Produce that identifies topics by name. Later versions use topic IDs. */
export const LAST_VERSION_WITH_NAMES = 12

/**
 * The largest batch that is sent, in bytes. Brokers close a connection on a request of more than 100 MiB, which fails the batches
 * of all other partitions too, on every retry. The remaining 64 KiB are for the request header.
 */
const SENT_BATCH_BYTES_MAX = 100 * 1024 * 1024 - 64 * 1024

/**
 * The size limit for a request with several batches, in bytes, including their framing. Azure Event Hubs closes a connection that
 * sends more than 1,046,528. The margin is for the request's header, and for data that compression makes larger.
 */
const REQUEST_BYTES_MAX = 1_040_000

/** Upper bound of the bytes around a batch in a request, without its topic's name. */
const BATCH_FRAMING_BYTES = 48

export type ProduceAnswer = ResponseOf<'Produce'>
type TopicAnswer = ProduceAnswer['responses'][number]
export type PartitionAnswer = TopicAnswer['partitionResponses'][number]

export interface SentBatch {
  readonly queue: PartitionQueue
  readonly batch: ProducerBatch
  readonly topicId: string
}

interface TopicBatches {
  readonly name: string
  readonly topicId: string
  readonly sent: SentBatch[]
}

type TopicData = RequestInputOf<'Produce'>['topicData'][number]

export class ProduceRequest {
  #topics: TopicBatches[] = []
  /** An index of `#topics` by name, created when a second topic is added. */
  #byName: Map<string, TopicBatches> | null = null
  /** Bytes of the batches. */
  size = 0
  #framingBytes = 0
  /** When its oldest batch was begun, on the monotonic clock. */
  oldestAtMs = Infinity
  /** The highest Produce version that can identify the request's topics. It is limited if a topic has no ID. */
  versionMax = Infinity

  /** Whether the batch fits into this request. An empty request takes a batch of any size. */
  hasRoomFor(batch: ProducerBatch): boolean {
    const bytes = this.size + this.#framingBytes + batch.sizeBytes + framingBytesOf(batch)
    return this.size === 0 || bytes <= REQUEST_BYTES_MAX
  }

  /** @param topicId - `ZERO_UUID` when the broker has no ids. */
  add(queue: PartitionQueue, batch: ProducerBatch, topicId: string): void {
    this.size += batch.sizeBytes
    this.#framingBytes += framingBytesOf(batch)
    this.oldestAtMs = Math.min(this.oldestAtMs, batch.createdAtMs)
    if (topicId === ZERO_UUID) this.versionMax = LAST_VERSION_WITH_NAMES
    const one = { queue, batch, topicId }
    // Start with an array literal. Most requests have one batch, and a push to an empty array would allocate space for 17 elements.
    if (this.#topics.length === 0) this.#topics = [{ name: queue.topic, topicId, sent: [one] }]
    else this.#topicOf(queue.topic, topicId).sent.push(one)
  }

  /** Every batch, in the order of the request. */
  forEach(visit: (sent: SentBatch) => void): void {
    for (const { sent } of this.#topics) for (const one of sent) visit(one)
  }

  /**
   * @throws {ClientError} `MESSAGE_TOO_LARGE` for a batch above the default request limit of brokers. Such a batch is always
   * alone in its request.
   */
  checkSize(): void {
    if (this.size <= SENT_BATCH_BYTES_MAX) return
    const { batch } = this.#topics[0]!.sent[0]!
    if (batch.sizeBytes <= SENT_BATCH_BYTES_MAX) return
    const message = `Cannot write ${describeBatch(batch)}: ${batch.sizeBytes} bytes, expected at most ${SENT_BATCH_BYTES_MAX}`
    throw new ClientError('MESSAGE_TOO_LARGE', message)
  }

  /** The body; every batch must be sealed. @param timeoutMs - How long the broker may wait for replicas. */
  body(acks: number, timeoutMs: number, transactionalId: string | null): RequestInputOf<'Produce'> {
    return { transactionalId, acks, timeoutMs, topicData: this.#topics.map(topicDataOf) }
  }

  /** Calls `visit` for every batch with its part of the response, or with null if the response omits the batch. */
  match(answer: ProduceAnswer, visit: (sent: SentBatch, one: PartitionAnswer | null) => void): void {
    const { responses } = answer
    for (let place = 0; place < this.#topics.length; place++) {
      const topic = this.#topics[place]!
      const told = pick(responses, place, topic, isAbout)
      for (let index = 0; index < topic.sent.length; index++) {
        const one = topic.sent[index]!
        const { partition } = one.batch
        visit(one, told && pick(told.partitionResponses, index, partition, isOfPartition))
      }
    }
  }

  #topicOf(name: string, topicId: string): TopicBatches {
    const last = this.#topics[this.#topics.length - 1]!
    if (last.name === name) return last
    const known = this.#byName?.get(name)
    if (known !== undefined) return known
    const topic: TopicBatches = { name, topicId, sent: [] }
    this.#topics.push(topic)
    this.#byName ??= new Map([[last.name, last]])
    this.#byName.set(name, topic)
    return topic
  }
}

function framingBytesOf({ topic }: ProducerBatch): number {
  return BATCH_FRAMING_BYTES + topic.length
}

/** Finds the element that matches `key`. It tries the index `place` first, and then searches. */
function pick<T, K>(
  items: readonly T[],
  place: number,
  key: K,
  matches: (item: T, key: K) => boolean,
): T | null {
  if (place < items.length && matches(items[place]!, key)) return items[place]!
  for (const item of items) if (matches(item, key)) return item
  return null
}

function isOfPartition({ index }: PartitionAnswer, partition: number): boolean {
  return index === partition
}

function topicDataOf({ name, topicId, sent }: TopicBatches): TopicData {
  return { name, topicId, partitionData: sent.map(partitionDataOf) }
}

function partitionDataOf({ batch }: SentBatch): TopicData['partitionData'][number] {
  const { partition, bytes, requiredChecks, partitionCount, onePriorityQueue } = batch
  return { index: partition, records: bytes!, requiredChecks, partitionCount, onePriorityQueue }
}

function isAbout(told: TopicAnswer, topic: TopicBatches): boolean {
  return told.name === '' ? told.topicId === topic.topicId : told.name === topic.name
}
