/**
 * One log's state in the journal.
 *
 *   ──── synced in the segment ────┤ run start ├── committed ──┤── queued ──┤ end
 *
 * The run is the log's latest sequence of consecutive writes that all went to the journal. A write that bypasses the journal ends
 * the run.
 * Committed entries count as durable only once the segment is synced up to the start of the run, because replay cannot
 * bridge a gap. Data plane.
 */
import { encodeOwner } from './journal-format.ts'

/** The callbacks through which the journal reaches a log. */
export interface JournalHost {
  /** Called when entries of this log have been committed. */
  committed(): void
  /** Called when entries were dropped for lack of disk space. The log must sync its segment instead. */
  dropped(): void
  /** Syncs the segment up to the offset. @throws If the sync fails. */
  syncTo(endOffset: number): Promise<void>
}

export class JournalMember {
  readonly owner: Uint8Array
  readonly host: JournalHost
  /** The number of the latest one-second window in which the log was written to. `write-activity.ts` uses it to count the active logs. */
  window = -Infinity
  #runStartOffset = 0
  #committedEndOffset = 0
  #endOffset = 0
  #queuedBytes = 0

  /** @param log - The name of the log's directory. */
  constructor(log: string, topicId: string, host: JournalHost) {
    this.owner = encodeOwner(log, topicId)
    this.host = host
  }

  /** The end offset of the log's latest journal entry, or 0 if there has been none since its entries were last cancelled (`revoked`). */
  get endOffset(): number {
    return this.#endOffset
  }

  /** Bytes of batches that wait for a commit. */
  get queuedBytes(): number {
    return this.#queuedBytes
  }

  /** The offset up to which the synced segment and the committed journal entries together are durable. */
  durableEndOffset(syncedEndOffset: number): number {
    if (syncedEndOffset < this.#runStartOffset) return syncedEndOffset
    return Math.max(syncedEndOffset, this.#committedEndOffset)
  }

  /** Whether the latest unbroken sequence of journal entries holds everything from `startOffset` to `endOffset`. */
  covers(startOffset: number, endOffset: number): boolean {
    return this.#runStartOffset <= startOffset && endOffset === this.#endOffset
  }

  queued(baseOffset: number, endOffset: number, size: number): void {
    if (baseOffset !== this.#endOffset) this.#runStartOffset = baseOffset
    this.#endOffset = endOffset
    this.#queuedBytes += size
  }

  committed(endOffset: number, size: number): void {
    this.#committedEndOffset = endOffset
    this.#queuedBytes -= size
    this.host.committed()
  }

  dropped(size: number): void {
    this.#runStartOffset = this.#endOffset
    this.#queuedBytes -= size
    this.host.dropped()
  }

  /** Resets the state after a revocation, which excludes all earlier entries of this log from replay. */
  revoked(): void {
    this.#runStartOffset = 0
    this.#committedEndOffset = 0
    this.#endOffset = 0
  }
}
