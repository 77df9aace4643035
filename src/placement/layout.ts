/** A replica assignment that is being planned, with the load that it puts on each broker. Control plane. */

export interface PlanBroker {
  readonly id: number
  readonly rack: string | null
  /** Brokers with the same host share a machine. */
  readonly host: string
  /** The bytes of new replicas that the broker can still take. Default: unlimited. */
  readonly roomBytes?: number
  /** The number of replicas on the broker that are outside the plan. It only breaks ties. */
  readonly otherReplicas?: number
}

export interface PlanPartition {
  readonly topic: string
  /** The current replicas, the preferred leader first. Replicas on brokers that are not in the plan are moved away. */
  readonly replicas: readonly number[]
  /** The target replication factor, at most the number of brokers. */
  readonly replicationFactor: number
  readonly sizeBytes: number
}

export interface Node {
  readonly id: number
  /** The broker's rack, or its host if it has no rack. */
  readonly rack: string
  readonly host: string
  readonly otherReplicas: number
  /** The partitions that have a planned replica on this broker, in no particular order. */
  readonly held: Slot[]
  readonly countByTopic: Map<string, number>
  bytes: number
  /**
   * The free disk space. Replicas that leave do not add to it, because they stay until their copies are
   * complete.
   */
  roomBytes: number
}

export interface Slot extends PlanPartition {
  /** The planned replicas, the preferred leader first. */
  readonly nodes: Node[]
}

export class Layout {
  readonly nodes: readonly Node[]
  readonly slots: readonly Slot[]

  constructor(brokers: readonly PlanBroker[], partitions: readonly PlanPartition[]) {
    this.nodes = brokers.map(({ id, rack, host, roomBytes = Infinity, otherReplicas = 0 }) => ({
      id,
      rack: rack ?? host,
      host,
      otherReplicas,
      held: [],
      countByTopic: new Map(),
      bytes: 0,
      roomBytes,
    }))
    const byId = new Map(this.nodes.map((node) => [node.id, node]))
    this.slots = partitions.map(({ topic, replicas, replicationFactor, sizeBytes }) => {
      const slot: Slot = { topic, replicas, replicationFactor, sizeBytes, nodes: [] }
      for (const id of replicas) if (byId.has(id)) addReplica(slot, byId.get(id)!)
      return slot
    })
  }

  get meanCount(): number {
    return this.nodes.reduce((sum, { held }) => sum + held.length, 0) / this.nodes.length
  }

  get meanBytes(): number {
    return this.nodes.reduce((sum, { bytes }) => sum + bytes, 0) / this.nodes.length
  }
}

export function addReplica(slot: Slot, node: Node, index = slot.nodes.length): void {
  slot.nodes.splice(index, 0, node)
  node.held.push(slot)
  account(slot, node, 1)
}

export function removeReplica(slot: Slot, node: Node): void {
  slot.nodes.splice(slot.nodes.indexOf(node), 1)
  node.held[node.held.lastIndexOf(slot)] = node.held.at(-1)!
  node.held.pop()
  account(slot, node, -1)
}

export function moveReplica(slot: Slot, from: Node, to: Node): void {
  const index = slot.nodes.indexOf(from)
  removeReplica(slot, from)
  addReplica(slot, to, index)
}

function account(slot: Slot, node: Node, sign: 1 | -1): void {
  node.countByTopic.set(slot.topic, (node.countByTopic.get(slot.topic) ?? 0) + sign)
  node.bytes += sign * slot.sizeBytes
  if (isCopy(slot, node)) node.roomBytes -= sign * slot.sizeBytes
}

/** Whether a replica on `node` must be copied there. */
export function isCopy(slot: Slot, node: Node): boolean {
  return !slot.replicas.includes(node.id)
}

/** Whether `node` has disk space for the replica. A full disk takes not even an empty replica, because that could not follow its leader. */
export function hasRoom(slot: Slot, node: Node): boolean {
  return !isCopy(slot, node) || node.roomBytes > slot.sizeBytes
}

/** What `node` shares with the partition's replicas other than `except`: 0 nothing, 1 a machine, 2 a rack, 3 both. */
export function overlap(slot: Slot, node: Node, except: Node | null): number {
  let shared = 0
  for (const other of slot.nodes)
    if (other !== except) shared |= (other.rack === node.rack ? 2 : 0) | (other.host === node.host ? 1 : 0)
  return shared
}

/** Whether the move leaves the partition on as many racks and machines as before. */
export function mayMove(slot: Slot, from: Node, to: Node): boolean {
  return !slot.nodes.includes(to) && overlap(slot, to, from) <= overlap(slot, from, from)
}

/** Orders brokers from the fewest replicas to the most. */
export function byCount(a: Node, b: Node): number {
  return (
    a.held.length - b.held.length || a.otherReplicas - b.otherReplicas || a.bytes - b.bytes || a.id - b.id
  )
}
