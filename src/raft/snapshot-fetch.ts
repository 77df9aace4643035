/**
 * Fetches a snapshot from the leader one chunk at a time (KIP-630), writes each to a temporary file, and then has the snapshot
 * installed in place of the log. After a failure at any step the follower fetches records again, and the leader names its current
 * snapshot (MQ-8).
 */
import type { CoreState } from './core-state.ts'
import { RAFT_ERRORS, type FetchSnapshotResponse } from './raft-messages.ts'
import type { SnapshotId } from './snapshot-file.ts'
import type { Voter } from './voter-set.ts'

export class SnapshotFetch {
  readonly #id: SnapshotId
  readonly #requiredVoters: readonly Voter[] | null
  /** The bytes written, or being written, to the temporary file. */
  #position = 0
  #size: number | null = null
  #isWriting = false

  /** @param requiredVoters - If given, the snapshot is installed only if it lists one of them. */
  constructor(id: SnapshotId, requiredVoters: readonly Voter[] | null) {
    this.#requiredVoters = requiredVoters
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
  onChunk(state: CoreState, response: FetchSnapshotResponse): boolean {
    const isNext =
      response.errorCode === RAFT_ERRORS.NONE &&
      response.snapshotEndOffset === this.#id.endOffset &&
      response.snapshotEpoch === this.#id.epoch &&
      response.position === this.#position &&
      response.size === (this.#size ?? response.size) &&
      response.chunk.length > 0 &&
      this.#position + response.chunk.length <= response.size
    if (!isNext) return false
    this.#size = response.size
    this.#isWriting = true
    state.effect({
      kind: 'writeSnapshotChunk',
      id: this.#id,
      position: this.#position,
      chunk: response.chunk,
    })
    this.#position += response.chunk.length
    return true
  }

  onChunkWritten(state: CoreState): void {
    if (this.#position !== this.#size) {
      this.#isWriting = false
      return
    }
    // `#isWriting` stays set, so no request is sent while the log is replaced.
    state.isTruncating = true
    state.effect({ kind: 'installSnapshot', id: this.#id, requiredVoters: this.#requiredVoters })
  }
}
