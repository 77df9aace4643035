/** What a consumer is given and gives back, and its options with their defaults. */
import type { RecordHeader } from '../../records/batch-builder.ts'
import { flag, functionOf, oneOf, show, INT64_MAX, millisecondsOf } from '../check-options.ts'
import { ClientError } from '../client-error.ts'
import { wholeNumber } from '../client-options.ts'
import type { Deserializer } from '../serde.ts'
import { bytes } from '../serde.ts'
import type { Topics } from './topic-selection.ts'

/** Where to read from: an offset, the first record at or after a time (in ms since the Unix epoch), or an end of the log. */
export type StartPosition = 'beginning' | 'end' | number | Date | { readonly timestamp: number | Date }

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export interface Assignment extends TopicPartition {
  /** Default: the consumer's `from`. */
  readonly from?: StartPosition
}

/** As a group assigns it: of the topic with this id, and of no other that has taken its name since. */
export interface TopicIdAssignment extends Assignment {
  readonly topicId?: string
}

/**
 * A record as read. Byte strings are views of the fetched bytes: they stay valid, but keep up to some megabytes alive; copy
 * with `slice()` what is to be kept long. Offsets and timestamps are numbers, proven to be safe integers when decoded.
 */
export interface ConsumerRecord<K = Uint8Array | null, V = Uint8Array | null> {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  /** In ms since the Unix epoch; -1 for none. */
  readonly timestamp: number
  readonly key: K
  readonly value: V
  /** In the order of the producer; a key may come more than once. */
  readonly headers: readonly RecordHeader[]
}

/** Records of one partition, by ascending offset, at least one. */
export interface ConsumerBatch<K = Uint8Array | null, V = Uint8Array | null> {
  readonly topic: string
  readonly partition: number
  readonly records: readonly ConsumerRecord<K, V>[]
  /** Where to read on: above the last record, and above markers and removed records behind it. */
  readonly nextOffset: number
  /**
   * End of what was known to be committed when the batch was fetched; minus `nextOffset` it is how far the consumer is behind.
   * Never falls, unless the log was cut.
   */
  readonly highWatermark: number
}

/**
 * What a consumer does with a record whose key or value deserializer throws.
 *
 * - `'throw'`: the loop throws `CLIENT_BAD_FORMAT` and stays at that record.
 * - `'skip'`: the record is dropped.
 * - `{ deadLetterTopic }`: the raw record is copied to that topic, and skipped once the copy is acknowledged.
 */
export type DeserializePolicy = 'throw' | 'skip' | { readonly deadLetterTopic: string }

export interface ConsumerOptions<K = Uint8Array | null, V = Uint8Array | null> {
  /** Reads all partitions of these topics, also those added later (from their beginning). Or use `assign`. */
  readonly topics?: Topics
  /** Where partitions begin that say nothing else. Default 'end'. */
  readonly from?: StartPosition
  /** Ends the loop once every partition has been read to where it ended when the consumer first saw it. Default false. */
  readonly untilEnd?: boolean
  /**
   * What to do when the position is no longer in the log (deleted, or truncated). Default 'error': nothing is skipped unseen. A topic
   * that was made anew under its name is read from its beginning unless this is 'error'.
   */
  readonly onOutOfRange?: 'beginning' | 'end' | 'error'
  /** Default 'read_uncommitted'. */
  readonly isolation?: 'read_uncommitted' | 'read_committed'
  /** Bytes fetched ahead of the application, soft by a batch. Default 33,554,432. */
  readonly prefetchBytesMax?: number
  /**
   * Bytes of one partition in one fetch, soft by a batch; up to twice as much lies ahead of the application. Default
   * 2,097,152: half of it costs a third more CPU a byte where one partition is read.
   */
  readonly partitionBytesMax?: number
  /**
   * How long a broker holds a fetch that has too little to answer, in ms. Default 2000: records are sent on as they come, so that
   * is only how often consumers without any ask again; a leader that is silent is still noticed before it is replaced.
   */
  readonly maxWaitMs?: number
  /** Bytes that a broker waits for, up to `maxWaitMs`. Default 1. */
  readonly minBytes?: number
  /**
   * Where this consumer is, as the brokers' `broker.rack` names it. It then reads from an in-sync replica in its rack, if there
   * is one (KIP-392), and from the leader while there is none; what it gets is committed as ever, at most a round trip between
   * brokers later. As a member of a group it also tells the group. Default: the leader, wherever it is.
   */
  readonly rack?: string
  /** Verify checksums of batches. Default true. */
  readonly checksCrc?: boolean
  readonly key?: { readonly deserialize: Deserializer<K> }
  readonly value?: { readonly deserialize: Deserializer<V> }
  /** What to do when a deserializer throws. Default 'throw'. */
  readonly onDeserializeError?: DeserializePolicy
}

export interface ConsumerConfig<K, V> {
  readonly from: StartPosition
  readonly untilEnd: boolean
  readonly onOutOfRange: 'beginning' | 'end' | 'error'
  readonly isReadCommitted: boolean
  readonly prefetchBytesMax: number
  readonly partitionBytesMax: number
  readonly maxWaitMs: number
  readonly minBytes: number
  readonly checksCrc: boolean
  readonly rack: string | null
  readonly deserializeKey: Deserializer<K>
  readonly deserializeValue: Deserializer<V>
  readonly onDeserializeError: DeserializePolicy
}

/** What a consumer may be told alone and in a group. */
export const SHARED_OPTIONS: Readonly<Record<Exclude<keyof ConsumerOptions, 'untilEnd'>, true>> = {
  topics: true,
  from: true,
  onOutOfRange: true,
  isolation: true,
  prefetchBytesMax: true,
  partitionBytesMax: true,
  maxWaitMs: true,
  minBytes: true,
  rack: true,
  checksCrc: true,
  key: true,
  value: true,
  onDeserializeError: true,
}

export const CONSUMER_OPTIONS: Readonly<Record<keyof ConsumerOptions, true>> = {
  ...SHARED_OPTIONS,
  untilEnd: true,
}

const ISOLATIONS = ['read_uncommitted', 'read_committed'] as const

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function consumerConfig<K, V>(options: ConsumerOptions<K, V>): ConsumerConfig<K, V> {
  const from = options.from ?? 'end'
  checkStart(from)
  return {
    from,
    untilEnd: flag('untilEnd', options.untilEnd ?? false),
    onOutOfRange: oneOf('onOutOfRange', options.onOutOfRange ?? 'error', ['beginning', 'end', 'error']),
    isReadCommitted: oneOf('isolation', options.isolation ?? ISOLATIONS[0], ISOLATIONS) === 'read_committed',
    prefetchBytesMax: wholeNumber('prefetchBytesMax', options.prefetchBytesMax ?? 32 * 1024 * 1024, 1),
    partitionBytesMax: wholeNumber('partitionBytesMax', options.partitionBytesMax ?? 2 * 1024 * 1024, 1),
    maxWaitMs: wholeNumber('maxWaitMs', options.maxWaitMs ?? 2000, 0),
    minBytes: wholeNumber('minBytes', options.minBytes ?? 1, 0),
    checksCrc: flag('checksCrc', options.checksCrc ?? true),
    rack: rackOf(options.rack),
    onDeserializeError: policyOf(options.onDeserializeError ?? 'throw'),
    deserializeKey: functionOf('key', options.key, 'deserialize') ?? (bytes.deserialize as Deserializer<K>),
    deserializeValue:
      functionOf('value', options.value, 'deserialize') ?? (bytes.deserialize as Deserializer<V>),
  }
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function rackOf(rack: string | undefined): string | null {
  if (rack === undefined) return null
  if (typeof rack === 'string' && rack !== '') return rack
  throw new ClientError('CLIENT_BAD_ARGUMENT', `Cannot use rack: ${JSON.stringify(rack)}, wanted a name`)
}

/** @throws {ClientError} `CLIENT_BAD_ARGUMENT`. */
export function checkStart(from: StartPosition): void {
  if (from === 'beginning' || from === 'end') return
  const number = typeof from === 'object' && (from as unknown) !== null ? millisecondsOf(from) : from
  if (Number.isInteger(number) && Number(number) >= 0 && Number(number) <= INT64_MAX) return
  throw new ClientError(
    'CLIENT_BAD_ARGUMENT',
    `Cannot read from ${show(from)}: wanted 'beginning', 'end', an offset, a Date, or { timestamp } in ms`,
  )
}

function policyOf(policy: DeserializePolicy): DeserializePolicy {
  if (policy === 'throw' || policy === 'skip') return policy
  const { deadLetterTopic } = policy
  if (typeof deadLetterTopic === 'string' && deadLetterTopic !== '') return { deadLetterTopic }
  const message = `Cannot use onDeserializeError: ${show(policy)}, expected 'throw', 'skip' or { deadLetterTopic: 'name' }`
  throw new ClientError('CLIENT_BAD_ARGUMENT', message)
}
