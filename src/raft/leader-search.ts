/**
 * Finds the leader by sending an empty fetch to one voter at a time. Only the leader's own response makes this node a
 * follower. A leader named by another node is just the next one to query; otherwise nodes that all remember a dead
 * leader would keep each other from electing a new one.
 */
import type { CoreState } from './core-state.ts'
import { RAFT_ERRORS, type FetchResponse } from './raft-messages.ts'

/** How many recent queries still accept a response. A round trip can take longer than the interval between two queries. */
const OPEN_QUERIES_MAX = 10

export class LeaderSearch {
  readonly #state: CoreState
  #hint: number | null
  readonly #queries: { readonly id: number; readonly correlationId: number }[] = []
  #nextMs: number

  constructor(state: CoreState, hint: number | null) {
    this.#state = state
    this.#hint = hint
    this.#nextMs = state.nowMs
  }

  get deadlineMs(): number {
    return this.#nextMs
  }

  onTick(): void {
    const state = this.#state
    if (state.nowMs < this.#nextMs) return
    this.#nextMs = state.nowMs + state.settings.retryMs
    const { log, peers } = state
    // Send no query while the log has records that are unsynced or about to be truncated, because a fetch would acknowledge them
    // as durable.
    if (peers.length === 0 || state.isTruncating || log.durableEndOffset < log.endOffset) return
    const isUsable = this.#hint !== null && this.#hint !== state.self.id
    const id = isUsable ? this.#hint! : peers[state.random.below(peers.length)]!
    this.#hint = null
    const correlationId = state.send(id, {
      kind: 'FetchRequest',
      fetchOffset: log.endOffset,
      lastFetchedEpoch: log.lastEpoch,
      highWatermark: state.highWatermark,
      maxWaitMs: 0,
      maxBytes: 0,
      endpoints: state.ownEndpoints,
      hasLostRecords: id === state.staleVoterId,
      refusesLeader: state.refusals.get(id) === 'lost',
    })
    this.#queries.push({ id, correlationId })
    if (this.#queries.length > OPEN_QUERIES_MAX) this.#queries.shift()
  }

  /** @returns The leader's ID, if the response came from the leader. */
  onFetchResponse(response: FetchResponse): number | null {
    const index = this.#queries.findIndex(
      ({ id, correlationId }) => id === response.fromId && correlationId === response.correlationId,
    )
    if (index < 0) return null
    this.#queries.splice(index, 1)
    if (response.errorCode === RAFT_ERRORS.NONE && response.leaderId === response.fromId)
      return response.fromId
    if (response.leaderId >= 0) this.#hint = response.leaderId
    return null
  }
}
