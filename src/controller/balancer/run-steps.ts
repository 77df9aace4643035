/**
 * The decisions of a balancer run: begin, advance and end. Each writes its partition changes and the run's state in one
 * batch, so a new controller knows exactly which reassignments belong to the run.
 *
 * Invariants:
 * - A move starts only from the replicas that it was planned for, and only while the replicas that stay are in sync.
 * - The balancer never changes or cancels a reassignment that it has not started.
 */
import {
  ALL_BROKERS,
  BROKER_RESOURCE,
  type ClusterImage,
  type PartitionImage,
} from '../../metadata/cluster-image.ts'
import {
  balancerConfigOf,
  balancerConfigShape,
  excludedConfig,
  isExcluded,
} from '../../metadata/config-runtime.ts'
import { PARTITIONS_PER_MOVE_MAX } from '../../metadata/limits.ts'
import type { BalanceRun } from '../../metadata/management-records.ts'
import type { MetadataRecordInput } from '../../metadata/records.ts'
import { targetsOf } from '../../placement/disk-room.ts'
import { BALANCE_STATES } from '../../protocol/messages/balance-cluster.ts'
import { electionRules, isAvailable, isHealthy } from '../elections.ts'
import { Rejection, type DecisionContext } from '../operation.ts'
import { changeOf, type PartitionTarget } from '../partition-change.ts'
import { cancelReassignment, copiesLostLog, startReassignment } from '../reassignments.ts'
import { finalReplicas, isMoving, isSameList, type BalanceGoal, type Move } from './cluster-plan.ts'

const RUNNING = BALANCE_STATES.indexOf('running')
/** The move of a partition below `SMALL_BYTES` counts as only `SMALL_WEIGHT` of a move towards the concurrency limit. */
const SMALL_BYTES = 2 ** 20
const SMALL_WEIGHT = 1 / 16

export function activeRun({ balanceRun }: ClusterImage): BalanceRun | null {
  return balanceRun?.state === RUNNING ? balanceRun : null
}

export function bytesOf(moves: readonly Move[]): number {
  return moves.reduce((sum, move) => sum + move.sizeBytes * targetsOf(move).length, 0)
}

/** Begins a run, or changes the goal of the active one. */
export function beginRun(
  { image }: DecisionContext,
  goal: BalanceGoal,
  throttleBytesPerSecond: number,
  planned: readonly Move[],
): MetadataRecordInput[] {
  const before = activeRun(image)
  const excluded = goal.excludedBrokers.filter((id) => !isExcluded(image, id))
  const run: BalanceRun = {
    ...(before ?? { doneCount: 0, doneBytes: 0, totalCount: 0, totalBytes: 0, moves: [] }),
    state: RUNNING,
    reason: null,
    excludedBrokers: [...(before?.excludedBrokers ?? []), ...excluded],
    minReplicationFactor: goal.minReplicationFactor,
    allowSharedRacks: goal.allowSharedRacks,
    throttleBytesPerSecond: throttleBytesPerSecond || (before?.throttleBytesPerSecond ?? 0),
  }
  return [
    ...excluded.map((id) => brokerConfig(String(id), excludedConfig.name, 'true')),
    runRecord(run, planned),
  ]
}

/** Completes the moves that have ended and starts the next ones. @returns The records, and the moves that still wait. */
export function advanceRun(
  context: DecisionContext,
  run: BalanceRun,
  planned: readonly Move[],
): { readonly records: MetadataRecordInput[]; readonly waiting: Move[] } {
  const { image } = context
  const changes = new Changes(context)
  const moves: Move[] = []
  const done: Move[] = []
  for (const move of run.moves) {
    const partition = partitionOf(image, move)
    if (partition === undefined || !isSameList(finalReplicas(partition), move.to)) continue
    if (!isMoving(partition)) {
      changes.add(move, { election: 'preferred' })
      done.push(move)
    } else if (!targetsOf(move).some((id) => isExcluded(image, id)) || !changes.revert(move)) moves.push(move)
  }
  const slots = new MoveSlots(
    image,
    balancerConfigOf(image, context.settings.staticEntries).movesPerBrokerMax,
  )
  for (const move of moves) slots.take(move)
  const waiting = planned.filter((move) => {
    if (changes.records.length + moves.length >= PARTITIONS_PER_MOVE_MAX || !slots.hasRoom(move)) return true
    const partition = partitionOf(image, move)
    // Drop the move if the partition has been deleted or reassigned since it was planned. The next plan covers the partition.
    if (partition === undefined || !isSameList(finalReplicas(partition), move.from)) return false
    if (copiesLostLog(partition, move.to)) return false
    if (changes.has(move) || !isReady(image, partition, move)) return true
    changes.add(move, startReassignment(partition, move.to, image))
    slots.take(move)
    moves.push(move)
    return false
  })
  const next = {
    ...run,
    moves,
    doneCount: run.doneCount + done.length,
    doneBytes: run.doneBytes + bytesOf(done),
  }
  const isSame = moves.length === run.moves.length && moves.every((move, index) => move === run.moves[index])
  return { records: isSame ? [] : [...changes.records, runRecord(next, waiting)], waiting }
}

/** Ends a run. Unless the run has finished, its moves in progress and its broker exclusions are undone. Completed moves stay. */
export function endRun(
  context: DecisionContext,
  run: BalanceRun,
  state: 'finished' | 'cancelled' | 'failed',
  reason: string | null = null,
): MetadataRecordInput[] {
  const changes = new Changes(context)
  for (const move of run.moves) changes.revert(move)
  const included = state === 'finished' ? [] : run.excludedBrokers
  return [
    ...changes.records,
    ...included.map((id) => brokerConfig(String(id), excludedConfig.name, null)),
    {
      kind: 'balanceRun',
      ...run,
      ...(state === 'finished' ? { totalCount: run.doneCount, totalBytes: run.doneBytes } : {}),
      state: BALANCE_STATES.indexOf(state),
      reason,
      moves: [],
    },
  ]
}

/** Cancels the active run. It also turns the continuous balancer off, which would otherwise start the run again. */
export function cancelRun(context: DecisionContext): MetadataRecordInput[] {
  const run = activeRun(context.image)
  if (run === null) return []
  const { isContinuous } = balancerConfigOf(context.image, context.settings.staticEntries)
  const off = isContinuous ? [brokerConfig(ALL_BROKERS, balancerConfigShape.isContinuous.name, 'false')] : []
  return [...endRun(context, run, 'cancelled'), ...off]
}

export function partitionOf(image: ClusterImage, { topicId, partitionId }: Move): PartitionImage | undefined {
  return image.topicsById.get(topicId)?.partitions[partitionId]
}

function isReady(image: ClusterImage, partition: PartitionImage, { from, to }: Move): boolean {
  if (partition.leader === null || isMoving(partition)) return false
  return to.every((id) => (from.includes(id) ? partition.isr.includes(id) : isAvailable(image, id)))
}

function runRecord(run: BalanceRun, waiting: readonly Move[]): MetadataRecordInput {
  const totalCount = run.doneCount + run.moves.length + waiting.length
  return {
    kind: 'balanceRun',
    ...run,
    totalCount,
    totalBytes: run.doneBytes + bytesOf(run.moves) + bytesOf(waiting),
  }
}

function brokerConfig(resourceName: string, name: string, value: string | null): MetadataRecordInput {
  return { kind: 'config', resourceType: BROKER_RESOURCE, resourceName, name, value }
}

/** The partition changes of one decision. Each is computed from the image, so a partition may have only one. */
class Changes {
  readonly records: MetadataRecordInput[] = []
  readonly #image: ClusterImage
  readonly #rulesOf: ReturnType<typeof electionRules>
  readonly #preferredRulesOf: ReturnType<typeof electionRules>
  readonly #changed = new Set<PartitionImage | undefined>()

  constructor(context: DecisionContext) {
    this.#image = context.image
    this.#rulesOf = electionRules(context)
    this.#preferredRulesOf = electionRules(context, (id) => isHealthy(context, id))
  }

  has(move: Move): boolean {
    return this.#changed.has(partitionOf(this.#image, move))
  }

  add({ topicId, partitionId }: Move, target: PartitionTarget): void {
    const topic = this.#image.topicsById.get(topicId)!
    const partition = topic.partitions[partitionId]!
    if (target.election === 'preferred' && partition.leader === null) return
    const rulesOf = target.election === 'preferred' ? this.#preferredRulesOf : this.#rulesOf
    const change = changeOf(partition, target, rulesOf(topic))
    this.#changed.add(partition)
    if (change !== null) this.records.push({ kind: 'partitionChange', topicId, partitionId, ...change })
  }

  /** Reverts a move in progress. @returns False if the move must continue, because too few of the original replicas are in sync. */
  revert(move: Move): boolean {
    const partition = partitionOf(this.#image, move)
    if (partition === undefined || !isMoving(partition) || !isSameList(finalReplicas(partition), move.to))
      return true
    const rules = this.#rulesOf(this.#image.topicsById.get(move.topicId)!)
    try {
      this.add(move, { ...cancelReassignment(partition, rules), replicas: move.from })
      return true
    } catch (error) {
      if (error instanceof Rejection) return false
      throw error
    }
  }
}

/** Limits the copies that each broker sends or receives at a time. */
class MoveSlots {
  readonly #image: ClusterImage
  readonly #limit: number
  readonly #used = new Map<number, number>()

  constructor(image: ClusterImage, limit: number) {
    this.#image = image
    this.#limit = limit
  }

  hasRoom(move: Move): boolean {
    return this.#brokersOf(move).every((id) => (this.#used.get(id) ?? 0) < this.#limit)
  }

  take(move: Move): void {
    const weight = move.sizeBytes < SMALL_BYTES ? SMALL_WEIGHT : 1
    for (const id of this.#brokersOf(move)) this.#used.set(id, (this.#used.get(id) ?? 0) + weight)
  }

  #brokersOf(move: Move): number[] {
    const targets = targetsOf(move)
    const leader = targets.length === 0 ? null : (partitionOf(this.#image, move)?.leader ?? null)
    return leader === null ? targets : [...targets, leader]
  }
}
