/** Reorders replicas until the preferred leaderships are as even as the assignment allows. It copies no data. Pure. */
import { minOf } from '../base/arrays.ts'
import type { Layout, Node, Slot } from './layout.ts'

type Leaderships = ReadonlyMap<Node, Set<Slot>>

export function evenLeaders({ nodes, slots }: Layout): void {
  const led: Leaderships = new Map(nodes.map((node) => [node, new Set()]))
  for (const slot of slots) led.get(slot.nodes[0]!)!.add(slot)
  const count = (node: Node): number => led.get(node)!.size
  const mean = slots.length / nodes.length
  // First move leaderships directly from a broker to another replica of the same partition, which does most of the balancing.
  // Visiting every fourth partition spreads the changes over the topics.
  for (const first of [0, 2, 1, 3]) {
    for (let index = first; index < slots.length; index += 4) {
      const slot = slots[index]!
      const from = slot.nodes[0]!
      const to = slot.nodes.reduce((best, node) => (count(node) < count(best) ? node : best))
      if (count(from) > mean && count(to) < mean && count(from) - count(to) > 1) handOver(slot, to, led)
    }
  }
  for (let hasChanged = true; hasChanged;) {
    hasChanged = false
    const least = minOf(nodes.map(count))
    for (const from of nodes.toSorted((a, b) => count(b) - count(a)))
      while (count(from) - least > 1 && shiftOne(from, led)) hasChanged = true
  }
}

/**
 * Moves one preferred leadership from `from` to a broker that has at least two fewer. If the two share no partition, each broker
 * along the shortest chain of shared partitions passes one leadership to the next.
 */
function shiftOne(from: Node, led: Leaderships): boolean {
  const reachedBy = new Map<Node, Slot | null>([[from, null]])
  for (const node of reachedBy.keys()) {
    for (const slot of led.get(node)!) {
      for (const next of slot.nodes) {
        if (reachedBy.has(next)) continue
        reachedBy.set(next, slot)
        if (led.get(from)!.size - led.get(next)!.size <= 1) continue
        for (let to = next; to !== from;) to = handOver(reachedBy.get(to)!, to, led)
        return true
      }
      if (reachedBy.size === led.size) return false
    }
  }
  return false
}

/** @returns The previous leader. */
function handOver(slot: Slot, to: Node, led: Leaderships): Node {
  const from = slot.nodes[0]!
  slot.nodes.splice(slot.nodes.indexOf(to), 1)
  slot.nodes.unshift(to)
  led.get(from)!.delete(slot)
  led.get(to)!.add(slot)
  return from
}
