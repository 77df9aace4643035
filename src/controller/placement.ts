/**
 * Replica placement. Leaders are assigned round-robin over the live brokers, starting at one with the fewest preferred
 * leaderships, so that many small topics spread evenly. Followers come after the leader, shifted by one in each round,
 * so that a failed broker's load spreads over all others. Two replicas of a partition share a rack only if every rack already has
 * a replica, and likewise for machines. A rack or machine that is down is used too: its replica starts out of sync and catches up
 * later. The exception is a partition that would then have too few live replicas to accept writes.
 */
import { minOf } from '../base/arrays.ts'
import { assert } from '../base/assert.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { Random } from '../env/index.ts'
import { liveBrokers, type BrokerImage, type ClusterImage } from '../metadata/cluster-image.ts'
import { isExcluded } from '../metadata/config-runtime.ts'
import {
  PARTITIONS_PER_REQUEST_MAX,
  PARTITIONS_TOTAL_MAX,
  REPLICAS_PER_PARTITION_MAX,
} from '../metadata/limits.ts'
import type { MetadataRecordInput } from '../metadata/records.ts'
import { Rejection, type DecisionContext } from './operation.ts'
import { electionRules, isAvailable } from './elections.ts'
import { FailureDomains } from './failure-domains.ts'
import { firstLeaderEpoch } from './recovered-image.ts'

interface Load {
  leaderships: number
  replicas: number
}

/** Counts each broker's preferred leaderships and replicas, including those that the current request adds. */
export class LoadTally {
  readonly #image: ClusterImage
  #loads: Map<number, Load> | null = null

  constructor(image: ClusterImage) {
    this.#image = image
  }

  add(assignments: Iterable<readonly number[]>): void {
    for (const replicas of assignments) addTo(this.#known(), replicas)
  }

  replicaCountOf(brokerId: number): number {
    return this.#known().get(brokerId)?.replicas ?? 0
  }

  /** @returns The index of a broker with the fewest preferred leaderships; ties are broken at random. */
  pickLeader(brokers: readonly BrokerImage[], random: Pick<Random, 'below'>): number {
    const counts = brokers.map(({ id }) => this.#known().get(id)?.leaderships ?? 0)
    const least = minOf(counts)
    const indexes = [...counts.keys()].filter((index) => counts[index] === least)
    return indexes[random.below(indexes.length)]!
  }

  /** Returns the loads by broker ID. They are computed on first use, because that scans every partition. */
  #known(): Map<number, Load> {
    if (this.#loads !== null) return this.#loads
    const loads = new Map<number, Load>()
    for (const { partitions } of this.#image.topicsById.values())
      for (const { replicas } of partitions) addTo(loads, replicas)
    this.#loads = loads
    return loads
  }
}

function addTo(loads: Map<number, Load>, replicas: readonly number[]): void {
  for (const id of replicas) {
    let load = loads.get(id)
    if (load === undefined) loads.set(id, (load = { leaderships: 0, replicas: 0 }))
    load.replicas++
    if (id === replicas[0]) load.leaderships++
  }
}

export interface Candidates {
  /** The live candidates. There is at least one. */
  readonly live: readonly BrokerImage[]
  readonly offline: readonly BrokerImage[]
}

/**
 * The brokers for new partitions: the registered ones that are not being removed. If those are too few, live excluded brokers are
 * used too, as in earlier releases.
 *
 * @throws {Rejection} `INVALID_REPLICATION_FACTOR`, with the message that `describe` builds from the cause.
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

/** The `min.insync.replicas` of a topic that is being created with `config`. */
export function minInsyncReplicasOf(
  name: string,
  config: ReadonlyMap<string, string>,
  context: DecisionContext,
): number {
  const own = config.get('min.insync.replicas')
  return own === undefined ? electionRules(context)({ name }).minInsyncReplicas : Number(own)
}

export interface PlacementOptions {
  /** The index of the broker that leads partition 0. */
  readonly start: number
  /** The index of the first partition to place. */
  readonly firstIndex: number
  readonly partitionCount: number
  readonly replicationFactor: number
  /** The number of replicas of each partition that must be on live brokers, if that many are alive. Default: 1. */
  readonly minInsyncReplicas?: number
  /** The load of the other topics. Default: none. */
  readonly tally?: Pick<LoadTally, 'replicaCountOf'>
}

/**
 * @param brokers - The live candidates, ordered by ID.
 * @param offline - Used instead of a second replica in one rack or on one machine, and if there are too few candidates.
 * @returns The replicas of each partition, the leader first.
 */
export function placeReplicas(
  brokers: readonly BrokerImage[],
  options: PlacementOptions,
  offline: readonly BrokerImage[] = [],
): number[][] {
  const { start, firstIndex, partitionCount, replicationFactor, minInsyncReplicas = 1, tally } = options
  assert(
    replicationFactor >= 1 && replicationFactor <= brokers.length + offline.length,
    'The replication factor must not exceed the number of brokers',
  )
  const neededCount = Math.min(minInsyncReplicas, replicationFactor)
  // Limit the replicas on offline brokers so that the partition can accept writes. If too few brokers are live for that anyway,
  // set no limit, because a worse spread would gain nothing.
  const offlineMax = neededCount > brokers.length ? replicationFactor : replicationFactor - neededCount
  const positions = Array.from({ length: partitionCount }, (_, index) => start + firstIndex + index)
  const loads = new Map<number, number>()
  const addLoad = (id: number): void => void loads.set(id, (loads.get(id) ?? 0) + 1)
  for (const position of positions) addLoad(brokers[position % brokers.length]!.id)
  const byTopicLoad = (a: BrokerImage, b: BrokerImage): number =>
    (loads.get(a.id) ?? 0) - (loads.get(b.id) ?? 0)
  const byClusterLoad = (a: BrokerImage, b: BrokerImage): number =>
    tally === undefined ? 0 : tally.replicaCountOf(a.id) - tally.replicaCountOf(b.id)
  // Take the brokers' load from other topics into account only for the last few partitions, one per broker. That load is constant
  // here, so using it throughout would give all partitions of a leader the same followers.
  const lastRoundStart = partitionCount - brokers.length - offline.length
  const hasChoice = replicationFactor > 1 && replicationFactor < brokers.length + offline.length
  return positions.map((position, index) => {
    const leader = brokers[position % brokers.length]!
    const rotation = [...followersAt(brokers, position), ...rotated(offline, position)]
    let followers = rotation.slice(0, replicationFactor - 1)
    if (hasChoice) {
      // Sort the possible followers by load. Round-robin order alone is uneven, because a broker would also be picked in place of
      // every skipped broker before it.
      const preferred = rotation.toSorted(
        (a, b) => byTopicLoad(a, b) || (index < lastRoundStart ? 0 : byClusterLoad(a, b)),
      )
      const picked = pickFollowers(leader, preferred, replicationFactor - 1, offline, offlineMax)
      followers = rotation.filter((broker) => picked.has(broker))
    }
    for (const { id } of followers) addLoad(id)
    return [leader, ...followers].map(({ id }) => id)
  })
}

/** The registered brokers that are fenced or shutting down, ordered by ID. */
export function offlineBrokers(image: ClusterImage): readonly BrokerImage[] {
  return [...image.brokers.values()].filter(({ id }) => !isAvailable(image, id)).sort((a, b) => a.id - b.id)
}

/** The brokers after the leader, rotated by one more position in each round. */
function followersAt(brokers: readonly BrokerImage[], position: number): BrokerImage[] {
  const others = rotated(brokers, position).slice(1)
  return rotated(others, Math.floor(position / brokers.length))
}

function rotated<T>(items: readonly T[], shift: number): T[] {
  const first = shift % Math.max(1, items.length)
  return items.slice(first).concat(items.slice(0, first))
}

/** Picks `count` followers, each time the broker that adds the most protection. Ties go to the first in `candidates`. */
function pickFollowers(
  leader: BrokerImage,
  candidates: readonly BrokerImage[],
  count: number,
  offline: readonly BrokerImage[],
  offlineMax: number,
): Set<BrokerImage> {
  const picked = new Set<BrokerImage>()
  const domains = new FailureDomains([leader])
  let offlineCount = 0
  while (picked.size < count) {
    let best: { readonly broker: BrokerImage; readonly rank: readonly number[] } | null = null
    for (const broker of candidates) {
      const isOffline = offline.includes(broker)
      if (picked.has(broker) || (isOffline && offlineCount >= offlineMax)) continue
      const rank = rankOf(broker, isOffline, domains)
      if (best === null || isBefore(rank, best.rank)) best = { broker, rank }
    }
    assert(best !== null, 'There must be a broker for each replica')
    picked.add(best.broker)
    domains.add(best.broker)
    if (offline.includes(best.broker)) offlineCount++
  }
  return picked
}

/**
 * Ranks a broker as a follower; lower is better. A rack without a replica ranks first, preferably with a live broker. Next comes
 * a machine without a replica, in the least used rack.
 */
function rankOf(broker: BrokerImage, isOffline: boolean, domains: FailureDomains): readonly number[] {
  const inRackCount = domains.countInRackOf(broker)
  const overlap = domains.overlap(broker)
  return inRackCount === 0 ? [0, Number(isOffline), overlap] : [overlap, inRackCount, Number(isOffline)]
}

function isBefore(rank: readonly number[], other: readonly number[]): boolean {
  const index = rank.findIndex((value, at) => value !== other[at])
  return index >= 0 && rank[index]! < other[index]!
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
): Extract<MetadataRecordInput, { kind: 'partition' }> {
  const leaderEpoch = restoredEpoch ?? firstLeaderEpoch(image)
  const isr = replicas.filter((id) => isAvailable(image, id))
  assert(isr.length > 0, 'A new partition must have a live replica')
  // If only the leader is in sync, record an initial commit point (a position that covers every committed record). A leader
  // without an in-sync follower reports none itself, and may already be dead (R25).
  const needsPoint = restoredEpoch === undefined && isr.length === 1 && replicas.length > 1
  return {
    kind: 'partition',
    partitionId,
    topicId,
    replicas,
    isr,
    removingReplicas: [],
    addingReplicas: [],
    // Store the first leader epoch as `recoveryEpoch` and `lossEpoch`, so that a replica that still has an older log of this
    // partition sets its records aside.
    ...(leaderEpoch > 0 ? { recoveryEpoch: leaderEpoch, lossEpoch: leaderEpoch } : {}),
    ...(needsPoint ? { commitPoints: [{ endOffset: 0, epoch: -1, startOffset: 0 }] } : {}),
    leader: isr[0]!,
    leaderEpoch,
    partitionEpoch: 0,
    directories: replicas.map((id) => directoryOf(image.brokers.get(id))),
  }
}

/** The directory to assign a replica to: the broker's only one, or ZERO_UUID if it has several and reports its choice later. */
function directoryOf(broker: BrokerImage | undefined): string {
  return broker?.logDirs.length === 1 ? broker.logDirs[0]! : ZERO_UUID
}
