/** A load generator for any cluster that speaks Kafka's protocol: franz-go, librdkafka or Millrace's own client. */
import type { Reading } from '../core/meter.ts'

export const CLIENTS = ['franz-go', 'librdkafka', 'millrace'] as const
export type ClientName = (typeof CLIENTS)[number]

interface TopicOrder {
  /** `host:port,…`. */
  readonly bootstrap: string
  /** PEM: connect with TLS. Not for librdkafka. */
  readonly ca?: string | undefined
  readonly topic: string
  readonly partitions: number
  /** The same load runs unmeasured for this long first. */
  readonly leadInMs: number
  readonly durationMs: number
}

/** Idempotent producers with acks=all write to the partitions in turn. Values are random, or JSON if there is a codec. */
export interface WriteLoad {
  readonly recordBytes: number
  readonly compression: 'none' | 'lz4' | 'zstd'
  readonly producers: number
  /** Of all producers together. */
  readonly inFlightBytes: number
  /** Null: as fast as possible. With a rate, latency counts from the time a record was due. */
  readonly ratePerSecond: number | null
  /** Ends a run of one producer without a rate early, at about this many records. */
  readonly recordsMax?: number
}

export interface WriteOrder extends TopicOrder, WriteLoad {
  readonly kind: 'write'
  /** franz-go only: a consumer reads from these offsets, by partition, meanwhile. Latency ends there. */
  readonly followFrom?: readonly number[]
}

/** Reads the whole topic from its beginning, at least once, until the time has passed. */
export interface ReadOrder extends TopicOrder {
  readonly kind: 'read'
  /** In the topic. */
  readonly records: number
}

/** franz-go only: reads what another program writes. Latency counts from a record's timestamp. */
export interface FollowOrder extends Pick<TopicOrder, 'bootstrap' | 'topic'> {
  readonly kind: 'follow'
  /** Offsets, by partition. */
  readonly followFrom: readonly number[]
}

export type Order = WriteOrder | ReadOrder

/** What was acknowledged or read. */
export type Outcome = Omit<Reading, 'timeline'>

export interface Generator {
  /** Connects and runs the lead-in. @returns What runs the measured part, once. */
  prepare(order: Order): Promise<() => Promise<Outcome>>
  /** Ends what it is running. It can be used again. */
  kill(): Promise<void>
}
