/**
 * Chooses a record's partition by its key, as the Java client does, so that producers in all languages put a key into
 * the same partition.
 *
 * Records without a key stick to one partition per batch. The producer chooses that partition, because it knows the
 * batches and which brokers are responsive (keyless-partition.ts).
 */
import { crc32 } from '../../bytes/crc32c.ts'
import { keyHash, partitionOfHash } from '../../bytes/key-hash.ts'

/**
 * Chooses a partition for a record.
 *
 * @param key - The serialized key, valid only during the call.
 * @param partitionCount - At least 1.
 * @returns A partition in `[0, partitionCount)`, or null to leave the choice to the producer.
 */
export type Partitioner = (topic: string, key: Uint8Array | null, partitionCount: number) => number | null

/** The default partitioner: hashes the key as the Java client does. Returns null for a record without a key. */
export const keyPartitioner: Partitioner = (_topic, key, partitionCount) =>
  key === null ? null : partitionOfHash(murmur2(key), partitionCount)

/**
 * Places keys as librdkafka's default partitioner, `consistent_random`, does: by their CRC-32. Returns null for a record
 * whose key is absent or empty.
 */
export const librdkafkaPartitioner: Partitioner = (_topic, key, partitionCount) =>
  key === null || key.length === 0 ? null : crc32(key) % partitionCount

/** MurmurHash2 with Kafka's seed, as a signed 32-bit integer. */
export function murmur2(bytes: Uint8Array): number {
  return keyHash(bytes, 0, bytes.length)
}
