/**
 * The leader's view of the ISR in one leader epoch: the committed ISR, and the replicas that a pending change may
 * already have added.
 *
 * The leader proposes and the controller decides, and the response may be late or lost. Until the outcome is known, the
 * controller may hold the old ISR or the new one, and may elect from either. The leader therefore waits for the
 * *maximal ISR*: the committed ISR plus every proposed replica (docs/development/faults.md R3, RP-6).
 *
 * A proposal stays live when its response is lost, and even when a retry is rejected, because an earlier attempt may
 * still be in flight. It is dead once every attempt was definitely rejected, or once the partition epoch has advanced:
 * the controller accepts a proposal only in the partition epoch that it names.
 *
 * A removed replica also counts until a metadata image shows the removal. `min.insync.replicas` may have been raised
 * since the leader's current image. The controller then keeps the removed replica eligible, and a clean election would
 * lose what the leader commits under the old minimum (R2). The image with the smaller ISR always follows the new
 * minimum. For the same reason, an ISR that was below the minimum suffices again only when an image shows it: under a
 * raised minimum, replicas that left earlier are still eligible.
 *
 *            propose               altered, or an image with a higher partition epoch
 *   settled ─────────► in flight ────────────────────────────────────────────────────► settled (none in doubt)
 *      ▲                  │    │ stale
 *      └──────────────────┘    ▼
 *     every attempt rejected   waits for the next image, counting all proposed replicas
 *
 * Invariants:
 * - `maximal` contains `committed`, the proposal in flight, every replica proposed in this partition epoch by an
 *   attempt with an unknown outcome, and every replica whose removal no image has shown yet.
 * - At most one proposal is in flight. The partition epoch never decreases.
 *
 * Pure: no clock, no I/O.
 * @see KIP-497 (AlterPartition), KIP-903 (broker epochs), the "maximal ISR" of Kafka's TLA+ model.
 */
import { assert } from '../base/assert.ts'

/** A replica in a proposal, with its broker epoch (KIP-903). */
export interface IsrMember {
  readonly brokerId: number
  /** The replica's broker epoch, or -1 if unknown, in which case the controller does not check it. */
  readonly brokerEpoch: number
}

/** The outcome of one attempt to send a proposal. */
export type AlterOutcome =
  /** The change is committed. */
  | { readonly kind: 'altered'; readonly partitionEpoch: number; readonly isr: readonly number[] }
  /** This attempt will never be applied, and the partition is unchanged. */
  | { readonly kind: 'rejected'; readonly error: string }
  /** The controller rejected this attempt because the partition's state has changed. The next metadata image shows the new state. */
  | { readonly kind: 'stale'; readonly error: string }
  /** There was no response, or an inconclusive one. The attempt may be applied, now or later. */
  | { readonly kind: 'unknown'; readonly error: string }

/** An ISR change that the leader requests from the controller. */
export interface Proposal {
  /** The only partition epoch in which the proposal can be applied. */
  readonly partitionEpoch: number
  readonly members: readonly IsrMember[]
}

export class IsrState {
  #committed: readonly number[]
  #partitionEpoch: number
  #appliedCount: number
  #proposal: Proposal | null = null
  /** Whether the controller may have applied an earlier attempt to send the pending ISR proposal, although no response confirmed that. */
  #isInDoubt = false
  /** Replicas proposed in this partition epoch by attempts with an unknown outcome. */
  #inDoubt: readonly number[] = []
  /** Replicas that an AlterPartition response has removed from the ISR, until a metadata image shows the removal. */
  #leaving: readonly number[] = []
  /** Whether the controller rejected a proposal as stale. No new proposal is made until the next partition epoch is known. */
  #isStale = false
  #maximal: readonly number[]

  constructor(isr: readonly number[], partitionEpoch: number) {
    this.#committed = isr
    this.#partitionEpoch = partitionEpoch
    this.#appliedCount = isr.length
    this.#maximal = isr
  }

  get committed(): readonly number[] {
    return this.#committed
  }

  get partitionEpoch(): number {
    return this.#partitionEpoch
  }

  /**
   * The size of the ISR in the latest metadata image, ignoring images that are older than an AlterPartition
   * response.
   */
  get appliedCount(): number {
    return this.#appliedCount
  }

  /** Every replica that the controller may consider in sync. The high watermark waits for all of them. */
  get maximal(): readonly number[] {
    return this.#maximal
  }

  /** The proposal in flight, or null. */
  get proposal(): Proposal | null {
    return this.#proposal
  }

  get mayPropose(): boolean {
    return this.#proposal === null && !this.#isStale
  }

  propose(members: readonly IsrMember[]): Proposal {
    assert(this.mayPropose, 'Expected no other ISR change to be in flight')
    this.#proposal = { partitionEpoch: this.#partitionEpoch, members }
    this.#isInDoubt = false
    this.#updateMaximal()
    return this.#proposal
  }

  /**
   * Applies the outcome of one attempt of `proposal`.
   * @returns Whether to retry: the outcome is still unknown, and no newer state has arrived.
   */
  settle(proposal: Proposal, outcome: AlterOutcome): boolean {
    if (outcome.kind === 'altered') {
      // An unchanged partition epoch means that the proposal equals the committed ISR, so no attempt can change it.
      const { isr, partitionEpoch } = outcome
      if (partitionEpoch > this.#partitionEpoch) {
        const leaving = this.#maximal.filter((id) => !isr.includes(id))
        this.#enterEpoch(isr, partitionEpoch, leaving)
      } else if (proposal === this.#proposal) this.#dropProposal()
      return false
    }
    if (proposal !== this.#proposal) return false
    if (outcome.kind === 'unknown') {
      this.#isInDoubt = true
      return true
    }
    // Only this attempt has failed. Replicas proposed by earlier attempts with an unknown outcome stay in the maximal ISR until
    // the partition epoch advances.
    if (this.#isInDoubt) this.#inDoubt = union(this.#inDoubt, idsOf(proposal))
    if (outcome.kind === 'stale') {
      this.#isStale = true
      this.#inDoubt = union(this.#inDoubt, idsOf(proposal))
    }
    this.#dropProposal()
    return false
  }

  /**
   * Applies the ISR from a metadata image. That image's `min.insync.replicas` must already be in effect. Ignores an older
   * partition epoch.
   * @returns Whether anything changed.
   */
  update(isr: readonly number[], partitionEpoch: number): boolean {
    if (partitionEpoch < this.#partitionEpoch) return false
    const isResized = isr.length !== this.#appliedCount
    this.#appliedCount = isr.length
    if (partitionEpoch > this.#partitionEpoch) {
      this.#enterEpoch(isr, partitionEpoch, [])
      return true
    }
    if (this.#leaving.length === 0 && !isResized) return false
    this.#leaving = []
    this.#updateMaximal()
    return true
  }

  /** Enters a new partition epoch, in which no earlier proposal can be applied. */
  #enterEpoch(isr: readonly number[], partitionEpoch: number, leaving: readonly number[]): void {
    this.#committed = isr
    this.#partitionEpoch = partitionEpoch
    this.#leaving = leaving
    this.#proposal = null
    this.#isInDoubt = false
    this.#isStale = false
    this.#inDoubt = []
    this.#updateMaximal()
  }

  #dropProposal(): void {
    this.#proposal = null
    this.#updateMaximal()
  }

  #updateMaximal(): void {
    const proposed = this.#proposal === null ? [] : idsOf(this.#proposal)
    this.#maximal = union(union(union(this.#committed, this.#leaving), this.#inDoubt), proposed)
  }
}

function idsOf(proposal: Proposal): readonly number[] {
  return proposal.members.map(({ brokerId }) => brokerId)
}

function union(ids: readonly number[], others: readonly number[]): readonly number[] {
  const added = others.filter((id) => !ids.includes(id))
  return added.length === 0 ? ids : [...ids, ...added]
}
