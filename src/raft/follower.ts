/**
 * A voter or observer that has a leader. It fetches from its log end offset, appends the records, waits for the sync,
 * and fetches again. A fetch acknowledges everything below its offset as durable, so none is sent before the sync
 * (MQ-2).
 *
 *   fetch ─┬─> records ──> append ──> durable ──┐
 *          ├─> diverging epoch ──> truncate ────┼──> fetch
 *          ├─> snapshot ──> chunks (snapshot-fetch.ts) ──> install ──┘
 *          └─> no response in `fetchTimeoutMs` ──> prospective
 *
 * A node whose log was written by a sole voter, itself or another, first checks that the leader has its last batch.
 * Epochs identify a leader only within one quorum, so epoch numbers alone would splice two unrelated logs. The former
 * sole voter also rejects a leader that has only a snapshot of that range: an operator can empty its disk, but its
 * cluster must not be discarded automatically.
 *
 * A sole voter commits whatever it sends, so its observers never truncate for it. They report the loss instead
 * (stale-voter.ts).
 *
 * One request is in flight at a time. Responses to other requests or from other epochs are dropped.
 */
import { assert } from '../base/assert.ts'
import type { CoreState, LoneEnd } from './core-state.ts'
import { QuorumError } from './metadata-quorum.ts'
import { RAFT_ERRORS } from './raft-messages.ts'
import type { FetchResponse, FetchSnapshotResponse } from './raft-messages.ts'
import { IdleRole } from './role.ts'
import type { DiskEvent, Transitions } from './role.ts'
import { SnapshotFetch } from './snapshot-fetch.ts'

export class Follower extends IdleRole {
  readonly kind = 'follower'
  readonly leaderId: number
  readonly #state: CoreState
  readonly #to: Transitions
  /** When the leader is presumed lost. */
  #giveUpMs: number
  #request: { readonly correlationId: number; readonly retryMs: number } | null = null
  /** No request is sent before this time, after an error from the leader or the disk. */
  #pauseEndMs = 0
  #isAppending = false
  #leaderHighWatermark = 0
  #hasLeaderLostRecords = false
  #snapshot: SnapshotFetch | null = null

  constructor(state: CoreState, to: Transitions, leaderId: number) {
    super()
    this.#state = state
    this.#to = to
    this.leaderId = leaderId
    this.#giveUpMs = this.#drawGiveUp()
    this.#advance()
  }

  get deadlineMs(): number {
    const retryMs =
      this.#request?.retryMs ?? (this.#pauseEndMs > this.#state.nowMs ? this.#pauseEndMs : Infinity)
    return Math.min(this.#giveUpMs, retryMs)
  }

  onTick(): void {
    const state = this.#state
    if (state.nowMs >= this.#giveUpMs) {
      // This node sends no fetch while it waits for its own disk, so the missing response means nothing.
      if (!state.isCutting && !this.#isWriting) {
        if (state.isVoter) this.#to.toProspective()
        else this.#to.toUnattached(null)
        return
      }
      this.#giveUpMs = this.#drawGiveUp()
    }
    if (this.#request !== null && state.nowMs >= this.#request.retryMs) this.#request = null
    this.#advance()
  }

  override onFetchResponse(answer: FetchResponse): void {
    if (!this.#isAwaited(answer)) return
    this.#request = null
    if (answer.errorCode !== RAFT_ERRORS.NONE) {
      // The leader has resigned, and its EndQuorumEpoch was lost.
      if (answer.errorCode === RAFT_ERRORS.NOT_LEADER) {
        this.#to.toUnattached(null)
        return
      }
      this.#pause()
      return
    }
    this.#heard()
    this.#state.foundsWith(this.leaderId, answer.voterIds)
    const { loneEnd } = this.#state
    if (loneEnd !== null) this.#compare(loneEnd, answer)
    else if (answer.snapshotEpoch >= 0) {
      const id = { endOffset: answer.snapshotEndOffset, epoch: answer.snapshotEpoch }
      // A leader has every committed record, so its snapshot must end beyond the local high watermark.
      if (id.endOffset <= this.#state.highWatermark) {
        if (this.#isOfSoleVoter(this.#state.log.endOffset)) this.#reportLoss()
        else this.#pause()
        return
      }
      this.#snapshot = new SnapshotFetch(id)
    } else if (answer.divergingEpoch >= 0) {
      this.#truncate(answer.divergingEpoch, answer.divergingEndOffset)
    } else {
      this.#leaderHighWatermark = Math.max(this.#leaderHighWatermark, answer.highWatermark)
      if (answer.records.length > 0) {
        this.#isAppending = true
        this.#state.effect({ kind: 'appendRecords', epoch: this.#state.epoch, records: answer.records })
      } else if (this.#state.isIncomplete) {
        this.#state.isIncomplete = false
        this.#state.effect({ kind: 'markComplete' })
      }
      this.#followHighWatermark()
    }
    this.#advance()
  }

  override onFetchSnapshotResponse(answer: FetchSnapshotResponse): void {
    if (!this.#isAwaited(answer) || this.#snapshot === null) return
    this.#request = null
    if (answer.errorCode === RAFT_ERRORS.NOT_LEADER) {
      this.#to.toUnattached(null)
      return
    }
    this.#heard()
    // If the leader has deleted the snapshot, it has a newer one, which the next fetch response names.
    if (!this.#snapshot.onChunk(this.#state, answer)) this.#snapshot = null
    this.#advance()
  }

  override onDisk(event: DiskEvent): void {
    switch (event.kind) {
      case 'appended':
        this.#isAppending = false
        break
      case 'appendRefused':
      case 'rolledBack':
        this.#isAppending = false
        {
          this.#pause()
          return
        }
      case 'snapshotInstalled':
        this.#snapshot = null
        break
      case 'snapshotRefused':
        this.#snapshot = null
        {
          this.#pause()
          return
        }
      case 'chunkWritten':
        this.#snapshot?.onChunkWritten(this.#state)
        break
      case 'persisted':
      case 'durable':
        this.#giveUpMs = Math.max(this.#giveUpMs, this.#drawGiveUp())
        break
      case 'truncated':
        break
    }
    this.#followHighWatermark()
    this.#advance()
  }

  get #isWriting(): boolean {
    const { log } = this.#state
    return log.durableEndOffset < log.endOffset
  }

  /** Whether the records from `offset` on were written while the leader was the only voter. */
  #isOfSoleVoter(offset: number): boolean {
    const { latest, latestOffset } = this.#state.voters
    return latest.voters.length === 1 && latest.voters[0]!.id === this.leaderId && offset > latestOffset
  }

  #reportLoss(): void {
    if (this.#hasLeaderLostRecords) {
      this.#pause()
      return
    }
    this.#hasLeaderLostRecords = true
    this.#state.effect({ kind: 'leaderStale', leaderId: this.leaderId })
  }

  #heard(): void {
    this.#giveUpMs = this.#drawGiveUp()
    this.#state.lastLeader = { id: this.leaderId, heardMs: this.#state.nowMs }
  }

  /** The local high watermark is the leader's, capped at the local durable end offset. */
  #followHighWatermark(): void {
    const { log } = this.#state
    this.#state.raiseHighWatermark(Math.min(this.#leaderHighWatermark, log.durableEndOffset))
  }

  /** Sends the next request, unless a request, a write or a backoff is in progress. */
  #advance(): void {
    const state = this.#state
    const { log, settings } = state
    if (this.#request !== null || this.#isAppending || state.isCutting) return
    if (log.durableEndOffset < log.endOffset || state.nowMs < this.#pauseEndMs) return
    const correlationId =
      this.#snapshot === null ? this.#fetch() : this.#snapshot.request(state, this.leaderId)
    if (correlationId === null) return
    const waitMs = this.#snapshot === null ? settings.fetchWaitMs : 0
    this.#request = { correlationId, retryMs: state.nowMs + waitMs + settings.retryMs }
  }

  #fetch(): number {
    const { log, settings, highWatermark, loneEnd } = this.#state
    return this.#state.send(this.leaderId, {
      kind: 'FetchRequest',
      fetchOffset: loneEnd?.offset ?? log.endOffset,
      lastFetchedEpoch: loneEnd?.epochBefore ?? log.lastEpoch,
      highWatermark,
      maxWaitMs: settings.fetchWaitMs,
      maxBytes: settings.fetchBytesMax,
      endpoints: this.#state.ownEndpoints,
      hasLostRecords: this.#hasLeaderLostRecords,
    })
  }

  /** @throws {QuorumError} `QUORUM_FOREIGN_LOG`, `QUORUM_LEADER_LOST_LOG` if the leader lacks this log's last batch. */
  #compare({ voterId, batch }: LoneEnd, { divergingEpoch, snapshotEpoch, records }: FetchResponse): void {
    if (divergingEpoch < 0 && snapshotEpoch < 0 && records.length === 0) {
      this.#pause()
      return
    }
    const isOwn = voterId === this.#state.self.id
    // An observer may simply have been offline for long, so it accepts a snapshot. Any leader of the same quorum has
    // all of the sole voter's records.
    const isBehind = snapshotEpoch >= 0 && !isOwn
    const hasEnd =
      records.length >= batch.length && batch.every((byte, position) => byte === records[position])
    if (!isBehind && !hasEnd) {
      if (voterId === this.leaderId) {
        this.#reportLoss()
        return
      }
      const message = `Cannot follow node ${this.leaderId}: the local metadata belongs to a cluster whose only voter was node ${voterId}, and the leader's log does not contain it`
      throw new QuorumError(isOwn ? 'QUORUM_FOREIGN_LOG' : 'QUORUM_LEADER_LOST_LOG', message)
    }
    this.#state.loneEnd = null
  }

  /**
   * Truncates to the last offset at which the logs can match. The leader sent the end offset of its largest epoch at or
   * below this node's last one; the local end of that epoch may be lower. The next fetch shows whether this was enough
   * (KIP-595).
   */
  #truncate(epoch: number, leaderEndOffset: number): void {
    const state = this.#state
    const offset = Math.min(leaderEndOffset, state.log.endOffsetForEpoch(epoch).endOffset)
    if (this.#isOfSoleVoter(offset)) {
      this.#reportLoss()
      return
    }
    assert(
      offset < state.log.endOffset,
      `Cannot truncate a diverging log to offset ${offset}: it ends at ${state.log.endOffset}`,
    )
    assert(
      offset >= state.highWatermark,
      `Cannot truncate committed records at offset ${offset}: the high watermark is ${state.highWatermark}`,
    )
    state.isCutting = true
    state.effect({ kind: 'truncate', offset })
  }

  #pause(): void {
    this.#pauseEndMs = this.#state.nowMs + this.#state.settings.retryMs
  }

  #isAwaited(answer: FetchResponse | FetchSnapshotResponse): boolean {
    return answer.fromId === this.leaderId && answer.correlationId === this.#request?.correlationId
  }

  #drawGiveUp(): number {
    return this.#state.nowMs + this.#state.settings.fetchTimeoutMs
  }
}
