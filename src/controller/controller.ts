/**
 * One node's controller: its request API and its periodic work. Every node has one. That of the metadata quorum's
 * leader is active and decides commands (command-processor.ts); the others respond with NOT_CONTROLLER. Control plane.
 *
 *   command ──> decide(tip) ──> records ──> quorum.append ──> committed ──> response
 *                      ▲           │                              │
 *                      └─ replay ◄─┘         loader.image ◄───────┘   what readers see
 *
 * Invariants:
 * - Reads see only committed images.
 * - Broker state that is not in the log (sessions) is reset whenever the controller becomes active.
 * - A new cluster's first active controller writes the bootstrap records before any others.
 */
import type { ClusterImage } from '../metadata/cluster-image.ts'
import { MILLRACE_VERSION } from '../metadata/features.ts'
import type { ImageDelta } from '../metadata/image-delta.ts'
import type { RequestOf, ResponseOf } from '../protocol/apis.ts'
import type { ErrorName } from '../protocol/errors.ts'
import type { QuorumError } from '../raft/metadata-quorum.ts'
import type { MetadataQuorum } from '../raft/metadata-quorum.ts'
import { BrokerSessions } from './broker-sessions.ts'
import { alterPartition } from './alter-partition.ts'
import {
  brokerHeartbeat,
  fenceBroker,
  fenceExitedBroker,
  registerBroker,
  unregisterBroker,
} from './brokers.ts'
import type {
  BrokerHeartbeat,
  BrokerHeartbeatAnswer,
  BrokerRegistered,
  BrokerUnregistered,
  RegisterBroker,
} from './brokers.ts'
import { Chores } from './chores.ts'
import { outcomeOf } from './concern.ts'
import type { Concern, ControllerSettings } from './concern.ts'
import { alterConfigs, incrementalAlterConfigs } from './configs.ts'
import { Decider, NOT_ACTIVE } from './decider.ts'
import type { ControllerPorts, Sightings } from './decider.ts'
import { drainBroker } from './drain.ts'
import type { BrokerDrained } from './drain.ts'
import { electLeaders } from './elect-leaders.ts'
import { balanceLeaders, electByReports, relieveBroker } from './elections.ts'
import { formatCluster, updateFeatures } from './features.ts'
import { resignReplicas } from './failed-replicas.ts'
import type { ReplicasResigned, ResignReplicas } from './failed-replicas.ts'
import { renewLeaderEpochs } from './leader-epochs.ts'
import type { LeaderEpochsRenewed, RenewLeaderEpochs } from './leader-epochs.ts'
import { LogReports } from './log-reports.ts'
import { createPartitions } from './partitions.ts'
import { allocateProducerIds } from './producer-ids.ts'
import type { AllocateProducerIds, ProducerIdBlock } from './producer-ids.ts'
import { alterPartitionReassignments, listPartitionReassignments } from './reassignments.ts'
import { createTopics, deleteTopics } from './topics.ts'

interface Fenced {
  /** Monotonic time. */
  readonly sinceMs: number
  /** The last image in which no replica could be moved from it. There is no point in retrying before the next. */
  settledImage: ClusterImage | null
}

export class Controller {
  readonly #ports: ControllerPorts
  readonly #quorum: MetadataQuorum
  readonly #settings: ControllerSettings
  readonly #decider: Decider
  readonly #chores: Chores
  #sessions: BrokerSessions
  #reports = new LogReports()
  /**
   * When this node saw each broker become fenced. It is tracked on inactive controllers too, so that a failover does
   * not restart the replacement delay. Any other change to a fenced broker does restart it: the broker was then present
   * or, after a snapshot, this node cannot know. The measured time may thus be too short, but never too long.
   */
  readonly #fenced = new Map<number, Fenced>()
  /** Called once when the quorum has failed; this node must then stop. */
  onFailed: (error: QuorumError) => void = () => undefined
  /** Called with the quorum epoch when this controller becomes active. */
  onActive: (epoch: number) => void = () => undefined
  onInactive: () => void = () => undefined
  /** Whether the process of a broker has evidently exited. Set by the owner. */
  hasExited: (brokerId: number) => boolean = () => false

  constructor(ports: ControllerPorts, quorum: MetadataQuorum, settings: ControllerSettings) {
    this.#ports = ports
    this.#quorum = quorum
    this.#settings = settings
    this.#sessions = this.#newSessions()
    this.#chores = this.#newChores()
    const sightings: Sightings = {
      mayBeAlive: (brokerId: number): boolean => !this.#sessions.isSilent(brokerId),
      isLeaveKnown: (brokerId: number): boolean => {
        const endOffset = this.#sessions.leaveEndOffset(brokerId)
        return endOffset !== null && this.#isKnownToLiveBrokers(endOffset)
      },
      isDeaf: (brokerId: number): boolean => this.#sessions.isDeaf(brokerId),
      isResponsive: (brokerId) => this.#sessions.isResponsive(brokerId) && !this.hasExited(brokerId),
      diskConditions: () => this.#sessions.diskConditions(),
      reportsOf: (image, topicId, partitionId) => this.#reports.of(image, topicId, partitionId),
    }
    this.#decider = new Decider(ports, quorum, settings, sightings, {
      activated: (epoch) => this.#activate(epoch),
      deactivated: () => {
        this.#chores.stop()
        this.#reports = new LogReports()
        this.onInactive()
      },
      failed: (error) => this.onFailed(error),
    })
    this.#decider.loader.follow((delta) => this.#noteFenced(delta))
  }

  /**
   * Starts following the metadata log. Resolves when everything committed is replayed. On a node that leads by then,
   * such as a sole voter, it also waits until the controller is active and a new cluster has its bootstrap records.
   * @throws {QuorumError | MetadataError} If the log or a snapshot is corrupt; nothing may be served then.
   */
  async start(): Promise<void> {
    await this.#decider.start()
    // Waits for the bootstrap records, if activation has appended any.
    if (this.isActive) await this.#decider.run(formatCluster, null)
    this.#decider.throwIfFailed()
  }

  /** Deactivates the controller permanently. The owner of the quorum must call this before closing it. */
  stop(): void {
    this.#decider.stop()
  }

  get isActive(): boolean {
    return this.#decider.activeEpoch !== null
  }

  /** The active controller known to this node, or null. */
  get leaderId(): number | null {
    return this.#decider.leaderId
  }

  /** The newest committed image. */
  get image(): ClusterImage {
    return this.#decider.loader.image
  }

  /** The quorum epoch, which is also the controller epoch. */
  get epoch(): number {
    return this.#decider.epoch
  }

  /**
   * Resolves when the committed image reaches `endOffset` on this node.
   *
   * @throws {QuorumError} if the quorum has failed here.
   */
  async reached(endOffset: number): Promise<void> {
    while (this.image.endOffset < endOffset) {
      this.#decider.throwIfFailed()
      await this.#decider.nextMove()
    }
  }

  /**
   * Calls `follower` with the current state, as one delta from the empty image, and then with each committed change.
   */
  follow(follower: (delta: ImageDelta) => void): void {
    this.#decider.loader.follow(follower)
  }

  /** See `MetadataLoader`. */
  get deletedTopicIds(): ReadonlySet<string> {
    return this.#decider.loader.deletedTopicIds
  }

  createTopics(request: RequestOf<'CreateTopics'>): Promise<ResponseOf<'CreateTopics'>> {
    return this.#decider.run(createTopics, request, request.timeoutMs)
  }

  deleteTopics(request: RequestOf<'DeleteTopics'>): Promise<ResponseOf<'DeleteTopics'>> {
    return this.#decider.run(deleteTopics, request, request.timeoutMs)
  }

  createPartitions(request: RequestOf<'CreatePartitions'>): Promise<ResponseOf<'CreatePartitions'>> {
    return this.#decider.run(createPartitions, request, request.timeoutMs)
  }

  incrementalAlterConfigs(
    request: RequestOf<'IncrementalAlterConfigs'>,
  ): Promise<ResponseOf<'IncrementalAlterConfigs'>> {
    return this.#decider.run(incrementalAlterConfigs, request)
  }

  alterConfigs(request: RequestOf<'AlterConfigs'>): Promise<ResponseOf<'AlterConfigs'>> {
    return this.#decider.run(alterConfigs, request)
  }

  async registerBroker(request: RegisterBroker): Promise<BrokerRegistered> {
    const answer = await this.#decider.run(registerBroker, request)
    // A retry after a lost response must not reset the session.
    if (answer.error === 'NONE' && this.#sessions.knownEndOffset(request.brokerId) <= answer.brokerEpoch)
      this.#sessions.begin(request.brokerId)
    return answer
  }

  async heartbeat(request: BrokerHeartbeat): Promise<BrokerHeartbeatAnswer> {
    const { brokerId, brokerEpoch, metadataEndOffset, wantsShutdown } = request
    const isRegistered = this.isActive && this.#decider.tip.brokers.get(brokerId)?.epoch === brokerEpoch
    // Renew the session on arrival, so that a slow commit does not count against the broker.
    if (isRegistered) {
      const { openedEndOffset = metadataEndOffset, disk = { isStalled: false, syncMs: 0 } } = request
      this.#sessions.touch(brokerId)
      this.#sessions.beats(brokerId, openedEndOffset, disk)
      this.#sessions.knows(brokerId, metadataEndOffset, this.image.endOffset)
      this.#decider.wake()
    }
    const sessions = this.#sessions
    const beforeEndOffset = this.#decider.tip.endOffset
    const deciding = this.#decider.run(brokerHeartbeat, request)
    const { endOffset } = this.#decider.tip
    const isNews = endOffset > beforeEndOffset || sessions.leaveEndOffset(brokerId) === null
    if (isRegistered && wantsShutdown && isNews) sessions.leaves(brokerId, endOffset)
    const answer = await deciding
    if (answer.mayShutDown) sessions.end(brokerId)
    return answer
  }

  alterPartition(request: RequestOf<'AlterPartition'>): Promise<ResponseOf<'AlterPartition'>> {
    return this.#decider.run(alterPartition, request)
  }

  electLeaders(request: RequestOf<'ElectLeaders'>): Promise<ResponseOf<'ElectLeaders'>> {
    return this.#decider.run(electLeaders, request, request.timeoutMs)
  }

  alterPartitionReassignments(
    request: RequestOf<'AlterPartitionReassignments'>,
  ): Promise<ResponseOf<'AlterPartitionReassignments'>> {
    return this.#decider.run(alterPartitionReassignments, request, request.timeoutMs)
  }

  /** Lists the committed reassignments in progress. */
  listPartitionReassignments(
    request: RequestOf<'ListPartitionReassignments'>,
  ): ResponseOf<'ListPartitionReassignments'> {
    if (this.isActive) return listPartitionReassignments(request, this.image)
    return { throttleTimeMs: 0, ...outcomeOf('NOT_CONTROLLER', NOT_ACTIVE), topics: [] }
  }

  /**
   * Starts moving some of a broker's replicas to other brokers. Repeat until `leftCount` is 0; the broker can then be
   * stopped and unregistered.
   */
  drainBroker(brokerId: number): Promise<BrokerDrained> {
    return this.#decider.run(drainBroker, { brokerId })
  }

  unregisterBroker(brokerId: number): Promise<BrokerUnregistered> {
    return this.#decider.run(unregisterBroker, { brokerId })
  }

  /**
   * Waits until the heartbeats of all live brokers show that they have applied the metadata below `endOffset`. A broker
   * that dies meanwhile stops counting once it is fenced. The caller must check this node's own broker.
   * @param withLogs - Whether the brokers must also have created and removed the logs that the metadata requires.
   * @returns False after `timeoutMs`, or when this controller becomes inactive.
   */
  async whenKnownToLiveBrokers(endOffset: number, timeoutMs: number, withLogs = false): Promise<boolean> {
    const epoch = this.#decider.activeEpoch
    const deadlineMs = this.#ports.clock.monotonicMs() + timeoutMs
    const cancel = this.#ports.clock.after(timeoutMs, () => this.#decider.wake())
    try {
      for (;;) {
        if (epoch === null || epoch !== this.#decider.activeEpoch) return false
        if (this.image.endOffset >= endOffset && this.#isKnownToLiveBrokers(endOffset, withLogs)) return true
        if (this.#ports.clock.monotonicMs() >= deadlineMs) return false
        await this.#decider.nextMove()
      }
    } finally {
      cancel()
    }
  }

  renewLeaderEpochs(request: RenewLeaderEpochs): Promise<LeaderEpochsRenewed> {
    return this.#decider.run(renewLeaderEpochs, request)
  }

  /** Removes replicas that their broker cannot use from the ISR and the ELR. */
  resignReplicas(request: ResignReplicas): Promise<ReplicasResigned> {
    return this.#decider.run(resignReplicas, request)
  }

  /** Stores where a broker's logs end for partitions without a leader, and elects leaders where the reports suffice. */
  reportLogs(request: RequestOf<'ResignReplicas'>): Promise<ErrorName> {
    if (this.isActive) this.#reports.add(request, this.#decider.tip)
    return this.#decider.run(electByReports, request)
  }

  allocateProducerIds(request: AllocateProducerIds): Promise<ProducerIdBlock> {
    return this.#decider.run(allocateProducerIds, request)
  }

  updateFeatures(request: RequestOf<'UpdateFeatures'>): Promise<ResponseOf<'UpdateFeatures'>> {
    return this.#decider.run(updateFeatures, request, request.timeoutMs)
  }

  /** Decides a request that needs nothing but the image. Resolves when its records are committed. */
  decide<Request, Response>(concern: Concern<Request, Response>, request: Request): Promise<Response> {
    return this.#decider.run(concern, request)
  }

  /** Fences the brokers for which `hasExited` holds, if this controller is active. Never rejects. */
  async fenceExitedBrokers(): Promise<void> {
    for (const { id: brokerId, isFenced } of this.image.brokers.values()) {
      const hasExited = (): boolean => this.hasExited(brokerId)
      if (isFenced || !hasExited()) continue
      if (!(await this.#decider.run(fenceExitedBroker, { brokerId, hasExited }))) continue
      this.#ports.logger.warn(
        'Broker closed its connections and refuses new ones; fenced the broker and elected new partition leaders',
        { event: 'controller.broker_exited', brokerId },
      )
    }
  }

  #activate(epoch: number): void {
    this.#sessions = this.#newSessions()
    // Whatever ended the previous controller has probably also ended the broker in its process.
    const { lastLeader, nodeId } = this.#quorum
    if (lastLeader !== null && lastLeader.id !== nodeId)
      this.#sessions.wasHeard(lastLeader.id, lastLeader.heardMs)
    // Synchronously, so that it precedes any other command. If the disk is full, the next round retries.
    void this.#decider.run(formatCluster, null)
    void this.fenceExitedBrokers()
    this.#chores.start()
    this.onActive(epoch)
  }

  #isKnownToLiveBrokers(endOffset: number, withLogs = false): boolean {
    for (const { id, isFenced } of this.image.brokers.values()) {
      if (isFenced || id === this.#settings.nodeId) continue
      const knownEndOffset = withLogs ? this.#sessions.openedEndOffset(id) : this.#sessions.knownEndOffset(id)
      if (knownEndOffset < endOffset) return false
    }
    return true
  }

  #newSessions(): BrokerSessions {
    const { nodeId, cluster } = this.#settings
    return new BrokerSessions(this.#ports.clock, nodeId, cluster.brokerSessionTimeoutMs)
  }

  #newChores(): Chores {
    const { cluster } = this.#settings
    const rebalanceMs = cluster.autoLeaderRebalanceEnable
      ? cluster.leaderImbalanceCheckIntervalSeconds * 1000
      : -1
    return new Chores(
      this.#ports.clock,
      { brokerSessionMs: cluster.brokerSessionTimeoutMs, rebalanceMs },
      {
        stoodStill: (ms) => this.#sessions.stoodStill(ms),
        round: async () => {
          if (!this.#decider.mayDecide()) return
          if (!this.image.features.has(MILLRACE_VERSION)) await this.#decider.run(formatCluster, null)
          await this.fenceExitedBrokers()
          await this.#fenceSilentBrokers()
          await this.#relieveBrokers()
          this.#reports.prune(this.#decider.tip)
          await this.#replaceLostBrokers()
        },
        rebalance: async () => {
          await this.#decider.run(balanceLeaders, null)
        },
      },
    )
  }

  async #fenceSilentBrokers(): Promise<void> {
    for (const broker of this.image.brokers.values()) {
      if (broker.isFenced || !this.#sessions.isSilent(broker.id)) continue
      this.#ports.logger.warn(
        'Broker session expired; fencing the broker and electing new partition leaders',
        { event: 'controller.session_expired', brokerId: broker.id },
      )
      await this.#decider.run(fenceBroker, {
        brokerId: broker.id,
        isStillSilent: () => this.#sessions.isSilent(broker.id),
      })
    }
  }

  async #relieveBrokers(): Promise<void> {
    for (const { id: brokerId, isFenced, isDiskSlow = false } of this.image.brokers.values()) {
      const isStalled = this.#sessions.isDeaf(brokerId)
      if (isFenced || !(isStalled || isDiskSlow)) continue
      const { movedCount } = await this.#decider.run(relieveBroker, { brokerId })
      if (movedCount === 0) continue
      const { logger } = this.#ports
      if (isStalled)
        logger.warn('Broker is stalled on metadata; moved its leaderships to other brokers', {
          event: 'controller.broker_stalled',
          brokerId,
          movedCount,
        })
      else
        logger.warn('Broker has a disk far slower than the others; moved its leaderships to other brokers', {
          event: 'controller.broker_slow',
          brokerId,
          movedCount,
        })
    }
  }

  /** Reassigns the replicas of brokers that have been fenced for longer than the replacement delay. */
  async #replaceLostBrokers(): Promise<void> {
    const { brokerReplacementDelayMs: delayMs } = this.#settings.cluster
    if (delayMs < 0) return
    const nowMs = this.#ports.clock.monotonicMs()
    for (const [id, lost] of [...this.#fenced]) {
      const { image } = this
      // A new controller first waits one session timeout, because its predecessor may have been the partitioned node.
      const isGone = nowMs - lost.sinceMs >= delayMs && this.#sessions.isSilent(id)
      if (!isGone || lost.settledImage === image) continue
      const { error, startedCount } = await this.#decider.run(drainBroker, { brokerId: id })
      if (error === 'NONE' && startedCount === 0) lost.settledImage = image
    }
  }

  #noteFenced({ after, changedBrokers }: ImageDelta): void {
    const nowMs = this.#ports.clock.monotonicMs()
    for (const id of changedBrokers) {
      if (after.brokers.get(id)?.isFenced === true)
        this.#fenced.set(id, { sinceMs: nowMs, settledImage: null })
      else this.#fenced.delete(id)
    }
  }
}
