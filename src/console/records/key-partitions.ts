/**
 * Infers which partitions can hold a key. Brokers do not know which partitioner the producers use, so each known partitioner is tested
 * against a sample of the oldest and newest keys. If partitions were added since the oldest records, no partitioner matches.
 */
import { keyPartitioner, librdkafkaPartitioner, type Assignment, type Client } from '../../browser.ts'
import { READ } from '../session/session.ts'
import { peek } from './peek.ts'
import { decodePayload } from './search.ts'

export interface KeyPartitions {
  readonly partitioner: string
  readonly partitions: readonly number[]
}

const PARTITIONERS: Readonly<Record<string, (key: Uint8Array, count: number) => number>> = {
  // Java, franz-go, kafkajs and Millrace.
  murmur2: (key, count) => keyPartitioner('', key, count)!,
  // librdkafka.
  'CRC-32': (key, count) => librdkafkaPartitioner('', key, count) ?? 0,
  // Sarama.
  'FNV-1a': (key, count) =>
    Math.abs(key.reduce((hash, byte) => Math.imul(hash ^ byte, 0x0100_0193), 0x811c_9dc5 | 0) % count),
}

const SAMPLED_PARTITIONS_MAX = 3
const SAMPLED_RECORDS_MAX = 200
/**
 * The minimum number of distinct keys in the sample. With fewer, a partitioner could match by chance, or added partitions could
 * go unnoticed.
 */
const DISTINCT_KEYS_MIN = 16

/** Returns null if no partitioner matches, or if the keys have a schema, because their bytes then depend on the schema version. */
export async function findKeyPartitions(
  client: Client,
  { topic, partitions }: { readonly topic: string; readonly partitions: readonly number[] },
  keys: readonly Uint8Array[],
  signal: AbortSignal,
): Promise<KeyPartitions | null> {
  const ranges = await client.admin().listOffsetRanges(
    partitions.map((partition) => ({ topic, partition })),
    { ...READ, signal },
  )
  const filled = ranges.flatMap(({ partition, startOffset, endOffset }) =>
    startOffset === null || endOffset === null || startOffset === endOffset
      ? []
      : [{ partition, startOffset, endOffset }],
  )
  // Sample the oldest records from the lowest partitions, which have existed the longest.
  const oldest = filled
    .slice(0, SAMPLED_PARTITIONS_MAX)
    .map(({ partition, startOffset }) => ({ topic, partition, from: startOffset }))
  const newest = filled.slice(-SAMPLED_PARTITIONS_MAX).map(({ partition, startOffset, endOffset }) => ({
    topic,
    partition,
    from: Math.max(startOffset, endOffset - SAMPLED_RECORDS_MAX),
  }))
  let fitting = Object.entries(PARTITIONERS)
  const distinct = new Set<string>()
  /** One sampled key for each distinct schema ID that the keys appear to start with. */
  const prefixed = new Map<string, Uint8Array>()
  const sample = (positions: readonly Assignment[]): Promise<void> =>
    peek(client, positions, { isolation: 'read_uncommitted', signal }, ({ partition, records }) => {
      for (const { key } of records.slice(0, SAMPLED_RECORDS_MAX)) {
        if (key === null || key.length === 0) continue
        fitting = fitting.filter(([, partitionOf]) => partitionOf(key, partitions.length) === partition)
        if (key[0] === 0) prefixed.set(key.subarray(0, 5).join(), key)
        distinct.add(key.subarray(0, 256).join())
      }
      return null
    })
  await sample(oldest)
  await sample(newest)
  const [found] = fitting
  if (found === undefined || distinct.size < DISTINCT_KEYS_MIN) return null
  for (const key of prefixed.values()) if ((await decodePayload(client, key, signal)) !== null) return null
  const holding = new Set(keys.map((key) => found[1](key, partitions.length)))
  return { partitioner: found[0], partitions: partitions.filter((partition) => holding.has(partition)) }
}
