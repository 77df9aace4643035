/**
 * Keeps the producer IDs of mirroring clusters apart. A producer may continue, with the ID that it has, at the cluster that took over.
 * If another producer had the same ID there, the records of one would be taken for duplicates of the other's.
 *
 * A cluster that has a mirrored or switched topic therefore adds a base, derived from its cluster ID, to each ID that it issues.
 */
import { crc32c } from '../bytes/crc32c.ts'
import type { ClusterImage } from './cluster-image.ts'

/** The base is one of 1,023 such ranges below 2^52, where mirrored transactions begin, plus a shift. */
const RANGE = 2 ** 42
const RANGE_COUNT = 1023
/** With the IDs that are issued between two recoveries, it stays below the step of a recovery. */
const SHIFT_MAX = 500_000_000

export function producerIdBase({ mirrors }: ClusterImage, clusterId: string): number {
  if (mirrors.size === 0) return 0
  // Two clusters with one ID know each other by longer names, which differ.
  let name = clusterId
  for (const { clusterIds } of mirrors.values())
    if (clusterIds[0]!.startsWith(`${clusterId}.`) && clusterIds[0]! > name) name = clusterIds[0]!
  const bytes = new TextEncoder().encode(name)
  return (
    (1 + ((crc32c(bytes.toReversed()) >>> 0) % RANGE_COUNT)) * RANGE + ((crc32c(bytes) >>> 0) % SHIFT_MAX)
  )
}

/** Whether an ID, with any base, was issued before the recovery that continued at `firstId`. */
export function isIssuedBefore(producerId: number, firstId: number): boolean {
  return producerId % RANGE < firstId
}
