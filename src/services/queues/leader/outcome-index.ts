/**
 * Finds the records of a key in an outcome topic, on its leader. The first lookup reads the partition, and each later one only the new
 * records. The index keeps a fingerprint, an offset and a time for each record, in memory.
 *
 * Invariant: a matching fingerprint is never enough. Each candidate is read from the log, and its key is compared.
 */
import { sleep, within } from '../../../base/wait.ts'
import { decodeUtf8Anew } from '../../../bytes/utf8.ts'
import type { Clock, Random } from '../../../env/index.ts'
import { CodecSet } from '../../../records/compression/codec-set.ts'
import { PROGRESS_HEADER } from '../../../records/job-outcomes.ts'
import { RecordError } from '../../../records/record-error.ts'
import { decodeRecords, type RecordView } from '../../../records/record-reader.ts'
import type { Partition } from '../../../replication/partition.ts'
import { Fingerprints } from '../../deduplication/fingerprints.ts'
import { IdTable } from '../../deduplication/id-table.ts'
import { batchesOf, hasRecordsToDeliver, loadCodecs } from '../partition/acquisition.ts'

/**
 * The memory limit for the indexes of all outcome topics on a broker, outside the JavaScript heap: 8.4 million records. Beyond
 * it, the largest index drops its oldest entries.
 */
const BYTES_MAX = 256 * 2 ** 20
const EVICTED_SHARE = 1 / 8
const READ_BYTES = 1_048_576
/** How long a lookup waits for the index, in ms. After that, the client retries while the reading continues. */
const READ_WAIT_MS = 2000
/** The most records of a key that one lookup considers. It exceeds the burst of progress records that a stalled worker can send. */
const CANDIDATES_MAX = 32

export interface OutcomeQuery {
  readonly key: string
  readonly isProgress: boolean
  /** Only records below `endOffset`, with a timestamp of at least `sinceMs`, match. */
  readonly endOffset: number
  readonly sinceMs: number
}

/** Reads the next older record, and skips the records before `sinceMs`. */
export type Candidates = (sinceMs?: number) => Promise<RecordView | null>

interface Index {
  readonly table: IdTable
  readonly leaderEpoch: number
  readonly watcher: () => void
  bytes: number
  nextOffset: number
  reading: Promise<void> | null
}

export class OutcomeIndex {
  readonly #clock: Clock
  readonly #random: Random
  readonly #bytesMax: number
  readonly #codecs = new CodecSet({ canWrite: false })
  readonly #indexes = new Map<Partition, Index>()
  #fingerprints: Fingerprints | null = null

  constructor(clock: Clock, random: Random, bytesMax = BYTES_MAX) {
    this.#clock = clock
    this.#random = random
    this.#bytesMax = bytesMax
  }

  /**
   * Indexes the records that are committed now.
   *
   * @returns False if indexing takes longer than a request may wait.
   * @throws {LogError | FileError}
   */
  async update(partition: Partition): Promise<boolean> {
    const index = this.#open(partition)
    const endOffset = partition.visibleEndOffset
    const isBehind = (): boolean => index.nextOffset < endOffset
    if (isBehind()) {
      index.reading ??= this.#read(partition, index).finally(() => (index.reading = null))
      await within(this.#clock, READ_WAIT_MS, index.reading)
    }
    return !isBehind() && this.#indexes.get(partition) === index
  }

  /**
   * The newest matching records that `update` has indexed, newest first. Each is read only when it is needed.
   *
   * @throws {LogError | FileError}
   */
  find(partition: Partition, query: OutcomeQuery): Candidates {
    const { key, isProgress, endOffset, sinceMs } = query
    const start = { offset: partition.startOffset, timestamp: sinceMs - 1 }
    const table = this.#indexes.get(partition)?.table
    const left =
      table?.findNewest(this.#fingerprintOf(key, isProgress), start, endOffset, CANDIDATES_MAX) ?? []
    return async (nextSinceMs = sinceMs) => {
      for (let next = left.shift(); next !== undefined; next = left.shift()) {
        const { offset, timestamp } = next
        if (timestamp < nextSinceMs) continue
        const { records } = await this.#readRecords(partition, offset, 0)
        const record = records.find((each) => each.offset === offset)
        if (record !== undefined && keyOf(record) === key && isProgressRecord(record) === isProgress)
          return record
      }
      return null
    }
  }

  close(): void {
    for (const partition of [...this.#indexes.keys()]) this.#drop(partition)
  }

  #open(partition: Partition): Index {
    this.#indexes.get(partition)?.watcher()
    const known = this.#indexes.get(partition)
    if (known !== undefined) return known
    const index: Index = {
      table: new IdTable((bytes) => (index.bytes += bytes)),
      leaderEpoch: partition.leaderEpoch,
      watcher: () => {
        const isLed =
          partition.stopped === null && partition.isLeader && partition.leaderEpoch === index.leaderEpoch
        if (!isLed || partition.log.logEndOffset < index.nextOffset) this.#drop(partition)
      },
      bytes: 0,
      nextOffset: partition.startOffset,
      reading: null,
    }
    this.#indexes.set(partition, index)
    partition.watch(index.watcher)
    return index
  }

  async #read(partition: Partition, index: Index): Promise<void> {
    for (;;) {
      const startOffset = (index.nextOffset = Math.max(index.nextOffset, partition.startOffset))
      if (startOffset >= partition.visibleEndOffset || this.#indexes.get(partition) !== index) return
      const { records, endOffset, isLarge } = await this.#readRecords(partition, startOffset, READ_BYTES)
      if (endOffset <= startOffset) return
      for (const record of records) {
        if (record.offset < startOffset) continue
        const fingerprint = this.#fingerprintOf(keyOf(record), isProgressRecord(record))
        index.table.add(fingerprint, record.offset, record.timestamp)
      }
      index.nextOffset = endOffset
      index.table.expire({ offset: partition.startOffset, timestamp: -Infinity })
      this.#evict()
      // Yield between reads. Reads served from the page cache would otherwise block the event loop.
      if (isLarge) await sleep(this.#clock, 0)
    }
  }

  async #readRecords(
    partition: Partition,
    offset: number,
    bytesMax: number,
  ): Promise<{ records: RecordView[]; endOffset: number; isLarge: boolean }> {
    const slice = await partition.readToHighWatermark(offset, bytesMax, true)
    await loadCodecs(this.#codecs, slice)
    const records = [...batchesOf(slice)].flatMap((batch) => {
      try {
        return hasRecordsToDeliver(batch, slice) ? [...decodeRecords(batch, this.#codecs)] : []
      } catch (error) {
        // One corrupt batch must not hide the outcomes of all other jobs.
        if (error instanceof RecordError) return []
        throw error
      }
    })
    return { records, endOffset: slice.endOffset, isLarge: slice.bytes > READ_BYTES / 2 }
  }

  #evict(): void {
    const indexes = [...this.#indexes.values()]
    while (indexes.reduce((sum, { bytes }) => sum + bytes, 0) > this.#bytesMax) {
      const { table, nextOffset } = indexes.reduce((a, b) => (b.bytes > a.bytes ? b : a))
      const { offset } = table.first!
      table.expire({
        offset: offset + Math.ceil((nextOffset - offset) * EVICTED_SHARE),
        timestamp: -Infinity,
      })
    }
  }

  #fingerprintOf(key: string, isProgress: boolean): number {
    return (this.#fingerprints ??= new Fingerprints(this.#random)).of(`${Number(isProgress)}${key}`)
  }

  #drop(partition: Partition): void {
    partition.unwatch(this.#indexes.get(partition)!.watcher)
    this.#indexes.delete(partition)
  }
}

function keyOf({ key }: RecordView): string {
  return key === null ? '' : decodeUtf8Anew(key, 0, key.length)
}

function isProgressRecord({ headers }: RecordView): boolean {
  return headers.some(({ key }) => key === PROGRESS_HEADER)
}
