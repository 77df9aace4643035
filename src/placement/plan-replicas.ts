/**
 * Plans where replicas belong, with few moves. The balancer, internal topics and `topic reassign --spread` share it. Pure.
 *
 *   1. repair    each partition gets its number of replicas, on the given brokers
 *   2. separate  the replicas of a partition move to as many racks, and then machines, as there are
 *   3. counts    replica counts differ by at most one, as far as 2 allows
 *   4. disks     large replicas are swapped for small ones (even-disks.ts)
 *   5. leaders   preferred leaderships differ by at most one (even-leaders.ts)
 *
 * Invariant: no step undoes an earlier one.
 */
import { evenDisks } from './even-disks.ts'
import { evenLeaders } from './even-leaders.ts'
import {
  addReplica,
  byCount,
  hasRoom,
  isCopy,
  Layout,
  mayMove,
  moveReplica,
  overlap,
  removeReplica,
  type Node,
  type PlanBroker,
  type PlanPartition,
  type Slot,
} from './layout.ts'

/**
 * How much the planner does. `repair` only gives each partition its number of replicas, `counts` does everything except evening
 * out disk usage, and `disks` does everything.
 */
export type PlanGoal = 'repair' | 'counts' | 'disks'

/** The most replicas that are compared to choose one move. More would gain little, and cost time in every move. */
const CANDIDATES_MAX = 32
/** A prime above the replica count of any broker: stepping by it visits each replica once, and mixes topics. */
const STRIDE = 1_000_003
/** Differences in size below this do not affect which replica moves. */
const SIZE_UNIT_BYTES_MIN = 2 ** 20

/** @returns The broker IDs of each partition, the preferred leader first. The caller checks that the copies fit. */
export function planReplicas(
  brokers: readonly PlanBroker[],
  partitions: readonly PlanPartition[],
  goal: PlanGoal,
): number[][] {
  const layout = new Layout(brokers, partitions)
  for (const slot of layout.slots) repair(slot, layout)
  if (goal !== 'repair') {
    for (const slot of layout.slots) separate(slot, layout)
    // First even out the replica counts using only replicas that must be copied anyway, because choosing another target for those
    // costs nothing.
    evenCounts(layout, true)
    do evenCounts(layout, false)
    while (goal === 'disks' && evenDisks(layout))
    evenLeaders(layout)
  }
  return layout.slots.map(({ nodes }) => nodes.map(({ id }) => id))
}

function repair(slot: Slot, layout: Layout): void {
  while (slot.nodes.length > slot.replicationFactor) removeReplica(slot, worstOf(slot)[0]!)
  while (slot.nodes.length < slot.replicationFactor) addReplica(slot, findBest(slot, layout, null)!)
}

function separate(slot: Slot, layout: Layout): void {
  const improve = (from: Node): boolean => {
    const shared = overlap(slot, from, from)
    const to = shared === 0 ? null : findBest(slot, layout, from, shared)
    if (to !== null) moveReplica(slot, from, to)
    return to !== null
  }
  const isCrowded = (node: Node): boolean => overlap(slot, node, node) > 0
  while (slot.nodes.some(isCrowded) && worstOf(slot).some(improve));
}

/**
 * Sorts a partition's brokers from the most to the least dispensable: those that add the least protection first, and among equals
 * the one with the most replicas.
 */
function worstOf(slot: Slot): Node[] {
  return slot.nodes.toSorted((a, b) => overlap(slot, b, b) - overlap(slot, a, a) || byCount(b, a))
}

/**
 * Finds the best broker for a new replica. It has the least rack and machine overlap with the other replicas, which must be below
 * `bound`. Ties go to a broker with disk space, then to the one with the fewest replicas.
 */
function findBest(slot: Slot, { nodes }: Layout, leaving: Node | null, bound = Infinity): Node | null {
  let best: Node | null = null
  let bestRank = 2 * bound
  for (const node of nodes) {
    if (slot.nodes.includes(node)) continue
    const rank = 2 * overlap(slot, node, leaving) + (hasRoom(slot, node) ? 0 : 1)
    if (rank < bestRank || (rank === bestRank && best !== null && byCount(node, best) < 0)) {
      best = node
      bestRank = rank
    }
  }
  return best
}

/** Evens out the replica counts. Each move lowers the sum of the squares of the counts, so the loop terminates. */
function evenCounts(layout: Layout, onlyCopies: boolean): void {
  if (onlyCopies && !layout.slots.some((slot) => slot.nodes.some((node) => isCopy(slot, node)))) return
  const order = [...layout.nodes]
  const mean = { count: layout.meanCount, bytes: layout.meanBytes }
  const blocked = new Map(order.map((node) => [node, new Set<Node>()]))
  const moveOne = (): boolean => {
    order.sort(byCount)
    for (const from of order.toReversed()) {
      for (const to of order) {
        if (from.held.length - to.held.length <= 1) break
        if (blocked.get(from)!.has(to)) continue
        const slot = pickReplica(from, to, mean, onlyCopies)
        if (slot !== null) {
          moveReplica(slot, from, to)
          return true
        }
        blocked.get(from)!.add(to)
      }
    }
    return false
  }
  // Pairs of brokers between which no replica could move are skipped. A later move can change that, so clear the skipped pairs
  // and repeat until a whole pass makes no move.
  while (moveOne()) {
    while (moveOne());
    for (const set of blocked.values()) set.clear()
  }
}

/**
 * Picks the replica to move. It prefers a size that brings both disks towards the mean, and a topic of which `from` has more
 * replicas than `to`.
 */
function pickReplica(
  from: Node,
  to: Node,
  mean: { readonly count: number; readonly bytes: number },
  onlyCopies: boolean,
): Slot | null {
  const idealOf = ({ bytes, held }: Node, sign: number): number =>
    (sign * (bytes - mean.bytes)) / Math.max(1, sign * (held.length - mean.count))
  const idealBytes = (idealOf(from, 1) + idealOf(to, -1)) / 2
  const unitBytes = Math.max(SIZE_UNIT_BYTES_MIN, mean.bytes / mean.count)
  const { held } = from
  let best: Slot | null = null
  let bestCost = Infinity
  for (let step = 0, seen = 0; step < held.length && seen < CANDIDATES_MAX; step++) {
    const slot = held[((step + to.held.length * CANDIDATES_MAX) * STRIDE) % held.length]!
    if ((onlyCopies && !isCopy(slot, from)) || !mayMove(slot, from, to)) continue
    // Do not move a replica to a full disk that already holds the mean number of bytes. If a full disk holds less, plan the move
    // anyway, so that the caller's check of disk space reports the problem.
    if (!hasRoom(slot, to) && (onlyCopies || to.bytes >= mean.bytes)) continue
    seen++
    const skew = from.countByTopic.get(slot.topic)! - (to.countByTopic.get(slot.topic) ?? 0)
    const copies = Number(isCopy(slot, to)) - Number(isCopy(slot, from))
    const cost = Math.abs(slot.sizeBytes - idealBytes) / unitBytes - Math.min(skew, 4) / 8 + copies
    if (cost < bestCost) {
      best = slot
      bestCost = cost
    }
  }
  return best
}
