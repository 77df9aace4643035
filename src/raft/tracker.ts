/**
 * The leader's record of each node that fetches from it: its durable end offset, last fetch time and delayed fetch.
 * These determine the high watermark and whether the leader still has a majority.
 *
 * A node is identified by its node ID and directory ID. One that lost its disk starts from nothing, and its old
 * position no longer counts (MQ-6).
 *
 * Invariant: a replica's `endOffset` never decreases, although fetches may be duplicated or reordered.
 */
import { ZERO_UUID } from '../bytes/uuid.ts'
import type { FetchRequest } from './raft-messages.ts'
import type { Endpoint, Voter, VoterSet } from './voter-set.ts'

export interface Replica {
  readonly id: number
  readonly directoryId: string
  /** The replica has this leader's log durably below this offset; -1 until it fetches in this epoch. */
  endOffset: number
  /** The monotonic time of its last request; -Infinity until it fetches in this epoch. */
  lastFetchMs: number
  /** The last monotonic time at which the replica counts as caught up: it has since fetched everything that the leader's log held then. */
  lastCaughtUpMs: number
  /** The leader's durable end offset when it last sent records, and that time. */
  sent?: { readonly endOffset: number; readonly atMs: number }
  /** The high watermark that the replica knows. */
  highWatermark: number
  /** The endpoints that it last reported; may be empty. */
  endpoints: readonly Endpoint[]
  /** Whether the replica's last fetch reported that it holds committed records that this leader lacks. */
  refusesLeader?: boolean
  waiting: { readonly request: FetchRequest; readonly untilMs: number } | null
}

/** The limit on tracked fetchers, far above any cluster's broker count. The least recently active one is evicted. */
const OBSERVERS_MAX = 1000

export class Tracker {
  readonly #replicas = new Map<string, Replica>()

  replicas(): Iterable<Replica> {
    return this.#replicas.values()
  }

  /** Returns a fetcher's state, creating it if necessary. */
  get(id: number, directoryId: string): Replica {
    const key = `${id}/${directoryId}`
    let replica = this.#replicas.get(key)
    if (replica === undefined) {
      if (this.#replicas.size >= OBSERVERS_MAX) this.#evictOldest()
      const times = { lastFetchMs: -Infinity, lastCaughtUpMs: -Infinity }
      replica = { id, directoryId, endOffset: -1, highWatermark: -1, endpoints: [], waiting: null, ...times }
      this.#replicas.set(key, replica)
    }
    return replica
  }

  /** The state of a voter. If its directory ID is unknown, that of the latest fetcher with its node ID. */
  find({ id, directoryId }: Voter): Replica | null {
    if (directoryId !== ZERO_UUID) return this.#replicas.get(`${id}/${directoryId}`) ?? null
    let found: Replica | null = null
    for (const replica of this.#replicas.values()) {
      if (replica.id !== id) continue
      if (found === null || replica.lastFetchMs > found.lastFetchMs) found = replica
    }
    return found
  }

  /**
   * The highest offset below which a majority has everything durably.
   * @param self - The leader. It counts with its durable end offset (MQ-2), and only if it is a voter.
   */
  majorityEndOffset(voters: VoterSet, self: Voter, selfDurableEndOffset: number): number {
    const offsets = voters.voters.map((voter) =>
      voter.id === self.id && voters.has(self) ? selfDurableEndOffset : (this.find(voter)?.endOffset ?? -1),
    )
    offsets.sort((a, b) => b - a)
    return offsets[voters.majority - 1] ?? -1
  }

  /** The latest time since which a majority, counting the leader, has fetched. */
  majorityContactMs(voters: VoterSet, self: Voter, nowMs: number): number {
    const times = voters.voters.map((voter) =>
      voter.id === self.id && voters.has(self) ? nowMs : (this.find(voter)?.lastFetchMs ?? -Infinity),
    )
    times.sort((a, b) => b - a)
    return times[voters.majority - 1] ?? -Infinity
  }

  /** The other voters' IDs, longest log first, then lowest ID. */
  successors(voters: VoterSet, self: Voter): number[] {
    return voters.voters
      .filter(({ id }) => id !== self.id)
      .map((voter) => ({ id: voter.id, endOffset: this.find(voter)?.endOffset ?? -1 }))
      .sort((a, b) => b.endOffset - a.endOffset || a.id - b.id)
      .map(({ id }) => id)
  }

  #evictOldest(): void {
    let oldest: Replica | null = null
    for (const replica of this.#replicas.values()) {
      if (oldest === null || replica.lastFetchMs < oldest.lastFetchMs) oldest = replica
    }
    if (oldest !== null) this.#replicas.delete(`${oldest.id}/${oldest.directoryId}`)
  }
}
