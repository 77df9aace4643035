/**
 * Fetches a snapshot from the leader one chunk at a time (KIP-630), writes each to a temporary file, and then has it
 * installed in place of the log. After a failure at any step the follower fetches records again, and the leader names
 * its current snapshot (MQ-8).
 */
import type { CoreState } from './core-state.ts'
import { RAFT_ERRORS } from './raft-messages.ts'
import type { FetchSnapshotResponse } from './raft-messages.ts'
import type { SnapshotId } from './snapshot-file.ts'

export class SnapshotFetch {
  readonly #id: SnapshotId
  /** The bytes written, or being written, to the temporary file. */
  #position = 0
  #size: number | null = null
  #isWriting = false

  constructor(id: SnapshotId) {
    this.#id = id
  }

  /** @returns The correlation ID, or null while a write is in progress. */
  request(state: CoreState, leaderId: number): number | null {
    if (this.#isWriting) return null
    return state.send(leaderId, {
      kind: 'FetchSnapshotRequest',
      snapshotEndOffset: this.#id.endOffset,
      snapshotEpoch: this.#id.epoch,
      position: this.#position,
      maxBytes: state.settings.fetchBytesMax,
    })
  }

  /** @returns False if this snapshot must be abandoned. */
  onChunk(state: CoreState, answer: FetchSnapshotResponse): boolean {
    const isNext =
      answer.errorCode === RAFT_ERRORS.NONE &&
      answer.snapshotEndOffset === this.#id.endOffset &&
      answer.snapshotEpoch === this.#id.epoch &&
      answer.position === this.#position &&
      answer.size === (this.#size ?? answer.size) &&
      answer.chunk.length > 0 &&
      this.#position + answer.chunk.length <= answer.size
    if (!isNext) return false
    this.#size = answer.size
    this.#isWriting = true
    state.effect({
      kind: 'writeSnapshotChunk',
      id: this.#id,
      position: this.#position,
      chunk: answer.chunk,
    })
    this.#position += answer.chunk.length
    return true
  }

  onChunkWritten(state: CoreState): void {
    if (this.#position !== this.#size) {
      this.#isWriting = false
      return
    }
    // `#isWriting` stays set, so no request is sent while the log is replaced.
    state.isCutting = true
    state.effect({ kind: 'installSnapshot', id: this.#id })
  }
}
