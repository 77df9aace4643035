/**
 * Reads the delay spans of one share partition when they are due, and hands their earliest records to the delivery window
 * (delay-spans.ts). One span is read at a time, in turn, so a span that cannot be read does not hold back the others.
 *
 * Invariant: the window changes only after a span was read to its end, in the turn of the last read.
 */
import type { DelayedRecord, DelaySpan } from '../state/delivery/delay-spans.ts'
import { isWaitingIn } from '../state/delivery/delay-spans.ts'
import { PROMOTED_RECORDS_MAX } from '../state/delivery/delivery-window.ts'
import type { DeliveryWindow } from '../state/delivery/delivery-window.ts'
import type { Cancel } from '../../../env/index.ts'
import type { LogSlice } from '../../../log/partition-log.ts'
import { RecordError } from '../../../records/record-error.ts'
import { readRecords } from '../../../records/record-reader.ts'
import type { Partition } from '../../../replication/partition.ts'
import { storageErrorOf } from '../../../broker/storage-error.ts'
import { batchesOf, hasRecordsToDeliver, loadCodecs, notBeforeOf } from './acquisition.ts'
import type { DeadLetterPorts } from './dead-letters.ts'

const READ_BYTES = 65_536
/** The pause after a span that could not be read to its end, in ms. */
const RETRY_MS = 1000

export interface DelayReaderOwner {
  readonly groupId: string
  readonly partition: Partition
  readonly window: DeliveryWindow
  /** Null if the offset cannot be read at the moment. */
  readonly read: (offset: number, bytesMax: number) => LogSlice | Promise<LogSlice> | null
  readonly onChange: () => void
}

export class DelayReader {
  readonly #ports: DeadLetterPorts
  readonly #owner: DelayReaderOwner
  /** The start offset of the span that was read last. */
  #lastStartOffset = -1
  /** A span is being read, or the pause after it runs. */
  #isBusy = false
  /** The time that decoding the present span took. The pause after it is as long, which leaves half the CPU to other work. */
  #decodingMs = 0
  #isClosed = false
  #cancelPause: Cancel | null = null

  constructor(ports: DeadLetterPorts, owner: DelayReaderOwner) {
    this.#ports = ports
    this.#owner = owner
  }

  /** Starts reading if a span is due and the window can take its records. */
  start(): void {
    const span = this.#isBusy || this.#isClosed ? null : this.#owner.window.findDueSpan(this.#lastStartOffset)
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
    this.#decodingMs = 0
    const isRead = await this.#promote(span).catch((error: unknown) => {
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
    this.#cancelPause = clock.after(isRead ? this.#decodingMs : RETRY_MS, () => {
      this.#isBusy = false
      this.start()
    })
  }

  /** New records may join the span during the reads, so its end is taken again after each. */
  async #promote(span: DelaySpan): Promise<boolean> {
    const { clock, codecs } = this.#ports
    const { partition, window, read } = this.#owner
    const endOffset = (): number => Math.min(span.endOffset, window.nextOffset)
    let earliest: DelayedRecord[] = []
    let waitingCount = 0
    let offset = Math.max(span.startOffset, partition.startOffset)
    while (offset < endOffset()) {
      const slice = this.#isClosed ? null : await read(offset, READ_BYTES)
      if (slice === null || slice.endOffset <= offset) return false
      await loadCodecs(codecs, slice)
      const startMs = clock.monotonicMs()
      const untilOffset = Math.min(slice.endOffset, endOffset())
      for (const batch of batchesOf(slice)) {
        if (!hasRecordsToDeliver(batch, slice)) continue
        const record = readRecords(batch, codecs)
        while (record.next() && record.offset < untilOffset) {
          if (record.offset < offset) continue
          const delayed = { offset: record.offset, dueMs: notBeforeOf(record.headers) }
          if (!isWaitingIn(span, delayed)) continue
          waitingCount++
          if (earliest.push(delayed) > 2 * PROMOTED_RECORDS_MAX) earliest = earliestOf(earliest)
        }
      }
      offset = untilOffset
      this.#decodingMs += clock.monotonicMs() - startMs
    }
    if (!this.#isClosed) window.promote(span, earliestOf(earliest), waitingCount)
    return true
  }
}

/** One more than the window takes, so that it knows when the rest is due. */
function earliestOf(records: DelayedRecord[]): DelayedRecord[] {
  return records.sort((a, b) => a.dueMs - b.dueMs || a.offset - b.offset).slice(0, PROMOTED_RECORDS_MAX + 1)
}
