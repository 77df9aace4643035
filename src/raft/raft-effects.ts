/**
 * Runs the Raft core's effects: messages, appends, truncations and snapshots. Each effect that changes stored state
 * reports its result to the core as an event. Disk work runs serially, in the core's order.
 */
import { assertNever } from '../base/assert.ts'
import { SerialQueue } from '../base/serial-queue.ts'
import { isResourceExhausted } from '../log/fs/atomic-file.ts'
import { LogError } from '../log/log-error.ts'
import type { LogPorts } from '../log/log-config.ts'
import type { PartitionLog } from '../log/partition-log.ts'
import { readBatchHeader } from '../records/batch-header.ts'
import { leaderChangeBatch, votersBatch } from './batches.ts'
import { isBeforeRecovery, type RaftEffect } from './core-state.ts'
import { describeRefusal } from './founding.ts'
import type { ListenerFeed } from './listener-feed.ts'
import { findAnchor, readQuorumRecords } from './log-reader.ts'
import type { RaftEvent } from './raft-core.ts'
import { encodeRaftMessage, RAFT_ERRORS, type RaftMessage } from './raft-messages.ts'
import type { RaftTransport } from './raft-transport.ts'
import type { RecoveryPoint } from './recovery-point.ts'
import { readSnapshotChunk, SnapshotReceiver } from './snapshot-install.ts'
import type { ReadSnapshot } from './snapshot-file.ts'
import type { SnapshotTaker } from './snapshot-taker.ts'

/** Bounds the queued disk work. Each fetching node has at most one operation in progress. */
const DISK_WORK_MAX = 10_000

export interface EffectParts {
  readonly log: PartitionLog
  readonly directory: string
  readonly nodeId: number
  readonly transport: RaftTransport | null
  readonly feed: ListenerFeed
  readonly snapshots: SnapshotTaker
  readonly recoveryPoint: RecoveryPoint
}

/** The callbacks through which effects reach the driver, `RaftQuorum`. */
export interface EffectHost {
  isStopped(): boolean
  /** Whether this node currently leads `epoch`. */
  leads(epoch: number): boolean
  step(event: RaftEvent): void
  changedRole(effect: Extract<RaftEffect, { kind: 'role' }>): void
  failed(problem: string, cause: unknown): void
}

export class RaftEffects {
  readonly #ports: LogPorts
  readonly #host: EffectHost
  readonly #log: PartitionLog
  readonly #directory: string
  readonly #nodeId: number
  readonly #transport: RaftTransport | null
  readonly #feed: ListenerFeed
  readonly #snapshots: SnapshotTaker
  readonly #recoveryPoint: RecoveryPoint
  readonly #receiver: SnapshotReceiver
  readonly #diskWork = new SerialQueue(DISK_WORK_MAX)

  constructor(ports: LogPorts, parts: EffectParts, host: EffectHost) {
    this.#ports = ports
    this.#host = host
    this.#log = parts.log
    this.#directory = parts.directory
    this.#nodeId = parts.nodeId
    this.#transport = parts.transport
    this.#feed = parts.feed
    this.#snapshots = parts.snapshots
    this.#recoveryPoint = parts.recoveryPoint
    this.#receiver = new SnapshotReceiver(ports.files, parts.directory)
  }

  /** Waits for the disk work in progress. */
  async close(): Promise<void> {
    await this.#diskWork.idle()
    await this.#receiver.close()
  }

  run(effect: RaftEffect): void {
    switch (effect.kind) {
      case 'send': {
        const { to, message } = effect
        if (message.kind === 'VoteResponse' && !message.isGranted) {
          const { isPreVote, epoch, leaderId } = message
          this.#ports.logger.debug('Rejected a vote request', {
            event: 'raft.vote_rejected',
            to,
            isPreVote,
            epoch,
            leaderId,
          })
        }
        this.#send(to, message)
        return
      }
      case 'sendRecords': {
        this.#enqueueRead('records could not be read for a follower', () => this.#sendRecords(effect))
        return
      }
      case 'sendSnapshotChunk': {
        this.#enqueueRead('a snapshot could not be read for a follower', () =>
          this.#sendSnapshotChunk(effect),
        )
        return
      }
      case 'appendLeaderChange': {
        this.#appendControl(
          effect.epoch,
          leaderChangeBatch(this.#nodeId, effect.voters, effect.granting, this.#ports.clock.wallTimeMs()),
        )
        return
      }
      case 'appendVoters': {
        this.#appendControl(
          effect.epoch,
          votersBatch(effect.voters, this.#ports.clock.wallTimeMs(), effect.renewal),
        )
        return
      }
      case 'appendFounding': {
        const { epoch, voters, foundingId } = effect
        const batch = leaderChangeBatch(this.#nodeId, voters, [], this.#ports.clock.wallTimeMs(), foundingId)
        this.#appendControl(epoch, batch, { kind: 'appendRejected' })
        return
      }
      case 'readAnchor': {
        this.#enqueueRead('its last committed batch could not be read', () =>
          this.#readAnchor(effect.endOffset),
        )
        return
      }
      case 'refused': {
        const { nodeId, reason, isLeader } = effect
        const message = isLeader
          ? `Cannot admit node ${nodeId}: its metadata belongs to another cluster that was founded with the same cluster.id. See its log for the remedy`
          : describeRefusal(nodeId, reason)
        this.#ports.logger.error(message, { event: 'raft.node_refused', nodeId, reason })
        return
      }
      case 'appendRecords': {
        this.#appendRecords(effect.records)
        return
      }
      case 'truncate': {
        this.#enqueue('its log could not be truncated', async () => {
          const { logEndOffset } = this.#log
          const fields = { nodeId: this.#nodeId, from: logEndOffset, to: effect.offset }
          this.#ports.logger.info('Truncating the metadata log: it diverged from the leader', {
            event: 'raft.log_truncated',
            ...fields,
          })
          await this.#log.truncateTo(effect.offset)
          this.#host.step({ kind: 'truncated' })
        })
        return
      }
      case 'writeSnapshotChunk': {
        this.#enqueue('a snapshot could not be received', () => this.#writeChunk(effect))
        return
      }
      case 'installSnapshot': {
        this.#enqueue('a snapshot could not be installed', () => this.#install(effect))
        return
      }
      case 'commit':
        this.#recoveryPoint.advance(effect.highWatermark)
        {
          this.#feed.commit(effect.highWatermark)
          return
        }
      case 'markComplete':
        // Ignore a failure to clear the log's incomplete marker: the node then just catches up again after its next start. The
        // log itself reports a failed disk.
        this.#enqueue('its log could not be marked complete', () =>
          this.#log.markComplete().catch(() => undefined),
        )
        return
      case 'leaderStale':
        this.#ports.logger.error(
          'Cannot follow the only voter: it lacks metadata that it has committed; keeping the local copy. See its log for the remedy',
          { event: 'raft.leader_stale', leaderId: effect.leaderId },
        )
        return
      case 'role': {
        this.#host.changedRole(effect)
        return
      }
      default:
        assertNever(effect)
    }
  }

  #send(toId: number, message: RaftMessage, chunks: readonly Uint8Array[] | null = null): void {
    // The leader after a quorum recovery sends BeginQuorumEpoch without a reconnect backoff, because voters with empty logs
    // listen only briefly before they bootstrap a new cluster.
    const skipsBackoff = message.kind === 'BeginQuorumEpochRequest' && isBeforeRecovery(0, message.epoch)
    this.#transport?.send(toId, encodeRaftMessage(message, chunks), skipsBackoff)
  }

  async #sendRecords(effect: Extract<RaftEffect, { kind: 'sendRecords' }>): Promise<void> {
    const { to, message, startOffset, endOffset, maxBytes } = effect
    // The requested records were deleted meanwhile, so send no response. The follower retries and is directed to the snapshot.
    if (startOffset < this.#log.logStartOffset) return
    let slice
    try {
      slice = await this.#log.read(startOffset, endOffset, maxBytes, true)
    } catch (error) {
      // A snapshot moved the log start during the read, or a new leader caused a truncation. The follower retries.
      if (error instanceof LogError && error.code === 'LOG_OFFSET_OUT_OF_RANGE') return
      throw error
    }
    // A new leader may have caused a truncation during the await.
    if (this.#host.leads(message.epoch) && !this.#host.isStopped()) this.#send(to, message, slice.chunks)
  }

  async #sendSnapshotChunk(effect: Extract<RaftEffect, { kind: 'sendSnapshotChunk' }>): Promise<void> {
    const { to, message, maxBytes } = effect
    const { snapshotEndOffset: endOffset, snapshotEpoch: epoch, position } = message
    const { files } = this.#ports
    const found = await readSnapshotChunk(files, this.#directory, { endOffset, epoch }, position, maxBytes)
    if (this.#host.isStopped()) return
    this.#send(
      to,
      found === null ? { ...message, errorCode: RAFT_ERRORS.SNAPSHOT_NOT_FOUND } : { ...message, ...found },
    )
  }

  /**
   * Appends a leader's control record. If the log rejects it, the core gets the `rejection` event, which by default makes this
   * leader resign.
   */
  #appendControl(epoch: number, batch: Uint8Array, rejection: RaftEvent = { kind: 'resign' }): void {
    const result = this.#log.appendAsLeader(batch, readBatchHeader(batch), epoch)
    if (result.kind !== 'appended') {
      this.#host.step(rejection)
      return
    }
    this.#host.step({ kind: 'appended', ...readQuorumRecords([batch]) })
  }

  async #readAnchor(endOffset: number): Promise<void> {
    const anchor = await findAnchor(this.#log, endOffset).catch((error: unknown) => {
      // A snapshot moved the log start during the read.
      if (error instanceof LogError && error.code === 'LOG_OFFSET_OUT_OF_RANGE') return null
      throw error
    })
    this.#host.step({ kind: 'anchorRead', anchor })
  }

  #appendRecords(records: Uint8Array): void {
    let changes
    try {
      changes = readQuorumRecords([records])
      this.#log.appendAsFollower(records)
    } catch (error) {
      const isRejected =
        !(error instanceof LogError) || error.code === 'LOG_BAD_BATCH' || error.code === 'LOG_BUSY'
      this.#ports.logger.warn('Cannot append metadata records', {
        event: 'raft.append_failed',
        error: error as Error,
      })
      if (!isRejected) {
        this.#host.failed('its log failed', error)
        return
      }
      this.#host.step({ kind: 'appendRejected' })
      return
    }
    this.#host.step({ kind: 'appended', ...changes })
  }

  async #writeChunk(effect: Extract<RaftEffect, { kind: 'writeSnapshotChunk' }>): Promise<void> {
    try {
      await this.#receiver.write(effect.id, effect.position, effect.chunk)
    } catch (error) {
      if (!isResourceExhausted(error)) throw error
      await this.#receiver.abort()
      this.#host.step({ kind: 'snapshotRejected' })
      return
    }
    this.#host.step({ kind: 'chunkWritten' })
  }

  async #install({ id, requiredVoters }: Extract<RaftEffect, { kind: 'installSnapshot' }>): Promise<void> {
    let isUnrelated = false
    const accepts = ({ voters }: ReadSnapshot): boolean => {
      isUnrelated = requiredVoters?.every((voter) => voters?.has(voter) !== true) ?? false
      return !isUnrelated
    }
    await this.#snapshots.idle()
    await this.#feed.replaceLog(async () => {
      const snapshot = await this.#receiver.install(id, this.#log, accepts)
      await this.#snapshots.refresh()
      this.#snapshots.restartCount()
      if (snapshot === null) this.#host.step({ kind: 'snapshotRejected', isUnrelated })
      else {
        const fields = { nodeId: this.#nodeId, endOffset: id.endOffset, epoch: id.epoch }
        this.#ports.logger.info('Replaced the metadata log with a snapshot from the leader', {
          event: 'raft.snapshot_installed',
          ...fields,
        })
        this.#host.step({
          kind: 'snapshotInstalled',
          id,
          voters: snapshot.voters,
          founding: snapshot.founding,
        })
      }
      return snapshot
    })
  }

  /** Reads for a follower. If no file handle is available, no response is sent and the follower retries. */
  #enqueueRead(problem: string, read: () => Promise<void>): void {
    this.#enqueue(problem, async () => {
      try {
        await read()
      } catch (error) {
        if (!isResourceExhausted(error)) throw error
        this.#ports.logger.warn(
          'Cannot read the metadata log for a follower: no file descriptor is available',
          { event: 'raft.read_failed', error },
        )
      }
    })
  }

  #enqueue(problem: string, work: () => Promise<void>): void {
    const run = async (): Promise<void> => {
      if (!this.#host.isStopped()) await work()
    }
    this.#diskWork.run(run).catch((error: unknown) => this.#host.failed(problem, error))
  }
}
