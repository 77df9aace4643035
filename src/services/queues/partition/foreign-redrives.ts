/** Recognizes the records that another queue of the topic has redriven for itself (records/redrive-mark.ts). Data plane. */
import { attributesAt, codecId } from '../../../records/batch-header.ts'
import { RecordError } from '../../../records/record-error.ts'
import { findReservingQueue, REDRIVE_MARK_HEADER } from '../../../records/redrive-mark.ts'
import type { IndexedBatch } from './indexed-batch.ts'

const HEADER_NAME = Buffer.from(REDRIVE_MARK_HEADER)

export class ForeignRedrives {
  readonly #groupId: string
  readonly #topic: string
  readonly holders: () => readonly string[]

  /** @param holders - Returns the topic's `retention.share.groups`. */
  constructor(groupId: string, topic: string, holders: () => readonly string[]) {
    this.#groupId = groupId
    this.#topic = topic
    this.holders = holders
  }

  /**
   * Whether a batch has a marked record, for a queue that otherwise avoids decoding batches. A compressed batch is decoded only if
   * the topic is known to have another queue.
   */
  mayBeIn(stored: Uint8Array, indexed: () => IndexedBatch): boolean {
    const isSuspected =
      codecId(attributesAt(stored, 0)) === 0
        ? Buffer.from(stored.buffer, stored.byteOffset, stored.length).includes(HEADER_NAME)
        : this.holders().some((groupId) => groupId !== this.#groupId)
    try {
      return isSuspected && indexed().hasRedrives
    } catch (error) {
      // An undecodable batch is delivered as it is stored, and the client reports it.
      if (error instanceof RecordError) return false
      throw error
    }
  }

  includes(batch: IndexedBatch, index: number): boolean {
    if (!batch.hasRedrives) return false
    return (findReservingQueue(this.#topic, batch.recordAt(index)) ?? this.#groupId) !== this.#groupId
  }
}
