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
 * No leader makes this node drop a record that it knows to be committed, except by sending the snapshot that a quorum recovery
 * wrote. If the log has no quorum identity (founding.ts), a leader that is not a voter known here must first show the last
 * committed batch, or a snapshot that lists a known voter.
 *
 * A request is resent until it gets a response. The first response to any of its attempts counts, because a round trip can take
 * longer than the interval between them. Responses to other requests or from other epochs are dropped.
 */
import { assert } from '../base/assert.ts'
import { isBeforeRecovery, type Anchor, type CoreState, type SoleVoterEnd } from './core-state.ts'
import type { RefusalReason } from './founding.ts'
import { RAFT_ERRORS, type FetchResponse, type FetchSnapshotResponse } from './raft-messages.ts'
import { BaseRole, type DiskEvent, type Transitions } from './role.ts'
import { SnapshotFetch } from './snapshot-fetch.ts'
import { foreignLeaderError } from './stale-voter.ts'

type LeaderVerification =
  | { readonly kind: 'reading' | 'byVoters' | 'given' | 'refused' }
  | { readonly kind: 'byAnchor'; readonly anchor: Anchor }

export class Follower extends BaseRole {
  readonly kind = 'follower'
  readonly leaderId: number
  readonly #state: CoreState
  readonly #to: Transitions
  /** When the leader is presumed lost. */
  #fetchDeadlineMs: number
  #request: { readonly correlationIds: readonly number[]; readonly retryMs: number } | null = null
  /** No request is sent before this time, after an error from the leader or the disk. */
  #backoffEndMs = 0
  #isAppending = false
  #leaderHighWatermark = 0
  #hasLeaderLostRecords = false
  #snapshot: SnapshotFetch | null = null
  /** The state of the check that the leader's log continues this node's log. Once it is `refused`, no more requests are sent. */
  #proof: LeaderVerification

  /** @param isKnown - Whether the leader is already known to belong to this node's quorum. */
  constructor(state: CoreState, to: Transitions, leaderId: number, isKnown: boolean) {
    super()
    this.#state = state
    this.#to = to
    this.leaderId = leaderId
    this.#proof = { kind: isKnown ? 'given' : 'reading' }
    state.isLeaderTrusted = isKnown && !state.refusals.has(leaderId)
    if (!isKnown) state.effect({ kind: 'readAnchor', endOffset: state.committedOffset })
    this.#fetchDeadlineMs = this.#nextFetchDeadline()
    this.#sendNext()
  }

  get deadlineMs(): number {
    const retryMs =
      this.#request?.retryMs ?? (this.#backoffEndMs > this.#state.nowMs ? this.#backoffEndMs : Infinity)
    return Math.min(this.#fetchDeadlineMs, retryMs)
  }

  onTick(): void {
    const state = this.#state
    if (state.nowMs >= this.#fetchDeadlineMs) {
      // Do not give up on the leader while waiting for the local disk: no fetch is sent then, so no response is expected.
      if (!state.isTruncating && !this.#isWriting) {
        if (state.isVoter) this.#to.toProspective()
        else this.#to.toUnattached(null)
        return
      }
      this.#fetchDeadlineMs = this.#nextFetchDeadline()
    }
    const request = this.#request
    if (request !== null && state.nowMs >= request.retryMs) this.#request = null
    this.#sendNext(request?.correlationIds)
  }

  override onFetchResponse(response: FetchResponse): void {
    if (!this.#isAwaited(response)) return
    this.#request = null
    if (response.errorCode !== RAFT_ERRORS.NONE) {
      // The node no longer leads: it has resigned, and its EndQuorumEpoch message did not arrive.
      if (response.errorCode === RAFT_ERRORS.NOT_LEADER) {
        this.#to.toUnattached(null)
        return
      }
      this.#backOff()
      return
    }
    this.#recordContact()
    this.#state.matchBootstrapVoters(this.leaderId, response.voterIds)
    const { soleVoterEnd } = this.#state
    if (soleVoterEnd !== null) this.#checkSoleVoterEnd(soleVoterEnd, response)
    else if (this.#proof.kind === 'byAnchor') this.#checkAnchor(this.#proof.anchor, response)
    else if (response.snapshotEpoch >= 0) {
      const id = { endOffset: response.snapshotEndOffset, epoch: response.snapshotEpoch }
      // A leader has every committed record, so its snapshot must end beyond the local high watermark.
      const isShort = id.endOffset < this.#state.committedOffset
      if (isShort || id.endOffset <= this.#state.highWatermark) {
        if (this.#isOfSoleVoter(this.#state.log.endOffset)) this.#reportLoss()
        else if (isShort) this.#refuse('lost')
        else this.#backOff()
        return
      }
      const { log, voters } = this.#state
      // Require the snapshot to list a known voter, unless it follows a quorum recovery, which may have chosen a node that was
      // not a voter.
      const needsVoter = this.#proof.kind === 'byVoters' && !isBeforeRecovery(log.lastEpoch, id.epoch)
      this.#snapshot = new SnapshotFetch(id, needsVoter ? voters.latest.voters : null)
    } else if (response.divergingEpoch >= 0) {
      this.#truncate(response.divergingEpoch, response.divergingEndOffset)
    } else {
      this.#trust()
      this.#leaderHighWatermark = Math.max(this.#leaderHighWatermark, response.highWatermark)
      if (response.records.length > 0) {
        this.#isAppending = true
        this.#state.effect({ kind: 'appendRecords', epoch: this.#state.epoch, records: response.records })
      } else if (this.#state.isIncomplete) {
        this.#state.isIncomplete = false
        this.#state.effect({ kind: 'markComplete' })
      }
      this.#followHighWatermark()
    }
    this.#sendNext()
  }

  override onFetchSnapshotResponse(response: FetchSnapshotResponse): void {
    if (!this.#isAwaited(response) || this.#snapshot === null) return
    this.#request = null
    if (response.errorCode === RAFT_ERRORS.NOT_LEADER) {
      this.#to.toUnattached(null)
      return
    }
    this.#recordContact()
    // If the leader has deleted the snapshot, it has a newer one, which the next fetch response names.
    if (!this.#snapshot.onChunk(this.#state, response)) this.#snapshot = null
    this.#sendNext()
  }

  override onDisk(event: DiskEvent): void {
    switch (event.kind) {
      case 'appended':
        this.#isAppending = false
        break
      case 'appendRejected':
      case 'rolledBack':
        this.#isAppending = false
        {
          this.#backOff()
          return
        }
      case 'anchorRead':
        if (this.#proof.kind === 'reading')
          this.#proof =
            event.anchor === null ? { kind: 'byVoters' } : { kind: 'byAnchor', anchor: event.anchor }
        break
      case 'snapshotInstalled':
        if (this.#snapshot !== null) this.#trust()
        this.#snapshot = null
        break
      case 'snapshotRejected':
        if (this.#snapshot !== null && event.isUnrelated === true) this.#refuse('unproven')
        this.#snapshot = null
        {
          this.#backOff()
          return
        }
      case 'chunkWritten':
        this.#snapshot?.onChunkWritten(this.#state)
        break
      case 'persisted':
      case 'durable':
        this.#fetchDeadlineMs = Math.max(this.#fetchDeadlineMs, this.#nextFetchDeadline())
        break
      case 'truncated':
        break
    }
    this.#followHighWatermark()
    this.#sendNext()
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
      this.#backOff()
      return
    }
    this.#hasLeaderLostRecords = true
    this.#state.effect({ kind: 'leaderStale', leaderId: this.leaderId })
  }

  #trust(): void {
    this.#proof = { kind: 'given' }
    this.#state.isLeaderTrusted = true
    this.#state.refusals.delete(this.leaderId)
  }

  /** Stops fetching from this leader. The fetch timeout then ends this role, and the next role searches for a leader again. */
  #refuse(reason: RefusalReason): void {
    this.#proof = { kind: 'refused' }
    this.#state.isLeaderTrusted = false
    this.#state.refuse(this.leaderId, reason)
  }

  #checkAnchor({ batch }: Anchor, { divergingEpoch, snapshotEpoch, records }: FetchResponse): void {
    if (snapshotEpoch >= 0) this.#proof = { kind: 'byVoters' }
    else if (startsWith(records, batch)) this.#trust()
    else if (divergingEpoch < 0 && records.length === 0) this.#backOff()
    else this.#refuse('lost')
  }

  #recordContact(): void {
    this.#fetchDeadlineMs = this.#nextFetchDeadline()
    this.#state.lastLeader = { id: this.leaderId, lastContactMs: this.#state.nowMs }
  }

  /** The local high watermark is the leader's, capped at the local durable end offset. */
  #followHighWatermark(): void {
    const { log } = this.#state
    this.#state.raiseHighWatermark(Math.min(this.#leaderHighWatermark, log.durableEndOffset))
  }

  /**
   * Sends the next request, unless a request, a write or a backoff is in progress.
   *
   * @param earlierIds - The correlation IDs of earlier attempts that have no response yet. The fetch timeout bounds their number.
   */
  #sendNext(earlierIds: readonly number[] = []): void {
    const state = this.#state
    const { log, settings } = state
    if (this.#proof.kind === 'reading' || this.#proof.kind === 'refused') return
    if (this.#request !== null || this.#isAppending || state.isTruncating) return
    if (log.durableEndOffset < log.endOffset || state.nowMs < this.#backoffEndMs) return
    const correlationId =
      this.#snapshot === null ? this.#fetch() : this.#snapshot.request(state, this.leaderId)
    if (correlationId === null) return
    // Wait as long before resending a snapshot request as before resending a fetch, so that duplicate chunks do not saturate a slow link.
    const retryMs = state.nowMs + settings.fetchWaitMs + settings.retryMs
    this.#request = { correlationIds: [...earlierIds, correlationId], retryMs }
  }

  #fetch(): number {
    const { log, settings, highWatermark, soleVoterEnd } = this.#state
    const anchor = this.#proof.kind === 'byAnchor' ? this.#proof.anchor : soleVoterEnd
    return this.#state.send(this.leaderId, {
      kind: 'FetchRequest',
      fetchOffset: anchor?.offset ?? log.endOffset,
      lastFetchedEpoch: anchor?.epochBefore ?? log.lastEpoch,
      highWatermark,
      maxWaitMs: settings.fetchWaitMs,
      maxBytes: settings.fetchBytesMax,
      endpoints: this.#state.ownEndpoints,
      hasLostRecords: this.#hasLeaderLostRecords,
      refusesLeader: this.#state.refusals.get(this.leaderId) === 'lost',
    })
  }

  /** @throws {QuorumError} `QUORUM_FOREIGN_LOG`, `QUORUM_LEADER_LOST_LOG` if the leader lacks this log's last batch. */
  #checkSoleVoterEnd(
    { voterId, batch }: SoleVoterEnd,
    { divergingEpoch, snapshotEpoch, records }: FetchResponse,
  ): void {
    if (divergingEpoch < 0 && snapshotEpoch < 0 && records.length === 0) {
      this.#backOff()
      return
    }
    const isOwn = voterId === this.#state.self.id
    // The log was written by a sole voter. An observer may simply have been offline for long, so it accepts a snapshot instead of
    // that voter's last batch. Otherwise the leader must send the batch, because any leader of the same quorum has all of the
    // sole voter's records.
    const isBehind = snapshotEpoch >= 0 && !isOwn
    const hasEnd = startsWith(records, batch)
    if (!isBehind && !hasEnd) {
      if (voterId === this.leaderId) {
        this.#reportLoss()
        return
      }
      throw foreignLeaderError(this.leaderId, voterId, isOwn)
    }
    this.#state.soleVoterEnd = null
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
    if (offset < state.committedOffset) {
      this.#refuse('lost')
      return
    }
    state.isTruncating = true
    state.effect({ kind: 'truncate', offset })
  }

  #backOff(): void {
    this.#backoffEndMs = this.#state.nowMs + this.#state.settings.retryMs
  }

  #isAwaited(response: FetchResponse | FetchSnapshotResponse): boolean {
    return (
      response.fromId === this.leaderId &&
      this.#request?.correlationIds.includes(response.correlationId) === true
    )
  }

  #nextFetchDeadline(): number {
    return this.#state.nowMs + this.#state.settings.fetchTimeoutMs
  }
}

function startsWith(records: Uint8Array, batch: Uint8Array): boolean {
  return records.length >= batch.length && batch.every((byte, position) => byte === records[position])
}
