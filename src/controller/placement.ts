/**
 * Replica placement. Leaders are assigned round-robin over the live brokers, starting at one with the fewest preferred
 * leaderships, so that many small topics spread evenly. Followers come after the leader, shifted by one in each round,
 * so that a failed broker's load spreads over all others. Two replicas of a partition share a rack only if no rack is
 * without one, and likewise for machines. A machine that is down counts: its replica starts out of sync and catches up.
 */
import { assert } from '../base/assert.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { Random } from '../env/index.ts'
import { liveBrokers } from '../metadata/cluster-image.ts'
import type { BrokerImage, ClusterImage } from '../metadata/cluster-image.ts'
import { isExcluded } from '../metadata/config-runtime.ts'
import {
  PARTITIONS_PER_REQUEST_MAX,
  PARTITIONS_TOTAL_MAX,
  REPLICAS_PER_PARTITION_MAX,
} from '../metadata/limits.ts'
import { isVersionFinalized, VersionLevel } from '../metadata/features.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { Rejection } from './operation.ts'
import type { Overlap } from './failure-domains.ts'
import { isAvailable } from './elections.ts'
import { FailureDomains, FULL_OVERLAP, OVERLAPS } from './failure-domains.ts'
import { firstLeaderEpoch } from './recovered-image.ts'

/** Counts each broker's preferred leaderships, including those that the current request adds. */
export class LeaderTally {
  readonly #image: ClusterImage
  #counts: Map<number, number> | null = null

  constructor(image: ClusterImage) {
    this.#image = image
  }

  add(assignments: Iterable<readonly number[]>): void {
    for (const replicas of assignments) addTo(this.#known(), replicas)
  }

  /** @returns The index of a broker with the lowest count; ties are broken at random. */
  pickLeast(brokers: readonly BrokerImage[], random: Pick<Random, 'below'>): number {
    const counts = brokers.map(({ id }) => this.#known().get(id) ?? 0)
    const least = Math.min(...counts)
    const indexes = [...counts.keys()].filter((index) => counts[index] === least)
    return indexes[random.below(indexes.length)]!
  }

  /** Computed on first use, because it scans every partition. */
  #known(): Map<number, number> {
    if (this.#counts !== null) return this.#counts
    const counts = new Map<number, number>()
    for (const { partitions } of this.#image.topicsById.values())
      for (const { replicas } of partitions) addTo(counts, replicas)
    this.#counts = counts
    return counts
  }
}

function addTo(counts: Map<number, number>, [leader]: readonly number[]): void {
  if (leader !== undefined) counts.set(leader, (counts.get(leader) ?? 0) + 1)
}

export interface Candidates {
  /** At least one. */
  readonly live: readonly BrokerImage[]
  readonly offline: readonly BrokerImage[]
}

/**
 * The brokers for new partitions: the registered ones that are not being removed. Only if those are too few, live excluded
 * brokers count too, as in earlier releases.
 *
 * @throws {Rejection} `INVALID_REPLICATION_FACTOR`, with the message that `describe` makes of the cause.
 */
export function getCandidates(
  image: ClusterImage,
  replicationFactor: number,
  describe: (cause: string) => string,
): Candidates {
  const stays = ({ id }: BrokerImage): boolean => !isExcluded(image, id)
  const allLive = liveBrokers(image)
  const live = allLive.filter(stays)
  const offline = offlineBrokers(image).filter(stays)
  const count = live.length + offline.length
  if (live.length > 0 && count >= replicationFactor) return { live, offline }
  if (allLive.length >= replicationFactor) return { live: allLive, offline }
  const counted = count === image.brokers.size ? 'registered' : 'registered and not being removed'
  const cause =
    count >= replicationFactor
      ? 'no broker that could lead is alive'
      : `only ${count} ${count === 1 ? 'broker is' : 'brokers are'} ${counted}`
  throw new Rejection('INVALID_REPLICATION_FACTOR', describe(cause))
}

/**
 * @param brokers - The candidates, ordered by ID.
 * @param start - The index of the broker that leads partition 0.
 * @param firstIndex - The index of the first partition to place.
 * @param offline - Used instead of a second replica on one machine, and if there are too few candidates.
 * @returns The replicas of each partition, the leader first.
 */
export function placeReplicas(
  brokers: readonly BrokerImage[],
  options: { start: number; firstIndex: number; partitionCount: number; replicationFactor: number },
  offline: readonly BrokerImage[] = [],
): number[][] {
  const { start, firstIndex, partitionCount, replicationFactor } = options
  assert(
    replicationFactor >= 1 && replicationFactor <= brokers.length + offline.length,
    'The replication factor must not exceed the number of brokers',
  )
  const positions = Array.from({ length: partitionCount }, (_, index) => start + firstIndex + index)
  // Rotation alone is uneven with racks: a broker gets the turns of all that are skipped before it.
  const loads = brokers.some(({ rack }) => rack !== null) ? new Map<number, number>() : null
  const addLoad = (id: number): void => void loads?.set(id, (loads.get(id) ?? 0) + 1)
  for (const position of positions) addLoad(brokers[position % brokers.length]!.id)
  const placed: number[][] = []
  for (const position of positions) {
    const round = Math.floor(position / brokers.length)
    const replicas = pickFrom(brokers, offline, position % brokers.length, round, replicationFactor, loads)
    for (const id of replicas.slice(1)) addLoad(id)
    placed.push(replicas)
  }
  return placed
}

/** The registered brokers that are fenced or shutting down, ordered by ID. */
export function offlineBrokers(image: ClusterImage): readonly BrokerImage[] {
  return [...image.brokers.values()].filter(({ id }) => !isAvailable(image, id)).sort((a, b) => a.id - b.id)
}

/** @param loads - Replicas by broker ID. If given, the least loaded followers are preferred. */
function pickFrom(
  brokers: readonly BrokerImage[],
  offline: readonly BrokerImage[],
  leaderIndex: number,
  round: number,
  count: number,
  loads: ReadonlyMap<number, number> | null,
): number[] {
  const leader = brokers[leaderIndex]!
  // The brokers after the leader, rotated by one more position in each round.
  const others = Array.from({ length: brokers.length - 1 }, (_, step) => {
    const distance = 1 + ((step + round) % (brokers.length - 1))
    return brokers[(leaderIndex + distance) % brokers.length]!
  })
  if (loads !== null) others.sort((a, b) => (loads.get(a.id) ?? 0) - (loads.get(b.id) ?? 0))
  const picked = [leader]
  const domains = new FailureDomains(picked)
  const pick = (candidates: readonly BrokerImage[], overlapMax: Overlap): void => {
    for (const broker of candidates) {
      if (picked.length === count) return
      if (picked.includes(broker) || domains.overlap(broker) > overlapMax) continue
      picked.push(broker)
      domains.add(broker)
    }
  }
  const shift = round * brokers.length + leaderIndex
  const rotated = offline.map((_, index) => offline[(index + shift) % offline.length]!)
  for (const candidates of [others, rotated])
    for (const overlapMax of OVERLAPS) if (overlapMax < FULL_OVERLAP) pick(candidates, overlapMax)
  pick([...others, ...rotated], FULL_OVERLAP)
  return picked.map((broker) => broker.id)
}

/**
 * Validates a client's replica assignment for one partition.
 * @throws {Rejection} `INVALID_REPLICA_ASSIGNMENT`.
 */
export function checkAssignment(image: ClusterImage, replicas: readonly number[], index: number): void {
  const reject = (problem: string): never => {
    throw new Rejection(
      'INVALID_REPLICA_ASSIGNMENT',
      `Cannot assign replicas to partition ${index}: ${problem}`,
    )
  }
  if (replicas.length === 0) reject('the replica list is empty')
  if (replicas.length > image.brokers.size)
    reject(`the replica list has ${replicas.length} brokers, the cluster has ${image.brokers.size}`)
  if (new Set(replicas).size < replicas.length) reject('the replica list has a duplicate broker')
  const unknown = replicas.filter((id) => !image.brokers.has(id))
  if (unknown.length > 0) reject(`there is no broker ${unknown.join(', ')}`)
  if (replicas.length > REPLICAS_PER_PARTITION_MAX)
    reject(
      `the replica list has ${replicas.length} brokers, at most ${REPLICAS_PER_PARTITION_MAX} are allowed`,
    )
  if (!replicas.some((id) => isAvailable(image, id))) reject('all brokers in the replica list are offline')
}

/**
 * Enforces the partition limits per request and per cluster (docs/development/faults.md X26).
 * @param alreadyCount - Partitions that the request creates before these.
 * @returns `addedCount`.
 * @throws {Rejection} `POLICY_VIOLATION`.
 */
export function checkedGrowth(image: ClusterImage, alreadyCount: number, addedCount: number): number {
  const inRequest = alreadyCount + addedCount
  if (inRequest > PARTITIONS_PER_REQUEST_MAX) {
    throw new Rejection(
      'POLICY_VIOLATION',
      `The request would create ${inRequest} partitions, at most ${PARTITIONS_PER_REQUEST_MAX} are allowed: split it`,
    )
  }
  const total = image.partitionCount + inRequest
  if (total > PARTITIONS_TOTAL_MAX) {
    throw new Rejection(
      'POLICY_VIOLATION',
      `The cluster would have ${total} partitions, at most ${PARTITIONS_TOTAL_MAX} are allowed`,
    )
  }
  return addedCount
}

/**
 * The record of a new partition. Its available replicas form the ISR, and the first of them leads.
 *
 * @param restoredEpoch - The leader epoch of a partition that starts with records from the bucket. Any other starts empty.
 */
export function newPartitionRecord(
  image: ClusterImage,
  topicId: string,
  partitionId: number,
  replicas: readonly number[],
  restoredEpoch?: number,
): MetadataRecordInput {
  const leaderEpoch = restoredEpoch ?? firstLeaderEpoch(image)
  const isr = replicas.filter((id) => isAvailable(image, id))
  assert(isr.length > 0, 'A new partition must have a live replica')
  // A leader without an in-sync follower reports no commit point, and may be dead already (R25).
  const needsPoint = restoredEpoch === undefined && isr.length === 1 && replicas.length > 1
  return {
    kind: 'partition',
    partitionId,
    topicId,
    replicas,
    isr,
    removingReplicas: [],
    addingReplicas: [],
    // A replica that holds an earlier log of this partition then sets its records aside.
    ...(leaderEpoch > 0 && isVersionFinalized(image, VersionLevel.LOG_COMPARISON)
      ? { recoveryEpoch: leaderEpoch }
      : {}),
    ...(leaderEpoch > 0 && isVersionFinalized(image, VersionLevel.ACCEPTED_LOSS)
      ? { lossEpoch: leaderEpoch }
      : {}),
    ...(needsPoint && isVersionFinalized(image, VersionLevel.COMMIT_POINTS)
      ? { commitPoints: [{ endOffset: 0, epoch: -1, startOffset: 0 }] }
      : {}),
    leader: isr[0]!,
    leaderEpoch,
    partitionEpoch: 0,
    directories: replicas.map((id) => directoryOf(image.brokers.get(id))),
  }
}

/** A broker with one directory must use it; one with several reports its choice later. */
function directoryOf(broker: BrokerImage | undefined): string {
  return broker?.logDirs.length === 1 ? broker.logDirs[0]! : ZERO_UUID
}
