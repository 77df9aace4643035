/**
 * A decompressed batch whose records can be picked by offset. A selection has the form that compaction leaves: the same offset
 * range and base timestamp, with fewer records. Data plane.
 */
import { sealCrc } from '../../../records/batch-builder.ts'
import {
  BATCH_HEADER_BYTES,
  codecId,
  isTransactional,
  readBatchHeader,
  writeBatchHeader,
  type BatchHeader,
} from '../../../records/batch-header.ts'
import type { CodecSet } from '../../../records/compression/codec-set.ts'
import { jobNameOf } from '../../../records/job-names.ts'
import { notBeforeOf } from '../../../records/not-before.ts'
import { readRecords, RecordCursor, type RecordView } from '../../../records/record-reader.ts'
import type { OffsetSpan } from '../../../queue-model/record-ranges.ts'
import { REDRIVE_MARK_HEADER } from '../../../records/redrive-mark.ts'

/** The estimated memory besides the record bytes: once per batch for its objects, and per record for the index. */
const OBJECT_BYTES = 1024
const INDEX_BYTES = 16

interface Contents {
  readonly records: Uint8Array
  readonly offsetDeltas: Int32Array
  /** The start position of each record in `records`, followed by the length of `records`. */
  readonly positions: Int32Array
  readonly dueTimes: Float64Array
}

export class IndexedBatch implements OffsetSpan {
  readonly startOffset: number
  readonly endOffset: number
  readonly count: number
  /** Whether any record of the stored batch has a job name. */
  readonly hasNames: boolean
  /** Whether any record of the stored batch has the mark of a redrive. */
  readonly hasRedrives: boolean
  /** The header of the stored batch. */
  readonly #header: BatchHeader
  readonly #contents: Contents
  #encodedHeader: Uint8Array | null = null

  private constructor(header: BatchHeader, contents: Contents, hasNames: boolean, hasRedrives: boolean) {
    this.hasRedrives = hasRedrives
    this.hasNames = hasNames
    this.startOffset = header.baseOffset
    this.endOffset = header.baseOffset + header.lastOffsetDelta + 1
    this.count = contents.offsetDeltas.length
    this.#header = header
    this.#contents = contents
  }

  /**
   * Decompresses and indexes a stored batch. Its checksum is verified, so that a selection's new checksum cannot hide corruption.
   *
   * @param batch - Borrowed.
   * @throws {RecordError}
   */
  static of(batch: Uint8Array, codecs: CodecSet): IndexedBatch {
    const cursor = readRecords(batch, codecs)
    const header = readBatchHeader(batch)
    const contents = allocate(cursor.remaining, cursor.unreadBytes)
    cursor.copyUnread(contents.records)
    let [hasNames, hasRedrives] = [false, false]
    for (let index = 0; cursor.next(); index++) {
      const { headers } = cursor
      hasNames ||= jobNameOf(headers) !== null
      hasRedrives ||= headers.some(({ key }) => key === REDRIVE_MARK_HEADER)
      contents.offsetDeltas[index] = cursor.offset - header.baseOffset
      contents.positions[index + 1] = contents.records.length - cursor.unreadBytes
      contents.dueTimes[index] = notBeforeOf(headers) ?? 0
    }
    return new IndexedBatch(header, contents, hasNames && !isTransactional(header.attributes), hasRedrives)
  }

  /** Whether this object still holds every record of the stored batch. */
  get isWhole(): boolean {
    return this.count === this.#header.recordCount
  }

  get maxTimestamp(): number {
    return this.#header.maxTimestamp
  }

  get storedBytes(): number {
    return this.#header.batchSize
  }

  get memoryBytes(): number {
    return OBJECT_BYTES + this.#contents.records.length + this.count * INDEX_BYTES
  }

  /** The index of the first record at or after the offset. */
  indexOf(offset: number): number {
    let [low, high] = [0, this.count]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.offsetAt(middle) >= offset) high = middle
      else low = middle + 1
    }
    return low
  }

  has(offset: number): boolean {
    return this.offsetAt(this.indexOf(offset)) === offset
  }

  /** The offset of the record at this index, or `endOffset` for an index past the last record. */
  offsetAt(index: number): number {
    return index < this.count ? this.startOffset + this.#contents.offsetDeltas[index]! : this.endOffset
  }

  /** The not-before time, or 0. */
  dueAt(index: number): number {
    return this.#contents.dueTimes[index]!
  }

  sizeAt(index: number): number {
    return this.#contents.positions[index + 1]! - this.#contents.positions[index]!
  }

  recordAt(index: number): RecordView {
    const { records, positions } = this.#contents
    this.#encodedHeader ??= this.#emptyBatch(1, 0)
    const cursor = new RecordCursor(this.#encodedHeader, records, positions[index]!, positions[index + 1]!)
    cursor.next()
    return cursor
  }

  /** An uncompressed batch with the records of the ascending spans. */
  select(spans: readonly OffsetSpan[]): Uint8Array {
    const { records, positions } = this.#contents
    let [count, size] = [0, 0]
    const pieces = spans.map(({ startOffset, endOffset }) => {
      const [first, end] = [this.indexOf(startOffset), this.indexOf(endOffset)]
      count += end - first
      size += positions[end]! - positions[first]!
      return records.subarray(positions[first], positions[end])
    })
    const batch = this.#emptyBatch(count, size)
    let position = BATCH_HEADER_BYTES
    for (const piece of pieces) {
      batch.set(piece, position)
      position += piece.length
    }
    sealCrc(batch)
    return batch
  }

  /** A copy with the records at the ascending indexes. */
  only(indexes: readonly number[]): IndexedBatch {
    const { records, positions, offsetDeltas, dueTimes } = this.#contents
    const kept = allocate(
      indexes.length,
      indexes.reduce((sum, index) => sum + this.sizeAt(index), 0),
    )
    indexes.forEach((from, to) => {
      kept.records.set(records.subarray(positions[from], positions[from + 1]), kept.positions[to])
      kept.positions[to + 1] = kept.positions[to]! + this.sizeAt(from)
      kept.offsetDeltas[to] = offsetDeltas[from]!
      kept.dueTimes[to] = dueTimes[from]!
    })
    return new IndexedBatch(this.#header, kept, this.hasNames, this.hasRedrives)
  }

  #emptyBatch(recordCount: number, size: number): Uint8Array {
    const batch = new Uint8Array(BATCH_HEADER_BYTES + size)
    const attributes = this.#header.attributes - codecId(this.#header.attributes)
    writeBatchHeader(batch, 0, { ...this.#header, attributes, batchSize: batch.length, recordCount })
    return batch
  }
}

function allocate(count: number, size: number): Contents {
  return {
    records: new Uint8Array(size),
    offsetDeltas: new Int32Array(count),
    positions: new Int32Array(count + 1),
    dueTimes: new Float64Array(count),
  }
}
