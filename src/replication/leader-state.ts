/**
 * What the leader of a partition knows in one leader epoch: how far each follower is, who is in sync, and who should be.
 *
 * Changes of the in-sync set go through the controller, one at a time:
 * - A follower joins when its durable end, told in this epoch by its registered incarnation, has reached the high watermark
 *   and the start of the epoch (docs/development/faults.md R14, RP-5), and it has kept up for the lag time: who only just touches a
 *   high watermark that cannot move would be thrown out at once (RP-15). Fenced ones and those about to stop stay out
 *   (KIP-841).
 * - A member leaves when it has not had everything for `replicaLagMsMax`; sooner if it says that it finds no room and the others
 *   suffice for `min.insync.replicas`. Where they do, it joins again when it has had room for that long: not for every bit of it.
 * - A member whose disk is far slower than the others leaves, and stays out, while at least two replicas and
 *   `min.insync.replicas` remain without it.
 *
 * Invariants:
 * - Nothing is committed while the last known ELR has members, because an election may rely on them (R20). If the ISR is large
 *   enough, the leader proposes it unchanged, which clears that set.
 * - Lives as long as the leader epoch; every position in it was told in this epoch. The controller raises the epoch whenever
 *   a replica is taken away: so a follower that was, and that came back with an empty log, is not taken for what it was,
 *   and one that has not heard of it yet cannot join with a log that it is about to drop (docs/development/faults.md RP-10).
 * - What comes back from the controller after the epoch has ended changes nothing.
 */
import type { Cancel, Clock, Logger } from '../env/index.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { IsrState } from './isr-state.ts'
import type { AlterOutcome, IsrMember, Proposal } from './isr-state.ts'
import { effectiveMinIsr } from './partition-state.ts'
import type { IsrChange, LeaderOptions, PartitionState } from './partition-state.ts'
import { commonDurableEnd, NO_POSITION, ReplicaPosition } from './replica-position.ts'

/** A proposal of unknown outcome is repeated after this many ms; the controller may be changing. */
const REPEAT_MS = 50
/** A follower may lack room for so long, in ms, and stay in sync: some comes back by itself, and so do file handles. */
const FULL_MS_MAX = 1000
/** After a refusal nothing is proposed for this many ms: the image that explains it is usually on its way. */
const REFUSED_PAUSE_MS = 500

/** A follower, by the connection it came by, in one of its incarnations. */
export interface ReplicaIdentity {
  readonly nodeId: number
  readonly brokerEpoch: number
}

/** What a follower's fetch says of its log. */
export interface FetchPosition {
  readonly leaderEpoch: number
  /** Where its log ends. */
  readonly fetchOffset: number
  /** What of that is durable there. */
  readonly durableOffset: number
  /** It found no room for what comes next. */
  readonly isFull: boolean
  /** Leader epoch of its last record; -1 when it has none. */
  readonly lastFetchedEpoch: number
  readonly logStartOffset: number
}

export type FetchVerdict =
  | { readonly kind: 'accepted' }
  | { readonly kind: 'refused'; readonly error: FetchRefusal }
  /** The logs have parted: the follower cuts at the end of this epoch or below, and asks again (KIP-595). */
  | { readonly kind: 'diverging'; readonly epoch: number; readonly endOffset: number }

/** Names of the protocol's error table. */
export type FetchRefusal =
  | 'NOT_LEADER_OR_FOLLOWER'
  | 'FENCED_LEADER_EPOCH'
  | 'UNKNOWN_LEADER_EPOCH'
  | 'STALE_BROKER_EPOCH'
  | 'OFFSET_OUT_OF_RANGE'
  | 'KAFKA_STORAGE_ERROR'

const ACCEPTED: FetchVerdict = { kind: 'accepted' }
const NOT_A_REPLICA: FetchVerdict = { kind: 'refused', error: 'NOT_LEADER_OR_FOLLOWER' }
const STALE_INCARNATION: FetchVerdict = { kind: 'refused', error: 'STALE_BROKER_EPOCH' }
const OUT_OF_RANGE: FetchVerdict = { kind: 'refused', error: 'OFFSET_OUT_OF_RANGE' }

/** What the partition does when its leader state changes. */
export interface LeaderHost {
  highWatermark(): number
  minInsyncReplicas(): number
  /** The in-sync set, or what is known of it, has changed: the high watermark may move, or may not move any more. */
  isrChanged(): void
}

export class LeaderState {
  readonly leaderEpoch: number
  /** Where the log ended when the epoch began. */
  readonly epochStartOffset: number
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #log: PartitionLog
  readonly #options: LeaderOptions
  readonly #host: LeaderHost
  readonly #isr: IsrState
  /** By broker id: every replica but this one. */
  readonly #positions = new Map<number, ReplicaPosition>()
  #isRecovering: boolean
  /** As of the newest image. */
  #hasLastKnown: boolean
  /** When the leader may next ask to clear the last known ELR; the image that shows the result comes after the response. */
  #clearAtMs = 0
  #isRetired = false
  #pausedUntilMs = 0
  #cancelTimer: Cancel = () => undefined

  constructor(
    ports: { readonly clock: Clock; readonly logger: Logger },
    log: PartitionLog,
    options: LeaderOptions,
    host: LeaderHost,
    state: PartitionState,
  ) {
    this.#clock = ports.clock
    this.#logger = ports.logger
    this.#log = log
    this.#options = options
    this.#host = host
    this.leaderEpoch = state.leaderEpoch
    log.isFollowing = false
    this.epochStartOffset = log.logEndOffset
    this.#isr = new IsrState(state.isr, state.partitionEpoch)
    this.#isRecovering = state.isRecovering
    this.#hasLastKnown = this.#findsLastKnown(state)
    const nowMs = this.#clock.monotonicMs()
    for (const id of state.replicas) this.#addReplica(id, state.isr.includes(id) ? nowMs : -Infinity)
  }

  /** In-sync replicas as committed. */
  get isr(): readonly number[] {
    return this.#isr.committed
  }

  /** Whom the high watermark waits for. */
  get maximalIsr(): readonly number[] {
    return this.#isr.maximal
  }

  /** Whether a response has enlarged the ISR, and no image has shown that yet. */
  get isAheadOfImage(): boolean {
    return this.#isr.appliedCount < this.#isr.committed.length
  }

  get partitionEpoch(): number {
    return this.#isr.partitionEpoch
  }

  position(brokerId: number): ReplicaPosition | undefined {
    return this.#positions.get(brokerId)
  }

  /** Followers, for describing the partition. */
  positions(): IterableIterator<ReplicaPosition> {
    return this.#positions.values()
  }

  isUnderMinIsr(minInsyncReplicas: number): boolean {
    return this.#isr.committed.length < effectiveMinIsr(minInsyncReplicas, this.#positions.size + 1)
  }

  /** Offset up to which everything may be committed now; `NO_POSITION` while nothing may. */
  committableOffset(minInsyncReplicas: number): number {
    if (this.#mayHaveEligible(minInsyncReplicas)) return NO_POSITION
    return commonDurableEnd(
      this.#isr.maximal,
      this.#options.nodeId,
      this.#log.durableEndOffset,
      this.#positions,
    )
  }

  /**
   * First offset that everybody who may lead next still has, this one apart. While too few are in sync those who left may, of whom
   * nothing is heard: then it is 0.
   */
  commonLogStart(minInsyncReplicas: number): number {
    if (this.#mayHaveEligible(minInsyncReplicas)) return 0
    let lowest = Infinity
    for (const id of this.#isr.maximal)
      if (id !== this.#options.nodeId)
        lowest = Math.min(lowest, this.#positions.get(id)?.logStartOffset ?? NO_POSITION)
    return lowest
  }

  /** Takes a newer image of the same leader epoch. */
  update(state: PartitionState): void {
    this.#updateReplicas(state.replicas)
    const hadLastKnown = this.#hasLastKnown
    this.#hasLastKnown = this.#findsLastKnown(state)
    if (!this.#hasLastKnown) this.#clearAtMs = 0
    if (this.#isr.update(state.isr, state.partitionEpoch)) this.#isRecovering = state.isRecovering
    else if (hadLastKnown === this.#hasLastKnown) return
    this.#host.isrChanged()
    this.review()
  }

  /** The epoch is over. */
  retire(): void {
    this.#isRetired = true
    this.#cancelTimer()
  }

  /** The log is about to grow: see `ReplicaPosition.leaderAppends`. */
  appending(): void {
    if (this.#positions.size === 0) return
    const nowMs = this.#clock.monotonicMs()
    for (const position of this.#positions.values()) position.leaderAppends(this.#log.logEndOffset, nowMs)
  }

  /** Judges a follower's fetch; an accepted one is its position from now on. */
  fetched(from: ReplicaIdentity, position: FetchPosition): FetchVerdict {
    const replica = this.#positions.get(from.nodeId)
    if (replica === undefined) return NOT_A_REPLICA
    const registeredEpoch = this.#options.findBroker(from.nodeId)?.epoch ?? -1
    // A newer one than this broker knows of is taken: its positions are true, only join it may not yet.
    if (from.brokerEpoch < replica.brokerEpoch || from.brokerEpoch < registeredEpoch) return STALE_INCARNATION
    const { fetchOffset } = position
    const end = this.#findDivergence(position)
    if (end !== null) return { kind: 'diverging', epoch: end.epoch, endOffset: end.endOffset }
    const { logEndOffset } = this.#log
    if (fetchOffset < this.#log.logStartOffset || fetchOffset > logEndOffset) return OUT_OF_RANGE
    const nowMs = this.#clock.monotonicMs()
    replica.fetched(
      from.brokerEpoch,
      fetchOffset,
      position.durableOffset,
      position.logStartOffset,
      logEndOffset,
      nowMs,
    )
    replica.toldRoom(position.isFull, nowMs)
    if (position.isFull || !this.#isr.committed.includes(from.nodeId)) this.review()
    return ACCEPTED
  }

  /** Proposes what the in-sync set should be, if that is another one than it is. */
  review(): void {
    const nowMs = this.#clock.monotonicMs()
    if (this.#isRetired || !this.#isr.mayPropose || nowMs < this.#pausedUntilMs) return
    const { committed } = this.#isr
    const keepingUp = committed.filter((id) => !this.#isLagging(id, nowMs))
    const staying = this.#withoutSlowDisks(this.#withRoom(keepingUp, nowMs))
    const joining = [...this.#positions.values()].filter(
      (position) => !committed.includes(position.brokerId) && this.#mayJoin(position, nowMs),
    )
    if (staying.length === committed.length && joining.length === 0 && !this.#isRecovering) {
      if (!this.#hasLastKnown || !this.#suffice(committed.length)) return
      if (nowMs < this.#clearAtMs) {
        this.#later(this.#clearAtMs - nowMs, () => this.review())
        return
      }
    }
    if (this.#hasLastKnown) this.#clearAtMs = nowMs + REFUSED_PAUSE_MS
    const ids = [...staying, ...joining.map(({ brokerId }) => brokerId)]
    const proposal = this.#isr.propose(ids.map((id) => this.#memberOf(id)))
    this.#logger.debug('Proposing an ISR change', {
      event: 'replication.isr_proposed',
      partition: `${this.#options.topic}-${this.#options.index}`,
      from: committed.join(),
      to: ids.join(),
      highWatermark: this.#host.highWatermark(),
    })
    this.#send(proposal)
  }

  /** Whether the controller may elect a replica outside the maximal ISR. See `IsrState` for why an image must rule that out. */
  #mayHaveEligible(minInsyncReplicas: number): boolean {
    const count = Math.min(this.#isr.committed.length, this.#isr.appliedCount)
    return this.#hasLastKnown || count < effectiveMinIsr(minInsyncReplicas, this.#positions.size + 1)
  }

  #findsLastKnown({ lastKnownEligibleLeaders = [] }: PartitionState): boolean {
    if (lastKnownEligibleLeaders.length === 0 || this.#log.config.durability === 'memory') return false
    return this.#options.comparesLogs?.() === true
  }

  #send(proposal: Proposal): void {
    const { topic, topicId, index } = this.#options
    const change: IsrChange = {
      topic,
      topicId,
      index,
      leaderEpoch: this.leaderEpoch,
      partitionEpoch: proposal.partitionEpoch,
      newIsr: proposal.members,
    }
    void this.#options.isr.alterPartition(change).then((outcome) => this.#settle(proposal, outcome))
  }

  #settle(proposal: Proposal, outcome: AlterOutcome): void {
    if (this.#isRetired) return
    const isCurrent = proposal === this.#isr.proposal
    if (this.#isr.settle(proposal, outcome)) {
      this.#later(REPEAT_MS, () => {
        if (proposal === this.#isr.proposal) this.#send(proposal)
      })
      return
    }
    if (outcome.kind === 'altered') this.#isRecovering = false
    else if (isCurrent) {
      const { topic, index } = this.#options
      this.#logger.info('Cannot change the ISR: the controller rejected the request', {
        event: 'replication.isr_rejected',
        partition: `${topic}-${index}`,
        error: outcome.error,
      })
      this.#pausedUntilMs = this.#clock.monotonicMs() + REFUSED_PAUSE_MS
      this.#later(REFUSED_PAUSE_MS, () => this.review())
    }
    this.#host.isrChanged()
    this.review()
  }

  #later(delayMs: number, task: () => void): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#clock.after(delayMs, task)
  }

  #updateReplicas(replicas: readonly number[]): void {
    for (const id of this.#positions.keys()) if (!replicas.includes(id)) this.#positions.delete(id)
    for (const id of replicas) if (!this.#positions.has(id)) this.#addReplica(id, -Infinity)
  }

  #addReplica(id: number, caughtUpMs: number): void {
    if (id !== this.#options.nodeId) this.#positions.set(id, new ReplicaPosition(id, caughtUpMs))
  }

  #isLagging(id: number, nowMs: number): boolean {
    const { replicaLagMsMax } = this.#options
    return this.#positions.get(id)?.isLagging(this.#log.logEndOffset, nowMs, replicaLagMsMax) ?? false
  }

  /** Those of `members` that do not lack room, if they suffice. */
  #withRoom(members: readonly number[], nowMs: number): readonly number[] {
    const isFull = (id: number): boolean =>
      nowMs - (this.#positions.get(id)?.fullSinceMs ?? nowMs) > FULL_MS_MAX
    const others = members.filter((id) => !isFull(id))
    return this.#suffice(others.length) ? others : members
  }

  #withoutSlowDisks(members: readonly number[]): readonly number[] {
    const others = members.filter((id) => !this.#hasSlowDisk(id))
    return others.length >= 2 && this.#suffice(others.length) ? others : members
  }

  #hasSlowDisk(id: number): boolean {
    return id !== this.#options.nodeId && this.#options.findBroker(id)?.isDiskSlow === true
  }

  #suffice(count: number): boolean {
    return count >= effectiveMinIsr(this.#host.minInsyncReplicas(), this.#positions.size + 1)
  }

  #mayJoin(position: ReplicaPosition, nowMs: number): boolean {
    const { durableEndOffset, brokerEpoch, brokerId } = position
    if (durableEndOffset === NO_POSITION) return false
    if (durableEndOffset < Math.max(this.#host.highWatermark(), this.epochStartOffset)) return false
    if (position.isLagging(this.#log.logEndOffset, nowMs, this.#options.replicaLagMsMax)) return false
    const wasFull = nowMs - position.fullAtMs <= this.#options.replicaLagMsMax
    if (wasFull && this.#suffice(this.#isr.committed.length)) return false
    if (
      this.#hasSlowDisk(brokerId) &&
      !this.#withoutSlowDisks([...this.#isr.committed, brokerId]).includes(brokerId)
    )
      return false
    const broker = this.#options.findBroker(brokerId)
    if (broker === undefined || broker.isFenced || broker.isInControlledShutdown) return false
    return broker.epoch === brokerEpoch
  }

  #memberOf(brokerId: number): IsrMember {
    const told = this.#positions.get(brokerId)?.brokerEpoch ?? NO_POSITION
    const brokerEpoch = told === NO_POSITION ? (this.#options.findBroker(brokerId)?.epoch ?? -1) : told
    return { brokerId, brokerEpoch }
  }

  /** Where the follower's log left this one, by the epoch of its last record; null when it did not. */
  #findDivergence({
    lastFetchedEpoch,
    fetchOffset,
  }: FetchPosition): { epoch: number; endOffset: number } | null {
    if (lastFetchedEpoch < 0) return null
    const { latestEpoch, logEndOffset } = this.#log
    // An epoch that is newer than all known here has no place in this log: what the follower wrote in it goes.
    const end = this.#log.endOffsetForEpoch(lastFetchedEpoch) ?? {
      epoch: latestEpoch,
      endOffset: logEndOffset,
    }
    return end.epoch < lastFetchedEpoch || end.endOffset < fetchOffset ? end : null
  }
}
