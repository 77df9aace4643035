/**
 * The metadata quorum: the Raft core (raft-core.ts), and the driver that runs its effects on this node's log,
 * `quorum-state` file, snapshots and transport.
 *
 *   <data>/__cluster_metadata-0/   a PartitionLog | *.checkpoint (snapshot-file.ts) | quorum-state (quorum-state.ts)
 *
 * A sole voter runs the same code. It leads a new epoch as soon as that epoch is durable.
 *
 * Invariants:
 * - Effects run in order, and none before the epoch and vote that came with it are durable (M1, M2, MQ-1).
 * - A record counts toward the high watermark, or is acknowledged in a fetch, only after its sync (MQ-2).
 * - The core's state changes only synchronously, in `#step`. Asynchronous work returns as an event.
 * - A disk failure or a broken invariant stops the quorum on this node until the process restarts (D4).
 */
import { assert } from '../base/assert.ts'
import { sleep, within } from '../base/wait.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { Cancel, FileError } from '../env/index.ts'
import { describeShortage, findDeviceFailure, isResourceExhausted } from '../log/fs/atomic-file.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { readBatchHeader } from '../records/batch-header.ts'
import { dataBatch } from './batches.ts'
import { CoreState, type SoleVoterEnd, type RaftEffect, type RoleKind } from './core-state.ts'
import type { Founding } from './founding.ts'
import type { VoterChangeError } from './leader.ts'
import { ListenerFeed } from './listener-feed.ts'
import { findSoleVoterEnd, scanQuorumRecords } from './log-reader.ts'
import {
  METADATA_BATCH_BYTES_MAX,
  PENDING_APPENDS_MAX,
  QuorumError,
  type LeaderContact,
  type MetadataQuorum,
  type QuorumListener,
} from './metadata-quorum.ts'
import { MetadataLogView } from './metadata-log-view.ts'
import { openMetadataLog, type OpenedMetadataLog } from './metadata-log.ts'
import { writeQuorumState, type QuorumState } from './quorum-state.ts'
import { RaftCore, type RaftEvent } from './raft-core.ts'
import { decodeRaftMessage } from './raft-messages.ts'
import { RaftEffects } from './raft-effects.ts'
import {
  RAFT_SETTINGS,
  type QuorumDescription,
  type RaftPorts,
  type RaftQuorumOptions,
} from './raft-options.ts'
import { RecoveryPoint } from './recovery-point.ts'
import { checkNotStale, writeStaleMarker } from './stale-voter.ts'
import { SnapshotTaker } from './snapshot-taker.ts'
import { VoterHistory, VoterSet, type Endpoint, type Voter } from './voter-set.ts'

/** The delay before retrying the `quorum-state` write on a full disk. */
const DISK_FULL_RETRY_MS = 250

/**
 * How long a stopping node waits for its appends to commit. If that takes longer, the other voters are probably down.
 */
const CLOSE_WAIT_MS = 500

/** The most by which timeouts are extended for each slow disk write of this node. */
const DISK_DELAY_MS_MAX = 10_000

/** The most effects that may queue behind a stalled write of `quorum-state`. Further messages are dropped, and their senders resend them. */
const EFFECTS_WAITING_MAX = 1000

export class RaftQuorum implements MetadataQuorum {
  readonly nodeId: number
  readonly #ports: RaftPorts
  readonly #log: PartitionLog
  readonly #directory: string
  readonly #core: RaftCore
  readonly #feed: ListenerFeed
  readonly #snapshots: SnapshotTaker
  readonly #effects: RaftEffects
  readonly #recoveryPoint: RecoveryPoint
  readonly #onDeviceFailed: (cause: FileError) => void
  #failure: QuorumError | null = null
  #isClosing = false
  #isStopped = false
  #isRunningEffects = false
  #persisting: Promise<void> | null = null
  #markingStale: Promise<void> | null = null
  /** Since when the log has had unsynced records. */
  #writingSinceMs: number | null = null
  #timer: { readonly atMs: number; readonly cancel: Cancel } | null = null
  #appliedRole: RoleKind = 'unattached'
  /** Called when this node's role, the epoch or the leader has changed. */
  onRole: (role: RoleKind, epoch: number, leaderId: number | null) => void = () => undefined

  private constructor(
    ports: RaftPorts,
    options: RaftQuorumOptions,
    opened: OpenedMetadataLog,
    voters: VoterHistory,
    soleVoterEnd: SoleVoterEnd | null,
    founding: Founding | null,
  ) {
    const { log, directory, snapshot } = opened
    this.nodeId = options.nodeId
    this.#ports = ports
    this.#log = log
    this.#directory = directory
    this.#onDeviceFailed = options.onDeviceFailed ?? (() => undefined)
    const failed = (problem: string, cause: unknown): void => this.#fail(problem, cause)
    this.#recoveryPoint = new RecoveryPoint(ports, directory, (error) =>
      failed('its recovery point could not be written', error),
    )
    this.#snapshots = new SnapshotTaker(ports, {
      log,
      directory,
      voters,
      founding: () => this.#core.state.founding,
      failed,
      snapshots: opened.snapshots,
      limits: options,
    })
    this.#feed = new ListenerFeed(log, snapshot, {
      delivered: (listener, count, bytes, timestampMs) => {
        if (!this.#isClosing) this.#snapshots.advance(listener, count, bytes, timestampMs)
      },
      failed,
    })
    this.#core = new RaftCore(
      new CoreState({
        self: {
          id: options.nodeId,
          directoryId: options.directoryId ?? ZERO_UUID,
          endpoints: options.endpoints ?? [],
        },
        log: new MetadataLogView(log, () => this.#snapshots.ids),
        voters,
        settings: { ...RAFT_SETTINGS, ...options.settings },
        random: ports.random,
        state: opened.state,
        highWatermark: snapshot?.endOffset ?? 0,
        nowMs: ports.clock.monotonicMs(),
        soleVoterEnd,
        isIncomplete: log.isIncomplete,
        founding,
        committedOffset: opened.committedOffset,
        cluster: options.cluster,
      }),
    )
    this.#effects = new RaftEffects(
      ports,
      {
        log,
        directory,
        nodeId: options.nodeId,
        transport: options.transport ?? null,
        feed: this.#feed,
        snapshots: this.#snapshots,
        recoveryPoint: this.#recoveryPoint,
      },
      {
        isStopped: () => this.#isStopped,
        leads: (epoch) => this.#core.leader !== null && this.#core.state.epoch === epoch,
        step: (event) => {
          this.#step(event)
        },
        changedRole: (effect) => {
          this.#changeRole(effect)
        },
        failed,
      },
    )
    log.onDurable = () => {
      if (this.#writingSinceMs !== null) this.#noteDiskDelay(this.#writingSinceMs)
      this.#writingSinceMs = null
      this.#step({ kind: 'durable' })
    }
    log.onRolledBack = (fromOffset) => this.#rolledBack(fromOffset)
    log.onFailed = (error) => this.#fail('its log failed', error)
    if (options.transport !== undefined) {
      options.transport.onMessage = (fromId, frame) => {
        this.#receive(fromId, frame)
      }
    }
  }

  /**
   * Opens this node's part of the quorum, creating it on the first start. When this resolves, a sole voter leads and
   * its whole log is committed; any other node has begun to take part.
   * @throws {QuorumError} `QUORUM_STATE_CORRUPT`, `QUORUM_SNAPSHOT_CORRUPT`, `QUORUM_LOG_CORRUPT`, `QUORUM_FAILED`,
   *   `QUORUM_ROLLED_BACK`.
   * @throws {LogError | FileError} As `PartitionLog.open`.
   */
  static async open(ports: RaftPorts, options: RaftQuorumOptions): Promise<RaftQuorum> {
    const alone = [{ id: options.nodeId, directoryId: ZERO_UUID }]
    const opened = await openMetadataLog(ports, options)
    let quorum: RaftQuorum | null = null
    try {
      await checkNotStale(ports.files, opened.directory)
      const voters = new VoterHistory(new VoterSet(options.voters ?? alone))
      const { log, snapshot } = opened
      if (snapshot !== null) voters.restart(snapshot.endOffset, snapshot.voters)
      const records = await scanQuorumRecords(log, snapshot?.endOffset ?? log.logStartOffset)
      for (const { offset, set } of records.voters) voters.add(offset, set)
      const { nodeId } = options
      if (log.isIncomplete && voters.latest.voters.every(({ id }) => id === nodeId)) {
        const message = `Cannot start from ${opened.directory}: corruption has removed synced metadata, and no other voter has a copy. To continue without it, run "millrace cluster quorum recover"`
        throw new QuorumError('QUORUM_LOG_CORRUPT', message)
      }
      await options.beforeStart?.(opened, voters.latest.voters)
      const hasVotersRecord = voters.latestOffset >= 0
      const soleVoterEnd = hasVotersRecord
        ? null
        : await findSoleVoterEnd(log, nodeId, opened.state.leaderId === nodeId)
      quorum = new RaftQuorum(
        ports,
        options,
        opened,
        voters,
        soleVoterEnd,
        snapshot?.founding ?? records.founding,
      )
      await quorum.#start()
      return quorum
    } catch (error) {
      if (quorum === null) await opened.log.close()
      else await quorum.close()
      throw error
    }
  }

  /**
   * The current leader. This node is reported only once all earlier epochs are committed and delivered to the listener. Another
   * node is reported only once it is known to belong to this quorum.
   */
  get leaderId(): number | null {
    if (this.#failure !== null || this.#isClosing) return null
    const { leaderId, soleVoterEnd, isLeaderTrusted } = this.#core.state
    if (leaderId !== this.nodeId) return soleVoterEnd === null && isLeaderTrusted ? leaderId : null
    const startOffset = this.#core.leader?.epochStartOffset ?? null
    return startOffset !== null && this.#feed.deliveredOffset > startOffset ? leaderId : null
  }

  get lastLeader(): LeaderContact | null {
    return this.#core.state.lastLeader
  }

  get leaderEpoch(): number {
    return this.#core.state.epoch
  }

  get highWatermark(): number {
    return this.#core.state.highWatermark
  }

  get logEndOffset(): number {
    return this.#log.logEndOffset
  }

  get role(): RoleKind {
    return this.#core.role.kind
  }

  /** Another node's endpoints as known to the quorum; they may be stale. */
  endpointsOf(nodeId: number): readonly Endpoint[] {
    return this.#core.state.endpointsOf(nodeId)
  }

  describe(): QuorumDescription {
    const { leaderId, reportedLeaderId, epoch, highWatermark, voters, isBootstrapping, voterMismatches } =
      this.#core.state
    const { founding, isFoundingCommitted, refusals, historyHolderIds } = this.#core.state
    const replicas = [...(this.#core.leader?.tracker.replicas() ?? [])].map((replica) => ({
      id: replica.id,
      directoryId: replica.directoryId,
      logEndOffset: replica.endOffset,
      lastFetchMs: replica.lastFetchMs,
      lastCaughtUpMs: replica.lastCaughtUpMs,
      endpoints: replica.endpoints,
      refusesLeader: replica.refusesLeader === true,
    }))
    return {
      leaderId,
      leaderEpoch: epoch,
      highWatermark,
      durableEndOffset: this.#log.durableEndOffset,
      voters: voters.latest.voters,
      ownEndpoints: this.#core.state.ownEndpoints,
      renewal: voters.latest.renewal,
      committedVoters: voters.at(highWatermark).voters,
      isFounding: isBootstrapping,
      namedLeaderId: reportedLeaderId,
      strangers: voterMismatches,
      foundingId: isFoundingCommitted ? founding!.id : null,
      refusals,
      historyHolderIds,
      replicas,
    }
  }

  async append(leaderEpoch: number, records: readonly Uint8Array[]): Promise<number> {
    assert(records.length > 0, 'An append must have at least one record')
    this.#throwIfFailed()
    if (this.#isClosing)
      throw new QuorumError('QUORUM_CLOSED', 'Cannot append metadata: the quorum is closed')
    const { epoch } = this.#core.state
    if (leaderEpoch !== epoch || this.leaderId !== this.nodeId) {
      const message = `Cannot append metadata: the change is from epoch ${leaderEpoch}, but the leader of epoch ${epoch} is ${this.leaderId ?? 'unknown'}`
      throw new QuorumError('QUORUM_NOT_LEADER', message)
    }
    if (this.#feed.waitingCount >= PENDING_APPENDS_MAX) {
      const message = `Cannot append metadata: ${PENDING_APPENDS_MAX} appends are waiting to be committed`
      throw new QuorumError('QUORUM_BUSY', message)
    }
    const batch = dataBatch(records, this.#ports.clock.wallTimeMs())
    if (batch.length > METADATA_BATCH_BYTES_MAX) {
      const message = `Cannot append metadata: the change takes ${batch.length} bytes, at most ${METADATA_BATCH_BYTES_MAX} are allowed`
      throw new QuorumError('QUORUM_BATCH_TOO_LARGE', message)
    }
    return this.#append(batch, epoch)
  }

  async subscribe(listener: QuorumListener): Promise<void> {
    this.#throwIfFailed()
    await this.#feed.subscribe(listener, () => this.#throwIfFailed())
  }

  /**
   * Changes the voter set from the next record on. One change adds or removes one voter, or fills in unknown directory
   * IDs. A voter that has a new disk must be removed and then added (KIP-853).
   * @param renewal - The voter to add next, or null for none. Default: unchanged.
   * @returns Null once the change is committed, or why nothing was changed.
   * @throws {QuorumError} As `append`.
   */
  async changeVoters(
    voters: readonly Voter[],
    renewal?: Voter | null,
  ): Promise<VoterChangeError | 'not-leader' | null> {
    this.#throwIfFailed()
    const error = this.#core.changeVoters(voters, this.#ports.clock.monotonicMs(), renewal)
    if (error !== null) return error
    // Register the waiter before the effects append the record. If the log rejects the record, this leader resigns, which fails
    // all registered waiters.
    const committed = this.#feed.committed(this.#log.logEndOffset)
    this.#runEffects()
    await committed
    return null
  }

  /** Steps down if this node leads and there is another voter. */
  resign(): void {
    if (this.#core.state.peers.length > 0) this.#step({ kind: 'resign' })
  }

  /** Reports evidence that a node has exited. If it is the leader, an election starts without waiting for the fetch timeout. */
  nodeExited(nodeId: number): void {
    this.#step({ kind: 'exited', nodeId })
  }

  async close(): Promise<void> {
    if (this.#isClosing) return
    this.#isClosing = true
    await this.#drainAppends()
    // Resign, so that the voter with the longest log takes over at once instead of after a timeout.
    this.#step({ kind: 'resign' })
    this.#isStopped = true
    this.#timer?.cancel()
    await this.#persisting
    await this.#markingStale
    await this.#effects.close()
    await this.#snapshots.idle()
    try {
      await this.#log.close()
    } catch (error) {
      this.#fail('its log could not be closed', error)
    }
    await this.#recoveryPoint.close()
    await this.#feed.stop(new QuorumError('QUORUM_CLOSED', 'Cannot commit metadata: the quorum was closed'))
  }

  /** Waits for pending appends to commit, for at most `CLOSE_WAIT_MS` if that depends on other voters. */
  async #drainAppends(): Promise<void> {
    const isAlone = this.#core.state.peers.length === 0
    const drained = this.#feed.drained()
    await (isAlone ? drained : within(this.#ports.clock, CLOSE_WAIT_MS, drained))
  }

  async #start(): Promise<void> {
    const isAlone = this.#core.role.kind === 'candidate'
    this.#runEffects()
    if (!isAlone) return
    await this.#persisting
    this.#throwIfFailed()
    const { leader } = this.#core
    if (leader === null || leader.epochStartOffset === null) {
      throw new QuorumError(
        'QUORUM_FAILED',
        'Cannot lead the metadata quorum: its log rejected the first record',
      )
    }
    await this.#feed.committed(leader.epochStartOffset)
  }

  #throwIfFailed(): void {
    if (this.#failure !== null) throw this.#failure
  }

  #receive(fromId: number, frame: Uint8Array): void {
    if (this.#isStopped || this.#core.state.effectCount >= EFFECTS_WAITING_MAX) return
    let message
    try {
      message = decodeRaftMessage(frame)
    } catch (error) {
      this.#ports.logger.warn('Cannot process a metadata quorum message; dropping it', {
        event: 'raft.message_dropped',
        fromId,
        error: error as Error,
      })
      return
    }
    // Drop a message whose claimed sender differs from `fromId`, which the transport has authenticated.
    if (message.fromId === fromId) this.#step({ kind: 'message', message })
  }

  #step(event: RaftEvent): void {
    if (this.#isStopped) return
    try {
      this.#core.step(event, this.#ports.clock.monotonicMs())
    } catch (error) {
      if (error instanceof QuorumError) {
        if (error.code === 'QUORUM_LEADER_LOST_LOG' && this.#core.leader !== null) this.#markStale(error)
        this.#stop(error)
      } else this.#fail('an invariant is broken', error)
    }
    this.#runEffects()
  }

  /** Runs the core's effects, synchronously unless state must be persisted first. */
  #runEffects(): void {
    if (this.#isRunningEffects) return
    this.#isRunningEffects = true
    try {
      while (this.#persisting === null && !this.#isStopped) {
        const ready = this.#core.takeReady()
        if (ready === null) break
        if (ready.persist === null) for (const effect of ready.effects) this.#effects.run(effect)
        else this.#persisting = this.#persist(ready.persist, ready.effects)
      }
    } catch (error) {
      this.#fail('a state transition could not be applied', error)
    } finally {
      this.#isRunningEffects = false
    }
    this.#noteWrite()
    this.#setTimer()
  }

  #noteWrite(): void {
    const isWriting = this.#log.durableEndOffset < this.#log.logEndOffset
    this.#writingSinceMs = isWriting ? (this.#writingSinceMs ?? this.#ports.clock.monotonicMs()) : null
  }

  #noteDiskDelay(startMs: number): void {
    this.#core.state.diskDelayMs = Math.min(this.#ports.clock.monotonicMs() - startMs, DISK_DELAY_MS_MAX)
  }

  #markStale(error: QuorumError): void {
    this.#markingStale = writeStaleMarker(this.#ports.files, this.#directory, error).catch((cause: unknown) =>
      this.#ports.logger.error(
        'Cannot record that the metadata log is stale; do not start this node with it again',
        {
          event: 'raft.stale_marker_failed',
          error: cause as Error,
        },
      ),
    )
  }

  /** Saves `state`, and then runs the effects that depend on it. Never rejects. */
  async #persist(state: QuorumState, effects: readonly RaftEffect[]): Promise<void> {
    const startMs = this.#ports.clock.monotonicMs()
    const isDurable = await this.#write(state)
    this.#noteDiskDelay(startMs)
    this.#persisting = null
    if (!isDurable || this.#isStopped) return
    this.#isRunningEffects = true
    try {
      this.#core.step({ kind: 'persisted', state }, this.#ports.clock.monotonicMs())
      for (const effect of effects) this.#effects.run(effect)
    } catch (error) {
      this.#fail('a state transition could not be applied', error)
    } finally {
      this.#isRunningEffects = false
    }
    this.#runEffects()
  }

  /** Writes `quorum-state`, retrying while the disk is full. @returns False if the quorum has stopped instead. */
  async #write(state: QuorumState): Promise<boolean> {
    for (;;) {
      try {
        await writeQuorumState(this.#ports.files, this.#directory, state)
        return true
      } catch (error) {
        const isAlone = this.#core.state.peers.length === 0
        if (!isResourceExhausted(error) || isAlone || this.#isClosing) {
          this.#fail('its epoch could not be written', error)
          return false
        }
        this.#ports.logger.warn(`Cannot save the quorum epoch: ${describeShortage(error)}; retrying`, {
          event: 'raft.state_disk_full',
          epoch: state.leaderEpoch,
          error,
        })
        await sleep(this.#ports.clock, DISK_FULL_RETRY_MS)
      }
    }
  }

  #changeRole({ role, epoch, leaderId }: Extract<RaftEffect, { kind: 'role' }>): void {
    const hasLost = this.#appliedRole === 'leader' && role !== 'leader'
    this.#appliedRole = role
    this.#ports.logger.info('Metadata quorum role', {
      event: 'raft.role_changed',
      nodeId: this.nodeId,
      role,
      epoch,
      leaderId,
    })
    if (hasLost) {
      const message = `Cannot confirm the metadata commit: this node lost leadership in epoch ${epoch}`
      this.#feed.rolledBack(this.highWatermark, new QuorumError('QUORUM_LEADERSHIP_LOST', message))
    }
    this.onRole(role, epoch, leaderId)
  }

  #append(batch: Uint8Array, epoch: number): Promise<number> {
    const result = this.#log.appendAsLeader(batch, readBatchHeader(batch), epoch)
    if (result.kind === 'rejected') {
      const message = `Cannot append metadata: the log rejected it with ${result.error}: ${result.message}`
      // The append was rejected: either the quorum has failed, or the log is pausing appends after its disk was full.
      return Promise.reject(this.#failure ?? new QuorumError('QUORUM_ROLLED_BACK', message))
    }
    assert(result.kind === 'appended', 'A metadata batch was unexpectedly treated as a duplicate')
    this.#noteWrite()
    return this.#feed.committed(result.lastOffset)
  }

  #rolledBack(fromOffset: number): void {
    const message = `Cannot commit metadata: ${this.#log.shortage}; the change was rolled back`
    this.#feed.rolledBack(fromOffset, new QuorumError('QUORUM_ROLLED_BACK', message))
    this.#step({ kind: 'rolledBack', fromOffset })
  }

  /**
   * Arms the timer for the core's next deadline. No timeout runs while the epoch is being saved: nothing is sent meanwhile, so no
   * response can be expected.
   */
  #setTimer(): void {
    if (this.#isStopped || this.#persisting !== null) return
    const { deadlineMs } = this.#core
    if (deadlineMs === Infinity || (this.#timer !== null && this.#timer.atMs <= deadlineMs)) return
    this.#timer?.cancel()
    const delayMs = Math.max(0, deadlineMs - this.#ports.clock.monotonicMs())
    const cancel = this.#ports.clock.after(delayMs, () => {
      this.#timer = null
      if (this.#persisting === null) this.#step({ kind: 'tick' })
    })
    this.#timer = { atMs: deadlineMs, cancel }
  }

  #fail(problem: string, cause: unknown): void {
    if (this.#failure !== null) return
    const error = new QuorumError('QUORUM_FAILED', `Metadata quorum stopped: ${problem}`, { cause })
    this.#ports.logger.error(error.message, {
      event: 'raft.failed',
      cause: cause instanceof Error ? cause : String(cause),
    })
    this.#stop(error)
    const deviceFailure = findDeviceFailure(cause)
    if (deviceFailure !== null) this.#onDeviceFailed(deviceFailure)
  }

  #stop(error: QuorumError): void {
    this.#failure = error
    this.#isStopped = true
    this.#timer?.cancel()
    this.#recoveryPoint.stop()
    this.#feed.fail(error)
  }
}
