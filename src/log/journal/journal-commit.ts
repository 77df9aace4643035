/**
 * The entries of one journal commit. Each is encoded into its frame when it is added, while its bytes are in the CPU cache. The
 * commit then refers to no batch, so request buffers are not kept alive through the sync and promoted to the old generation.
 *
 * Data plane: one copy and no object per entry.
 */
import { encodedSize, FrameBuilder, type JournalEntry } from './journal-format.ts'
import type { JournalMember } from './journal-member.ts'

/**
 * The minimum number of bytes that an entry counts towards the journal's size limit. This bounds the number of entries, which
 * replay indexes in memory.
 */
const ENTRY_WEIGHT_MIN = 512

export class JournalCommit {
  /** The frames of this commit, in order. Their headers and CRCs are not written yet. */
  readonly frames: FrameBuilder[] = []
  readonly #spareFrames: FrameBuilder[]
  // The log of each entry. This array and the next two are parallel, with one element per entry.
  readonly #members: JournalMember[] = []
  readonly #endOffsets: number[] = []
  readonly #sizes: number[] = []
  #weight = 0

  /** @param spareFrames - Empty frame builders that no write is using. They are reused before new ones are allocated. */
  constructor(spareFrames: FrameBuilder[]) {
    this.#spareFrames = spareFrames
  }

  get isEmpty(): boolean {
    return this.#members.length === 0
  }

  /** The bytes that this commit's entries count against the journal's size limit. */
  get weight(): number {
    return this.#weight
  }

  add(member: JournalMember, entry: JournalEntry): void {
    let frame = this.frames.at(-1)
    if (frame?.hasSpaceFor(entry) !== true) {
      frame = this.#spareFrames.pop() ?? new FrameBuilder()
      this.frames.push(frame)
    }
    frame.add(entry)
    this.#members.push(member)
    this.#endOffsets.push(entry.endOffset)
    this.#sizes.push(entry.size)
    this.#weight += weightOf(entry)
  }

  /** Visits the entries in order. An entry of size 0 is a revocation: it excludes the earlier entries of its log from replay. */
  forEach(visit: (member: JournalMember, endOffset: number, size: number) => void): void {
    for (let index = 0; index < this.#members.length; index++)
      visit(this.#members[index]!, this.#endOffsets[index]!, this.#sizes[index]!)
  }
}

export function weightOf(entry: JournalEntry): number {
  return Math.max(ENTRY_WEIGHT_MIN, encodedSize(entry))
}
