/**
 * Voter sets, and their history in the log.
 *
 * A voter is a node ID and a directory ID (KIP-853). A node that lost its disk has a new directory ID and is no longer
 * a voter, so it cannot vote without remembering its earlier votes (docs/development/faults.md MQ-6, M10). A directory
 * ID of all zeros is unknown, because the configuration listed only node IDs. The leader replaces it with the one that
 * it observes (`leader.ts`).
 *
 * Each voter's endpoints are stored too, so that a node can find the others from its log alone. They are only a hint:
 * the transport authenticates the node at an address.
 *
 * The last set in the log is in effect, committed or not. Only one change of one voter is in progress at a time, so any
 * majority of the old set intersects any majority of the new one (M8, Raft dissertation section 4.1).
 */
import { assert } from '../base/assert.ts'
import { ZERO_UUID } from '../bytes/uuid.ts'

/** A listener's name and address. */
export interface Endpoint {
  readonly name: string
  readonly host: string
  readonly port: number
}

export interface Voter {
  readonly id: number
  /** 22 characters; `ZERO_UUID` while unknown. */
  readonly directoryId: string
  /** The endpoints that it last reported, if any. */
  readonly endpoints?: readonly Endpoint[]
  /** The voter's previous directory ID, if the controller has moved its vote to a new directory. @internal */
  readonly formerDirectoryId?: string
}

/** The most voters in a quorum. Clusters usually have three or five; more only slow down each change. */
export const VOTERS_MAX = 15

export class VoterSet {
  /** Ascending by ID. */
  readonly voters: readonly Voter[]
  /**
   * A node that is to be added again with a new directory, after its old directory was removed from the set. It has no vote yet.
   * @internal
   */
  readonly renewal: Voter | null

  /** @param voters - At most `VOTERS_MAX`, with distinct IDs. */
  constructor(voters: readonly Voter[], renewal: Voter | null = null) {
    this.renewal = renewal
    this.voters = [...voters].sort((a, b) => a.id - b.id)
    assert(voters.length <= VOTERS_MAX, `A quorum has at most ${VOTERS_MAX} voters: got ${voters.length}`)
    assert(new Set(voters.map(({ id }) => id)).size === voters.length, 'Voter ids must be unique')
  }

  get majority(): number {
    return Math.floor(this.voters.length / 2) + 1
  }

  find(id: number): Voter | null {
    return this.voters.find((voter) => voter.id === id) ?? null
  }

  has({ id, directoryId }: Voter): boolean {
    const voter = this.find(id)
    return voter !== null && (voter.directoryId === directoryId || voter.directoryId === ZERO_UUID)
  }

  /** @param ids - Must be voters of this set. */
  isMajority(ids: ReadonlySet<number>): boolean {
    return ids.size >= this.majority
  }

  toString(): string {
    return this.voters.map(({ id }) => id).join(',')
  }
}

/** A voter set in the log. */
export interface VotersRecord {
  /** The record's offset; -1 for the bootstrap set. */
  readonly offset: number
  readonly set: VoterSet
}

export class VoterHistory {
  /** Ascending by offset. Invariant: at least one. */
  #entries: VotersRecord[]

  constructor(bootstrap: VoterSet) {
    this.#entries = [{ offset: -1, set: bootstrap }]
  }

  get latest(): VoterSet {
    return this.#entries.at(-1)!.set
  }

  /** The offset of the latest set's record; -1 for the bootstrap set. */
  get latestOffset(): number {
    return this.#entries.at(-1)!.offset
  }

  /** The set in effect after all records below `endOffset`. */
  at(endOffset: number): VoterSet {
    return this.#entries.findLast(({ offset }) => offset < endOffset)!.set
  }

  /** Whether the set at `endOffset` comes from the log and not from the configuration. */
  isFromLog(endOffset: number): boolean {
    return this.#entries.findLast(({ offset }) => offset < endOffset)!.offset >= 0
  }

  add(offset: number, set: VoterSet): void {
    assert(
      offset > this.latestOffset,
      `Voter changes must have increasing offsets: ${offset} after ${this.latestOffset}`,
    )
    this.#entries.push({ offset, set })
  }

  /** Discards the changes at and above `endOffset`, whose records were truncated. */
  truncateTo(endOffset: number): void {
    this.#entries = this.#entries.filter(({ offset }, index) => index === 0 || offset < endOffset)
  }

  /** Resets the history to a snapshot's voter set. If the snapshot has none, only the first entry is kept. */
  restart(endOffset: number, set: VoterSet | null): void {
    const first = this.#entries[0]!
    this.#entries = set === null ? [first] : [{ offset: endOffset - 1, set }]
  }

  /** Discards the sets that were superseded before `startOffset`. */
  startAt(startOffset: number): void {
    const first = this.#entries.findLastIndex(({ offset }) => offset < startOffset)
    if (first > 0) this.#entries = this.#entries.slice(first)
  }
}
