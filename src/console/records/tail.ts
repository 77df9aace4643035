/**
 * Follows a topic and keeps its newest records. Data plane: records are collected as they arrive, but only those that
 * are still among the newest at the next `take` are copied and shown.
 */
import type { Client, ConsumerRecord } from '../../browser.ts'
import { READ } from '../session/session.ts'
import { countFitting, detached, FETCH_LIMITS, type RecordSelection } from './kept-records.ts'
import { batchMatcherOf } from './search.ts'

export interface TailView {
  /** The newest first. */
  readonly records: readonly ConsumerRecord[]
  readonly readCount: number
  /** Records that were passed over to stay at the end of the log. */
  readonly skippedCount: number
  /** Whether the start offsets are known. */
  readonly hasStarted: boolean
  /** Whether some of the records that existed at the start have not arrived yet. */
  readonly awaitsBacklog: boolean
}

export const TAIL_RECORDS_MAX = 1000
/** The number of existing records that the tail starts with, across all partitions. */
const BACKLOG_COUNT = 200
/** The maximum lag in records. A partition that lags more skips to its end, unless a search has to see every record. */
const LAG_MAX = 100_000
/**
 * Collected records keep their fetch responses in memory. So they are merged and copied after this many records or bytes, even
 * without a render.
 */
const READS_PER_MERGE = 20_000
const BYTES_PER_MERGE = 16 * 1024 * 1024
/**
 * Partitions are read at different times, so a record may arrive after a newer one is already shown. The shown record stays above
 * it in the list if its timestamp is at most this much newer.
 */
const READ_SKEW_MS = 60_000

export class Tail {
  readonly #client: Client
  readonly #selection: RecordSelection
  #records: readonly ConsumerRecord[] = []
  #collected: ConsumerRecord[] = []
  #unmergedCount = 0
  #unmergedBytes = 0
  #readCount = 0
  #skippedCount = 0
  /** The next offset of each partition, so that `run` continues after a pause or an error. */
  readonly #positions = new Map<number, number>()
  /** The end offset of each partition at the start. */
  readonly #backlogEnds = new Map<number, number>()
  #hasStarted = false

  constructor(client: Client, selection: RecordSelection) {
    this.#client = client
    this.#selection = selection
  }

  /** Reads until the signal aborts it, or the client fails. */
  async run(signal: AbortSignal): Promise<void> {
    const { topic, partitions, search, isolation } = this.#selection
    if (!this.#hasStarted) await this.#findBacklog(signal)
    const consumer = this.#client.consumer({ ...FETCH_LIMITS, isolation, onOutOfRange: 'beginning' })
    try {
      consumer.assign(
        partitions.map((partition) => ({ topic, partition, from: this.#positions.get(partition) ?? 'end' })),
      )
      for await (const { partition, records, nextOffset, highWatermark } of consumer.batches({ signal })) {
        const matches = await batchMatcherOf(this.#client, search, records, signal)
        for (const record of records) {
          this.#unmergedBytes += record.value?.length ?? 0
          if (matches(record)) this.#collected.push(record)
        }
        this.#readCount += records.length
        this.#unmergedCount += records.length
        if (this.#unmergedCount > READS_PER_MERGE || this.#unmergedBytes > BYTES_PER_MERGE) this.#merge()
        // Skip ahead only with `read_uncommitted`, because the committed records may end long before the high watermark.
        const skips =
          search === null && isolation === 'read_uncommitted' && highWatermark - nextOffset > LAG_MAX
        const position = skips ? highWatermark - TAIL_RECORDS_MAX : nextOffset
        if (skips) consumer.seek({ topic, partition }, position)
        this.#skippedCount += position - nextOffset
        this.#positions.set(partition, position)
      }
    } finally {
      await consumer.close()
    }
  }

  take(): TailView {
    this.#merge()
    return {
      records: this.#records,
      readCount: this.#readCount,
      skippedCount: this.#skippedCount,
      hasStarted: this.#hasStarted,
      awaitsBacklog: [...this.#backlogEnds].some(([partition, end]) => this.#positions.get(partition)! < end),
    }
  }

  async #findBacklog(signal: AbortSignal): Promise<void> {
    const { topic, partitions, isolation } = this.#selection
    const ranges = await this.#client.admin().listOffsetRanges(
      partitions.map((partition) => ({ topic, partition })),
      { ...READ, isolation, signal },
    )
    const filledCount = ranges.filter(({ startOffset, endOffset }) => startOffset !== endOffset).length
    const share = Math.ceil(BACKLOG_COUNT / Math.max(1, filledCount))
    for (const { partition, startOffset, endOffset } of ranges) {
      if (startOffset === null || endOffset === null) continue
      this.#positions.set(partition, Math.max(startOffset, endOffset - share))
      this.#backlogEnds.set(partition, endOffset)
    }
    this.#hasStarted = true
  }

  #merge(): void {
    this.#unmergedCount = 0
    this.#unmergedBytes = 0
    if (this.#collected.length === 0) return
    // Sort only the new records. Sorting all would keep records with a future timestamp on top, and hide new records with an old
    // timestamp.
    const arrived = this.#collected.reverse().sort((a, b) => b.timestamp - a.timestamp)
    const fresh = arrived.slice(0, countFitting(arrived, TAIL_RECORDS_MAX)).map(detached)
    const newestMs = fresh[0]!.timestamp
    const isAhead = ({ timestamp }: ConsumerRecord): boolean =>
      timestamp > newestMs && timestamp <= newestMs + READ_SKEW_MS
    const shown = this.#records
    const all = [...shown.filter(isAhead), ...fresh, ...shown.filter((record) => !isAhead(record))]
    this.#records = all.slice(0, countFitting(all, TAIL_RECORDS_MAX))
    this.#collected = []
  }
}
