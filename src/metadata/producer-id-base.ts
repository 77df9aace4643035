/**
 * Keeps the producer IDs of mirroring clusters apart. After a switchover, a producer may continue at the other cluster with its
 * existing ID.
 * If another producer had the same ID there, the records of one would be taken for duplicates of the other's.
 *
 * A cluster that has a mirrored or switched topic therefore adds a base, derived from its cluster ID, to each ID that it issues.
 */
import { crc32c } from '../bytes/crc32c.ts'
import type { ClusterImage } from './cluster-image.ts'

/**
 * The size of a range of producer IDs. A cluster's base is the start of one of 1,023 such ranges, plus a shift. All are below
 * 2^52, where the IDs of mirrored transactions begin.
 */
const RANGE = 2 ** 42
const RANGE_COUNT = 1023
/**
 * The largest shift of a cluster's producer ID base from the start of its range. The shift plus the IDs issued between two quorum
 * recoveries stays below `PRODUCER_ID_STEP`, by which a recovery advances the IDs.
 */
const SHIFT_MAX = 500_000_000

export function producerIdBase({ mirrors }: ClusterImage, clusterId: string): number {
  if (mirrors.size === 0) return 0
  // If two mirroring clusters have the same cluster ID, the mirror state names this one by that ID plus a suffix. Derive the base
  // from that longer name if there is one.
  let name = clusterId
  for (const { clusterIds } of mirrors.values())
    if (clusterIds[0]!.startsWith(`${clusterId}.`) && clusterIds[0]! > name) name = clusterIds[0]!
  const bytes = new TextEncoder().encode(name)
  return (
    (1 + ((crc32c(bytes.toReversed()) >>> 0) % RANGE_COUNT)) * RANGE + ((crc32c(bytes) >>> 0) % SHIFT_MAX)
  )
}

/** Whether a producer ID, ignoring its cluster's base, was issued before the recovery that made `firstId` the next ID. */
export function isIssuedBefore(producerId: number, firstId: number): boolean {
  return producerId % RANGE < firstId
}
