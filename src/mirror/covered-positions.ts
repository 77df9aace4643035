/**
 * Delays mirroring a queue's position while it may mark a job as cancelled whose replacement job has not been copied yet. A
 * failover would lose both jobs. A replaced job looks like any cancelled one, so a position is delayed whenever the partition's
 * count of cancellations has changed. Control plane.
 */
import type { GroupPositions, Position } from '../client/backup/read-group-positions.ts'
import { ClientError } from '../client/client-error.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import type { Positions } from './positions.ts'
import { nameOf } from './side.ts'

export interface CopyProgress {
  /**
   * Returns how far the partition is copied, and the generation (change counter) of its mirror state. Null if the partition is
   * not being copied.
   */
  readonly find: (place: TopicPartition) => {
    readonly generation: number
    readonly copiedEndOffset: number | null
  } | null
  /** The source's current end offsets. */
  readonly readEnds: (places: readonly TopicPartition[]) => Promise<readonly (number | ClientError)[]>
}

interface Reading {
  readonly position: Position
  readonly cancelledCount: number
  /**
   * The source partition's end offset. It is read after the queue's position, so every job that replaced a cancelled job in that
   * position lies below it.
   */
  readonly endOffset: number
}

interface Coverage {
  /** The number of cancelled jobs in the queue's partition for which any replacement job is known to have been copied. */
  coveredCount: number
  /**
   * The oldest queue position that waits for the copy to reach the source's end offset at the time of reading. Newer positions do
   * not replace it, so that it is eventually written even if jobs are replaced constantly.
   */
  waiting: Reading | null
}

export class CoveredPositions {
  /** By group, partition and generation. Only partitions with cancellations have an entry. */
  #coverages = new Map<string, Coverage>()

  /**
   * Selects the queue positions that are safe to write to the target. If a position cancels jobs whose replacements are not
   * copied yet, an earlier, safe position is used instead, or the position is listed in `held`.
   */
  async select(positions: Positions, copy: CopyProgress): Promise<Positions> {
    const coverages = positions.isComplete ? new Map<string, Coverage>() : this.#coverages
    const changed = positions.groups.flatMap(({ groupId, offsets, cancelledCounts }) =>
      offsets.flatMap((position) => {
        const cancelledCount = cancelledCounts?.get(position)
        const cursor = copy.find(position)
        if (cancelledCount === undefined || cursor === null) return []
        const key = JSON.stringify([groupId, nameOf(position), cursor.generation])
        const coverage = this.#coverages.get(key) ?? { coveredCount: 0, waiting: null }
        coverages.set(key, coverage)
        return cancelledCount === coverage.coveredCount ? [] : { position, cancelledCount, coverage }
      }),
    )
    this.#coverages = coverages
    if (changed.length === 0) return positions
    const places = new Map(changed.map(({ position }) => [nameOf(position), position]))
    const found = await copy.readEnds([...places.values()])
    const ends = new Map([...places.keys()].map((name, index) => [name, found[index]!]))
    const held = new Set<Position>()
    const earlier = new Map<Position, Position>()
    for (const { position, cancelledCount, coverage } of changed) {
      const endOffset = ends.get(nameOf(position))!
      const current = endOffset instanceof ClientError ? null : { position, cancelledCount, endOffset }
      const copiedEndOffset = copy.find(position)?.copiedEndOffset ?? -1
      const covered = [current, coverage.waiting].find(
        (each): each is Reading => each !== null && each.endOffset <= copiedEndOffset,
      )
      if (covered === undefined) {
        coverage.waiting ??= current
        held.add(position)
        continue
      }
      coverage.coveredCount = covered.cancelledCount
      coverage.waiting = covered.cancelledCount === cancelledCount ? null : current
      if (covered.cancelledCount !== cancelledCount) earlier.set(position, covered.position)
    }
    const groups = positions.groups.map((group): GroupPositions => ({
      ...group,
      offsets: group.offsets.map((position) => earlier.get(position) ?? position),
    }))
    return { ...positions, groups, held }
  }
}
