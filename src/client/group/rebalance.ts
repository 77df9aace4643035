/**
 * Brings what a member owns to what it shall own, one step after the other, and tells the application.
 *
 *   give back: no more records ─► what is in hand is finished ─► commit ─► onRevoked ─► the coordinator is told
 *   take:      committed offsets ─► assigned, but paused ─► onAssigned ─► records ─► the coordinator is told
 *   lost:      no more records, at once ─► handlers' signals abort ─► onLost
 *   cut off:   no more records ─► handlers' signals abort ─► records again (with retries: once the coordinator responds), or lost
 *
 * Invariants:
 * - The coordinator is told of a partition given back only when nothing of it is in hand (G1).
 * - The coordinator is never told less than what is owned: what a member does not name counts as given back.
 * - Nothing is taken while a heartbeat has gone unanswered since: what it told may have given it to others (`isCertain`).
 * - Listeners are called one at a time. What was lost meanwhile is not told of as given back.
 * - Each step looks, after every wait, whether the member is still the one it was (`Membership.life`).
 */
import { groupBy } from '../../base/group-by.ts'
import type { Origin } from '../consumer/assigned-partition.ts'
import { RETRY, retry } from '../retry.ts'
import { ClientError, errorAt } from '../client-error.ts'
import type { Cluster } from '../cluster/cluster.ts'
import type { TopicIdAssignment } from '../consumer/consumer-options.ts'
import type { TopicPartition } from '../cluster/topic-info.ts'
import type { GroupConfig, GroupListener } from './group-options.ts'
import type { Membership, TopicIdPartitions } from './membership.ts'
import { notAMember } from './offsets.ts'
import type { CommittedOffset, GroupOffsets, OwnedPartition } from './offsets.ts'
import type { PartitionBaseline } from './partition-baseline.ts'
import { isDeliverable } from './progress.ts'
import type { TopicPartitionState, Progress } from './progress.ts'
import { TopicNames } from './topic-names.ts'
import type { RebalanceEvent } from '../monitor-types.ts'

/** The part of a consumer that reads what it is told to. */
export interface AssignmentEngine {
  assignMore(assignments: readonly TopicIdAssignment[]): void
  unassign(partitions: readonly TopicPartition[]): void
  pause(partitions: readonly TopicPartition[]): void
  resume(partitions: readonly TopicPartition[]): void
  /** Where it began to read the partition, or was sent to; null while that is not known. */
  originOf(partition: TopicPartition): Origin | null
}

export interface RebalancePorts {
  readonly cluster: Cluster
  readonly config: GroupConfig
  readonly baseline: PartitionBaseline
  readonly engine: AssignmentEngine
  readonly membership: Membership
  readonly offsets: GroupOffsets
  readonly progress: Progress
  /** Commits what the application is done with of these partitions, unless it sees to that itself, after all that was to be
   * committed before. Never rejects. */
  readonly commitProcessed: (partitions: readonly TopicPartitionState[]) => Promise<void>
  /** Calls a listener, if there is one, and awaits it. */
  readonly callListener: (what: keyof GroupListener, partitions: readonly TopicPartition[]) => Promise<void>
  /** These were assigned, and nothing of them has been handed out yet. */
  readonly onPartitionsAdded: (partitions: readonly TopicPartitionState[]) => void
  /** What it owns is what it shall own. */
  readonly onSettled: () => void
  readonly onFailed: (error: unknown) => void
  readonly signal: AbortSignal
}

export class Rebalance {
  readonly #ports: RebalancePorts
  readonly #names: TopicNames
  #target: readonly TopicIdPartitions[] | null = null
  /** Lost, and the application has not been told yet. */
  #lost: TopicPartition[] = []
  /** The target is a step on the way: an eager classic member revokes everything before it rejoins. */
  #isInterim = false
  #running: Promise<void> | null = null
  /** Something came that the step under way has not looked at. */
  #needsAnotherStep = false

  constructor(ports: RebalancePorts) {
    this.#ports = ports
    this.#names = new TopicNames(ports.cluster)
  }

  /** What the member shall own. */
  setTarget(target: readonly TopicIdPartitions[], isInterim: boolean): void {
    const { membership, progress } = this.#ports
    const granted = this.#target ?? []
    this.#target = target
    this.#isInterim = isInterim
    // A partition that is revoked before it was taken changes nothing here, but the coordinator waits for its release.
    const owned = byTopicId(progress.all())
    if (hasPartitionOutside(granted, [...target, ...owned])) membership.setOwned(owned)
    this.#start()
  }

  /** Takes everything away at once: others may have it already. */
  lose(): void {
    const { progress, engine } = this.#ports
    this.#target = null
    const lost = progress.all()
    this.#lost.push(...lost.map(({ topic, partition }) => ({ topic, partition })))
    if (lost.length > 0) this.#report('lost', lost)
    engine.unassign(lost)
    progress.remove(lost)
    this.#start()
    abortHandlers(lost) // Last, because it runs the application's abort listeners.
  }

  /** The member's session has probably expired. It keeps its positions, because a restarted coordinator renews all sessions. */
  suspendDelivery(): void {
    const { progress, engine, signal } = this.#ports
    const all = progress.all()
    if (!signal.aborted) engine.pause(all.filter(({ isRevoking }) => !isRevoking))
    abortHandlers(all)
  }

  /** Delivers again what `cutOff` has stopped. */
  resumeDelivery(): void {
    const { progress, engine, signal } = this.#ports
    const suspended = progress.all().filter(({ lost }) => lost.signal.aborted)
    for (const owned of suspended) owned.lost = new AbortController()
    if (!signal.aborted) engine.resume(suspended.filter(isDeliverable))
  }

  /** Resolves when nothing is under way. */
  async idle(): Promise<void> {
    while (this.#running !== null) await this.#running
  }

  /** Gives everything back: the end. */
  async revokeAll(): Promise<void> {
    await this.idle()
    const { progress } = this.#ports
    const all = progress.all()
    if (all.length > 0) await this.#revoke(all)
  }

  #start(): void {
    this.#needsAnotherStep = true
    this.#running ??= this.#run().finally(() => {
      this.#running = null
      if (this.#needsAnotherStep && !this.#ports.signal.aborted) this.#start()
    })
  }

  async #run(): Promise<void> {
    try {
      while (!this.#ports.signal.aborted && (await this.#step()));
    } catch (error) {
      if (!this.#ports.signal.aborted) this.#ports.onFailed(error)
    }
  }

  /** False when there is nothing left to do. */
  async #step(): Promise<boolean> {
    const { membership, progress, onSettled, callListener } = this.#ports
    this.#needsAnotherStep = false
    if (this.#lost.length > 0) {
      await callListener('onLost', this.#lost.splice(0))
      return true
    }
    const target = this.#target
    if (target === null) return false
    const { incarnation } = membership
    await this.#learnNames(target)
    if (this.#isStale(incarnation) || target !== this.#target) return true
    const targetPartitions = this.#named(target)
    const isInTarget = (owned: TopicPartitionState): boolean =>
      targetPartitions.some((one) => isSame(one, owned))
    const revoking = progress.all().filter((owned) => !isInTarget(owned))
    const added = targetPartitions.filter((one) => !isSame(one, progress.get(one)))
    if (revoking.length > 0) await this.#revoke(revoking)
    else if (added.length > 0) await this.#assign(added)
    else {
      if (!this.#isInterim) onSettled()
      return false
    }
    return true
  }

  async #revoke(revoking: readonly TopicPartitionState[]): Promise<void> {
    const { engine, progress, callListener, membership, commitProcessed } = this.#ports
    const { incarnation } = membership
    for (const owned of revoking) {
      // Where the group began is committed as well: its next member must not begin at another end of the log.
      progress.noteOrigin(owned, engine.originOf(owned))
      owned.isRevoking = true
    }
    engine.unassign(revoking)
    await progress.whenNoneInFlight(revoking)
    if (incarnation !== membership.incarnation) return
    await commitProcessed(revoking)
    if (incarnation !== membership.incarnation) return
    this.#report('revoked', revoking)
    await callListener(
      'onRevoked',
      revoking.map(({ topic, partition }) => ({ topic, partition })),
    )
    progress.remove(revoking)
    if (incarnation === membership.incarnation) membership.setOwned(byTopicId(progress.all()))
  }

  async #assign(added: readonly OwnedPartition[]): Promise<void> {
    const { engine, progress, config, membership, baseline, signal, callListener } = this.#ports
    const { incarnation } = membership
    const target = this.#target
    const committed = await this.#fetchCommitted(added, signal).catch(async (error: unknown) => {
      // It is no member any more, or nobody answers: heartbeats will tell. What is wrong for good ends it.
      const isTransient =
        error instanceof ClientError && (error.retriable || error.code === 'CLIENT_NOT_A_MEMBER')
      if (!isTransient) throw error
      await membership.awaitHeartbeat()
      return null
    })
    // What it shall own now may be something else, and what is not owned yet others may have had since, and committed more of.
    if (committed === null || this.#isStale(incarnation) || target !== this.#target) return
    if (!membership.hasLiveSession) {
      await membership.awaitHeartbeat()
      return
    }
    const assignments = added.map((one): TopicIdAssignment => {
      const { topic, topicId, partition } = one
      const offset =
        committed.find((each) => each.topic === topic && each.partition === partition)?.offset ?? null
      progress.add(one, offset, baseline.metadataFor(one))
      return { topic, topicId, partition, from: offset ?? baseline.startOf(one) }
    })
    engine.assignMore(assignments)
    const assigned = assignments.flatMap((one) => progress.get(one) ?? [])
    this.#ports.onPartitionsAdded(assigned)
    // At once, not when the listener is done: a heartbeat may be due, and one that does not name them would give them back.
    membership.setOwned(byTopicId(progress.all()))
    this.#report('assigned', added)
    if (config.listener.onAssigned === undefined) return
    engine.pause(assignments)
    for (const owned of assigned) owned.isAwaitingOnAssigned = true
    await callListener(
      'onAssigned',
      added.map(({ topic, partition }) => ({ topic, partition })),
    )
    for (const owned of assigned) owned.isAwaitingOnAssigned = false
    if (this.#isStale(incarnation)) return
    engine.resume(assigned.filter(isDeliverable))
  }

  #report(type: RebalanceEvent['type'], changed: readonly TopicPartition[]): void {
    const { cluster, config, membership } = this.#ports
    const partitions = changed.map(({ topic, partition }) => ({ topic, partition }))
    cluster.monitor.counters.rebalances++
    cluster.monitor.emit('rebalance', {
      type,
      group: config.group,
      memberId: membership.memberId,
      partitions,
    })
  }

  #isStale(incarnation: number): boolean {
    const { membership, signal } = this.#ports
    return incarnation !== membership.incarnation || signal.aborted
  }

  async #fetchCommitted(added: readonly OwnedPartition[], signal: AbortSignal): Promise<CommittedOffset[]> {
    const committed = await this.#ports.offsets.committed(added, { signal })
    await this.#ports.baseline.learnFromCommits(added, committed, signal)
    return committed
  }

  /** The coordinator may know of a topic before the brokers that are asked do: those are asked again. */
  async #learnNames(target: readonly TopicIdPartitions[]): Promise<void> {
    const { cluster, signal, membership } = this.#ports
    const { incarnation } = membership
    const ids = target.flatMap(({ topicId, topic }) => (topic === undefined ? [topicId] : []))
    await retry(cluster, { attempted: 'Cannot find topics of a group', signal }, async () => {
      try {
        await this.#names.learn(ids, signal)
        for (const topic of new Set(this.#named(target).map((one) => one.topic))) {
          const deadlineMs = cluster.ports.clock.monotonicMs() + cluster.config.requestTimeoutMs
          await cluster.topic(topic, { mayCreate: false, deadlineMs, signal })
        }
        if (ids.every((id) => this.#names.get(id) !== undefined)) {
          await this.#ports.baseline.learnFromCluster(this.#named(target), signal)
          return
        }
      } catch (error) {
        // A topic that was deleted meanwhile is in no later target.
        const isDeleted = error instanceof ClientError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION'
        if (!isDeleted && !(error instanceof ClientError && error.retriable)) throw error
      }
      return incarnation === membership.incarnation && target === this.#target ? RETRY : undefined
    })
  }

  #named(target: readonly TopicIdPartitions[]): OwnedPartition[] {
    return target.flatMap(({ topicId, partitions, topic = this.#names.get(topicId) }) => {
      return topic === undefined ? [] : partitions.map((partition) => ({ topic, topicId, partition }))
    })
  }
}

function abortHandlers(partitions: readonly TopicPartitionState[]): void {
  for (const owned of partitions)
    owned.lost.abort(errorAt(notAMember(`Cannot keep ${owned.topic}-${owned.partition}`), owned))
}

function isSame(expected: OwnedPartition, owned: TopicPartitionState | null): boolean {
  return (
    owned !== null &&
    expected.topicId === owned.topicId &&
    expected.topic === owned.topic &&
    expected.partition === owned.partition
  )
}

function hasPartitionOutside(
  topics: readonly TopicIdPartitions[],
  others: readonly TopicIdPartitions[],
): boolean {
  return topics.some(({ topicId, partitions }) => {
    const known = new Set(others.flatMap((other) => (other.topicId === topicId ? other.partitions : [])))
    return partitions.some((partition) => !known.has(partition))
  })
}

function byTopicId(partitions: readonly OwnedPartition[]): TopicIdPartitions[] {
  // Brokers without topic IDs give all topics the same one.
  const topics = groupBy(partitions, ({ topic, topicId }) => `${topicId} ${topic}`)
  return Array.from(topics.values(), (items) => ({
    topicId: items[0]!.topicId,
    topic: items[0]!.topic,
    partitions: items.map(({ partition }) => partition),
  }))
}
