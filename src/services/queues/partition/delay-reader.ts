/**
 * Reads from the log the due times of delay spans that are not cached, after a leader change or when the cache budget was
 * exceeded (delay-spans.ts). One span is read at a time, in turn, so a span that cannot be read does not hold back the others.
 *
 * Invariant: the window changes only after a span was read to its end, in the turn of the last read.
 */
import type { DelaySpan } from '../../../queue-model/stored-types.ts'
import { isWaitingIn } from '../delivery/delay-spans.ts'
import { byDueTime, type DelayedRecord } from '../delivery/due-times.ts'
import type { DeliveryWindow } from '../delivery/delivery-window.ts'
import type { Cancel } from '../../../env/index.ts'
import { RecordError } from '../../../records/record-error.ts'
import type { Partition } from '../../../replication/partition.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import type { IndexedBatch } from './indexed-batch.ts'
import type { DeadLetterPorts } from './dead-letters.ts'

/** The pause after a span that could not be read to its end, in ms. */
const RETRY_MS = 1000

/** Reads some whole batches with deliverable records. @returns Null if the offset cannot be read at the moment. */
export type ReadBatches = (
  offset: number,
) => Promise<{ readonly batches: readonly IndexedBatch[]; readonly endOffset: number } | null>

export interface DelayReaderOwner {
  readonly groupId: string
  readonly partition: Partition
  readonly window: DeliveryWindow
  readonly read: ReadBatches
  readonly onChange: () => void
}

export class DelayReader {
  readonly #ports: DeadLetterPorts
  readonly #owner: DelayReaderOwner
  /** The start offset of the span that was read last. */
  #lastStartOffset = -1
  /** Whether a span is being read, or the pause after a read is running. */
  #isBusy = false
  #isClosed = false
  #cancelPause: Cancel | null = null

  constructor(ports: DeadLetterPorts, owner: DelayReaderOwner) {
    this.#ports = ports
    this.#owner = owner
  }

  /** Starts reading due times from the log, if a delay span (an offset range of delayed records) has none cached. */
  start(): void {
    if (this.#isBusy || this.#isClosed) return
    const span = this.#owner.window.spans.findUnread(this.#lastStartOffset, this.#ports.clock.wallTimeMs())
    if (span === null) return
    this.#isBusy = true
    this.#lastStartOffset = span.startOffset
    this.#run(span).catch(this.#ports.onDefect)
  }

  close(): void {
    this.#isClosed = true
    this.#cancelPause?.()
  }

  async #run(span: DelaySpan): Promise<void> {
    const { clock, logger } = this.#ports
    const { groupId, partition, onChange } = this.#owner
    const startMs = clock.monotonicMs()
    const isRead = await this.#read(span).catch((error: unknown) => {
      if (!(error instanceof RecordError)) storageErrorOf(logger, error)
      else
        logger.warn('Cannot read delayed records; retrying', {
          event: 'share.delayed_unreadable',
          groupId,
          topic: partition.topic,
          partition: partition.index,
          error,
        })
      return false
    })
    if (this.#isClosed) return
    if (isRead) onChange()
    // Pause for as long as the read took, which leaves half the CPU to other work.
    this.#cancelPause = clock.after(
      isRead ? Math.min(RETRY_MS, clock.monotonicMs() - startMs) : RETRY_MS,
      () => {
        this.#isBusy = false
        this.start()
      },
    )
  }

  /** Reads a span's due times from the log. New records may join the span meanwhile, so its end offset is checked again after each read. */
  async #read(span: DelaySpan): Promise<boolean> {
    const { partition, window, read } = this.#owner
    const endOffset = (): number => Math.min(span.endOffset, window.nextOffset)
    const countMax = window.spans.loadCountMax
    const { cancelledCount } = window.counts
    const firstEndOffset = span.endOffset
    const isShortened = span.startOffset < partition.startOffset
    let earliest: DelayedRecord[] = []
    let waitingCount = 0
    let offset = Math.max(span.startOffset, partition.startOffset)
    while (offset < endOffset()) {
      const slice = await read(offset)
      if (slice === null) return false
      const untilOffset = Math.min(slice.endOffset, endOffset())
      for (const batch of slice.batches) {
        for (let index = batch.indexOf(offset), end = batch.indexOf(untilOffset); index < end; index++) {
          const delayed = { offset: batch.offsetAt(index), dueMs: batch.dueAt(index) }
          if (!isWaitingIn(span, delayed)) continue
          if (!window.isCancelled(delayed.offset)) waitingCount++
          if (earliest.push(delayed) > 2 * countMax)
            earliest = earliest.sort(byDueTime).slice(0, countMax + 1)
        }
      }
      offset = untilOffset
    }
    if (this.#isClosed) return false
    // The span was split or merged during the read, so discard the result. It will be read again.
    if (span.endOffset !== firstEndOffset) return true
    // A record may have been cancelled after this read counted it, so do not exceed the span's own count.
    if (window.counts.cancelledCount !== cancelledCount)
      waitingCount = Math.min(waitingCount, span.recordCount)
    if (isShortened) window.countLoss('expiredCount', span.recordCount - waitingCount)
    earliest.sort(byDueTime)
    window.spans.load(span, earliest.slice(0, countMax), earliest[countMax] ?? null, waitingCount)
    return true
  }
}
