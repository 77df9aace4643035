/** Whether the copies of a plan fit on the disks that receive them. Pure. */

/** The space to leave free on a target disk, or an eighth of the volume if that is less. It covers the broker's default reserve. */
const MARGIN_BYTES = 256 * 2 ** 20

export interface DiskSpace {
  /** Null or negative if unknown. */
  readonly totalBytes: number | null
  readonly usableBytes: number | null
  readonly spaceState?: string
}

export interface SizedMove {
  readonly from: readonly number[]
  readonly to: readonly number[]
  readonly sizeBytes: number
}

/** The bytes of new replicas that a disk can take. */
export function roomOf({ totalBytes, usableBytes, spaceState }: DiskSpace): number {
  if (spaceState === 'low' || spaceState === 'full') return 0
  if (usableBytes === null || totalBytes === null || usableBytes < 0) return Infinity
  return Math.max(0, usableBytes - Math.min(MARGIN_BYTES, totalBytes / 8))
}

/** The brokers that a move copies the partition to. */
export function targetsOf({ from, to }: Pick<SizedMove, 'from' | 'to'>): number[] {
  return to.filter((id) => !from.includes(id))
}

/** @returns The cause for an error message, or null if everything fits. */
export function findFullTarget(
  moves: Iterable<SizedMove>,
  roomBytes: (brokerId: number) => number,
): string | null {
  const incoming = new Map<number, number>()
  for (const move of moves)
    for (const id of targetsOf(move)) incoming.set(id, (incoming.get(id) ?? 0) + move.sizeBytes)
  const mebibytes = (bytes: number): string => `${(bytes / 2 ** 20).toFixed(1)} MiB`
  for (const [id, bytes] of incoming) {
    if (roomBytes(id) === 0) return `the disk of broker ${id} is full or nearly full`
    if (bytes >= roomBytes(id))
      return `broker ${id} would receive ${mebibytes(bytes)}, and its disk has room for ${mebibytes(roomBytes(id))}`
  }
  return null
}
