/** Turns the metadata and the brokers' disk usage into the balancer's plan, or rejects the goal with the reason. Pure. */
import { maxOf } from '../../base/arrays.ts'
import type { BrokerImage, ClusterImage, PartitionImage } from '../../metadata/cluster-image.ts'
import { isExcluded } from '../../metadata/config-runtime.ts'
import { REPLICAS_PER_PARTITION_MAX } from '../../metadata/limits.ts'
import type { BalanceRun } from '../../metadata/management-records.ts'
import { isInternalTopic } from '../../metadata/topic-name.ts'
import { findFullTarget, targetsOf } from '../../placement/disk-room.ts'
import { planReplicas, type PlanGoal } from '../../placement/plan-replicas.ts'
import type { ResponseOf } from '../../protocol/apis.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { isAvailable } from '../elections.ts'
import { machineOf } from '../failure-domains.ts'
import { Rejection } from '../operation.ts'
import { copiesLostLog, LOST_LOG } from '../reassignments.ts'

export type BalanceGoal = Pick<BalanceRun, 'excludedBrokers' | 'minReplicationFactor' | 'allowSharedRacks'>
export type Move = BalanceRun['moves'][number]
type BrokerRow = ResponseOf<'BalanceCluster'>['brokers'][number]

export interface DiskUsage {
  readonly roomBytes: number
  /** The partition sizes in bytes, by topic name and then by partition. */
  readonly sizes: ReadonlyMap<string, ReadonlyMap<number, number>>
}

export interface ClusterPlan {
  /** The planned moves. A move that adds no broker only changes the leader. */
  readonly moves: readonly Move[]
  readonly brokers: BrokerRow[]
}

export function refusal(error: ErrorName, cause: string): Rejection {
  return new Rejection(error, `Cannot balance the cluster: ${cause}`)
}

/** The brokers that are to hold replicas. @throws {Rejection} */
export function targetBrokers(image: ClusterImage, goal: BalanceGoal): BrokerImage[] {
  const { excludedBrokers, minReplicationFactor: factor } = goal
  const unknown = excludedBrokers.find((id) => !image.brokers.has(id))
  if (unknown !== undefined) throw refusal('BROKER_ID_NOT_REGISTERED', `there is no broker ${unknown}`)
  const targets = [...image.brokers.values()]
    .filter(({ id }) => !excludedBrokers.includes(id) && !isExcluded(image, id))
    .sort((a, b) => a.id - b.id)
  if (targets.length === 0) throw refusal('INVALID_REPLICATION_FACTOR', 'no broker would be left')
  const factorMax = Math.min(targets.length, REPLICAS_PER_PARTITION_MAX)
  if (factor < 0 || factor > factorMax)
    throw refusal(
      'INVALID_REPLICATION_FACTOR',
      `the replication factor is ${factor}, and must be from 1 to ${factorMax} with these brokers`,
    )
  const down = targets.find(({ id }) => !isAvailable(image, id))
  if (down !== undefined)
    throw refusal(
      'BROKER_NOT_AVAILABLE',
      `broker ${down.id} is down. Start it, or exclude it to move its replicas away`,
    )
  return targets
}

/** The replicas after any reassignment in progress. */
export function finalReplicas({ replicas, removingReplicas }: PartitionImage): number[] {
  return replicas.filter((id) => !removingReplicas.includes(id))
}

/** @throws {Rejection} */
export function planCluster(
  image: ClusterImage,
  usage: ReadonlyMap<number, DiskUsage>,
  goal: BalanceGoal,
  depth: PlanGoal,
): ClusterPlan {
  const targets = targetBrokers(image, goal)
  const silent = targets.find(({ id }) => !usage.has(id))
  if (silent !== undefined)
    throw refusal(
      'BROKER_NOT_AVAILABLE',
      `broker ${silent.id} does not report its disk usage to the controller`,
    )
  const topics = [...image.topicsByName.values()].sort((a, b) => (a.name < b.name ? -1 : 1))
  const partitions = topics.flatMap(({ name: topic, id: topicId, partitions: all }) =>
    all.map((state, partitionId) => {
      const replicas = finalReplicas(state)
      const sizeOn = (id: number): number => usage.get(id)?.sizes.get(topic)?.get(partitionId) ?? 0
      const wanted = Math.max(replicas.length, goal.minReplicationFactor)
      const replicationFactor = isInternalTopic(topic) ? Math.min(wanted, targets.length) : wanted
      if (replicationFactor > targets.length)
        throw refusal(
          'INVALID_REPLICATION_FACTOR',
          `${topic}-${partitionId} has ${wanted} replicas, and ${targets.length} of the brokers would be left. Lower its replication factor first`,
        )
      return {
        topic,
        topicId,
        partitionId,
        state,
        replicas,
        replicationFactor,
        sizeBytes: maxOf(state.replicas.map(sizeOn)),
      }
    }),
  )
  const roomBytes = (id: number): number => usage.get(id)!.roomBytes
  const brokers = targets.map((broker) => ({
    id: broker.id,
    rack: broker.rack,
    host: machineOf(broker),
    roomBytes: roomBytes(broker.id),
  }))
  const planned = planReplicas(brokers, partitions, depth)
  const rows = new Map([...image.brokers.values()].map((broker) => [broker.id, emptyRow(broker, targets)]))
  const moves: Move[] = []
  for (const [
    index,
    { topic, topicId, partitionId, state, replicas: from, sizeBytes },
  ] of partitions.entries()) {
    const to = planned[index]!
    for (const id of from) addLoad(rows.get(id)?.before, id === state.leader, sizeBytes)
    for (const id of to) addLoad(rows.get(id)?.after, id === to[0], sizeBytes)
    const isElectionDue = state.leader !== to[0] && mayElect(image, state, to[0]!) && !isMoving(state)
    if (isSameList(from, to) && !isElectionDue) continue
    if (copiesLostLog(state, to))
      throw refusal('INVALID_REPLICA_ASSIGNMENT', `the only replica of ${topic}-${partitionId} ${LOST_LOG}`)
    if (!goal.allowSharedRacks && !isInternalTopic(topic))
      checkRacks(image, `${topic}-${partitionId}`, from, to)
    moves.push({
      topicId,
      partitionId,
      from,
      to,
      sizeBytes: targetsOf({ from, to }).length === 0 ? 0 : sizeBytes,
    })
  }
  const full = findFullTarget(moves, roomBytes)
  if (full !== null) throw refusal('KAFKA_STORAGE_ERROR', `${full}. Free space there, or exclude the broker`)
  return { moves, brokers: [...rows.values()].sort((a, b) => a.brokerId - b.brokerId) }
}

export function isSameList(a: readonly number[], b: readonly number[]): boolean {
  return a.length === b.length && a.every((id, index) => id === b[index])
}

export function isMoving({ addingReplicas, removingReplicas }: PartitionImage): boolean {
  return addingReplicas.length + removingReplicas.length > 0
}

function mayElect(image: ClusterImage, { isr }: PartitionImage, id: number): boolean {
  return isr.includes(id) && image.brokers.get(id)?.isDiskSlow !== true
}

/** Rejects a move that reduces a partition's number of racks, or that adds a replica in a named rack which already has one. */
function checkRacks(image: ClusterImage, name: string, from: readonly number[], to: readonly number[]): void {
  const brokersOf = (ids: readonly number[]): BrokerImage[] =>
    ids.flatMap((id) => image.brokers.get(id) ?? [])
  const countRacks = (ids: readonly number[]): number =>
    new Set(brokersOf(ids).map((broker) => broker.rack ?? machineOf(broker))).size
  const hasRacks = brokersOf(to).some(({ rack }) => rack !== null)
  const needed = hasRacks && to.length > from.length ? to.length : countRacks(from)
  if (countRacks(to) >= needed) return
  throw refusal(
    'INVALID_REPLICA_ASSIGNMENT',
    `${name} needs ${needed} ${hasRacks ? 'racks' : 'machines'}, and the brokers offer ${countRacks(to)}. Add a broker in another one, or allow shared racks (--allow-shared-racks)`,
  )
}

function emptyRow(broker: BrokerImage, targets: readonly BrokerImage[]): BrokerRow {
  const none = (): BrokerRow['before'] => ({ replicas: 0, leaders: 0, bytes: 0 })
  return {
    brokerId: broker.id,
    rack: broker.rack,
    isExcluded: !targets.includes(broker),
    before: none(),
    after: none(),
  }
}

function addLoad(load: BrokerRow['before'] | undefined, isLeader: boolean, sizeBytes: number): void {
  if (load === undefined) return
  load.replicas++
  load.leaders += Number(isLeader)
  load.bytes += sizeBytes
}
