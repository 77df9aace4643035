/**
 * Evens out the bytes on the brokers without making the replica counts less even. Pure.
 *
 * Every swap of replicas lowers the sum of the squares of the brokers' bytes, so the algorithm terminates. A swap must also gain
 * enough to justify its copies, so that partitions of about the same size do not keep trading places as they grow.
 */
import { hasRoom, mayMove, moveReplica, type Layout, type Node, type Slot } from './layout.ts'

/** A broker counts as balanced if its bytes differ from the mean by at most `TOLERANCE` of the mean, or by at most `TOLERANCE_BYTES_MIN`. */
const TOLERANCE = 0.1
const TOLERANCE_BYTES_MIN = 4 * 2 ** 20
/**
 * Two brokers swap replicas only if that evens out their disks enough. The size difference of the two replicas must be at least
 * this fraction of the larger one, and must stay at least as far below the difference between the two brokers' total bytes.
 */
const GAIN_MIN = 0.2

/** @returns Whether anything moved. */
export function evenDisks(layout: Layout): boolean {
  const { meanBytes } = layout
  const toleranceBytes = Math.max(TOLERANCE * meanBytes, TOLERANCE_BYTES_MIN)
  const isDue = (heavy: Node, light: Node): boolean =>
    heavy.bytes - light.bytes > toleranceBytes &&
    Math.max(heavy.bytes - meanBytes, meanBytes - light.bytes) > toleranceBytes
  let hasMoved = false
  const byBytes = (): Node[] => layout.nodes.toSorted((a, b) => a.bytes - b.bytes || a.id - b.id)
  for (const heavy of byBytes().reverse())
    for (const light of byBytes()) if (isDue(heavy, light) && exchange(heavy, light, isDue)) hasMoved = true
  return hasMoved
}

function exchange(heavy: Node, light: Node, isDue: (heavy: Node, light: Node) => boolean): boolean {
  const movable = (from: Node, to: Node): Slot[] =>
    from.held.filter((slot) => mayMove(slot, from, to)).sort((a, b) => a.sizeBytes - b.sizeBytes)
  const large = movable(heavy, light).reverse()
  const small = large.length === 0 ? [] : movable(light, heavy)
  let hasMoved = false
  for (const slot of large) {
    if (!isDue(heavy, light)) break
    if (!hasRoom(slot, light)) continue
    const gapBytes = heavy.bytes - light.bytes
    const isGain = (shiftBytes: number): boolean =>
      Math.min(shiftBytes, gapBytes - shiftBytes) > GAIN_MIN * slot.sizeBytes
    if (heavy.held.length <= light.held.length || !isGain(slot.sizeBytes)) {
      const above = firstAtLeast(small, slot.sizeBytes - gapBytes / 2)
      const back = [small[above], small[above - 1]].find(
        (other) => other !== undefined && isGain(slot.sizeBytes - other.sizeBytes) && hasRoom(other, heavy),
      )
      if (back === undefined) continue
      small.splice(small.indexOf(back), 1)
      moveReplica(back, light, heavy)
    }
    moveReplica(slot, heavy, light)
    hasMoved = true
  }
  return hasMoved
}

function firstAtLeast(ascending: readonly Slot[], sizeBytes: number): number {
  let low = 0
  for (let high = ascending.length; low < high;) {
    const middle = (low + high) >> 1
    if (ascending[middle]!.sizeBytes < sizeBytes) low = middle + 1
    else high = middle
  }
  return low
}
