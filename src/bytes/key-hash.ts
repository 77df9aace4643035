/**
 * The hash with which Kafka's Java client maps a key to a partition. Producers and the leader's check of a key's partition share
 * it. Data plane.
 *
 *   partition := (murmur2(key) & 0x7fffffff) mod partition count        seed 0x9747b28c, 32-bit MurmurHash2
 */

const SEED = 0x9747b28c
const MULTIPLIER = 0x5bd1e995
const SHIFT = 24

export function partitionOfHash(hash: number, partitionCount: number): number {
  return (hash & 0x7fff_ffff) % partitionCount
}

/** The MurmurHash2 of `bytes[start, end)`, as a signed 32-bit integer. */
export function keyHash(bytes: Uint8Array, start: number, end: number): number {
  let hash = SEED ^ (end - start)
  let position = start
  for (; position + 4 <= end; position += 4) {
    let word =
      bytes[position]! |
      (bytes[position + 1]! << 8) |
      (bytes[position + 2]! << 16) |
      (bytes[position + 3]! << 24)
    word = Math.imul(word, MULTIPLIER)
    word ^= word >>> SHIFT
    hash = Math.imul(hash, MULTIPLIER) ^ Math.imul(word, MULTIPLIER)
  }
  const rest = end - position
  if (rest >= 3) hash ^= bytes[position + 2]! << 16
  if (rest >= 2) hash ^= bytes[position + 1]! << 8
  if (rest >= 1) hash = Math.imul(hash ^ bytes[position]!, MULTIPLIER)
  hash = Math.imul(hash ^ (hash >>> 13), MULTIPLIER)
  return hash ^ (hash >>> 15)
}
