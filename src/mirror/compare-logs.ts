/** Compares the committed records of a partition in both clusters, by offset and checksum. */
import { crc32c } from '../bytes/crc32c.ts'
import { readBatches, type BatchChunk } from '../client/backup/read-batches.ts'
import type { TopicPartition } from '../client/cluster/topic-info.ts'
import { CodecSet } from '../records/compression/codec-set.ts'
import { readRecords, type RecordView } from '../records/record-reader.ts'
import { atSource } from './findings.ts'
import type { Side, Sides } from './side.ts'

/**
 * The number of offsets at the end of two logs that are compared first to find where the logs diverge. Each further attempt
 * compares 16 times as many.
 */
const WINDOW_OFFSETS = 256
/** The most keys tracked for a compacted partition, about 50 MB. Further keys are ignored. */
const KEYS_MAX = 1_000_000

const codecs = new CodecSet()

export interface OffsetRange extends TopicPartition {
  readonly startOffset: number
  /** The end of the range. It must not exceed the last stable offset of any side that is read. */
  readonly endOffset: number
}

export interface Comparison {
  /**
   * The number of offsets at which both clusters have a record, equal or not. `sourceChecksum` and `targetChecksum` each cover
   * those records, plus any records that exist only in that cluster and count as differences.
   */
  readonly recordCount: number
  readonly sourceChecksum: number
  readonly targetChecksum: number
  /** The first offset at which the sides differ, or null. */
  readonly difference: number | null
  /** The offset of the first record that is equal, or null. */
  readonly firstMatch: number | null
  /**
   * For a compacted partition: the keys whose latest value exists in only one of the two clusters, by key hash. The map's value
   * is the record's offset if it is in the source, and -1 - offset if it is in the target.
   */
  readonly oneSidedKeys: ReadonlyMap<number, number>
}

interface Digest {
  readonly offset: number
  readonly checksum: number
  readonly key: number
  readonly isTombstone: boolean
}

/** The committed batches of a range, as a backup reads them. */
export function readRange(side: Side, range: OffsetRange, signal: AbortSignal): AsyncGenerator<BatchChunk> {
  const cut = { ...range, topicId: '', stableOffset: range.endOffset, dropped: [], isPinned: false }
  return readBatches(side.requests, codecs, { ...cut, leaderEpoch: side.leaderEpochOf(range) }, { signal })
}

/**
 * @param isCompacted - If true, a record that only one side has is not a difference by itself.
 * @param doubtOffset - From this offset on, a record that only the target has is always a difference, because the source may have
 * aborted it.
 */
export async function compareRange(
  { source, target, signal }: Sides,
  range: OffsetRange,
  isCompacted: boolean,
  doubtOffset = Infinity,
): Promise<Comparison> {
  const [ours, theirs] = [new DigestReader(source, range, signal), new DigestReader(target, range, signal)]
  const oneSidedKeys = new Map<number, number>()
  const result = { recordCount: 0, sourceChecksum: 0, targetChecksum: 0 }
  let [difference, firstMatch]: [number | null, number | null] = [null, null]
  for (;;) {
    if (ours.needsMore) await atSource(ours.fill())
    if (theirs.needsMore) await theirs.fill()
    const offset = Math.min(ours.offset, theirs.offset)
    if (offset === Infinity) return { ...result, difference, firstMatch, oneSidedKeys }
    const [original, copy] = [ours.take(offset), theirs.take(offset)]
    const { key, isTombstone } = (original ?? copy)!
    const isOneSided = original === null || copy === null
    // Ignore records that retention deleted on one side during the comparison.
    if (isOneSided && offset < Math.max(ours.missedEndOffset, theirs.missedEndOffset)) continue
    if (isOneSided && isCompacted && (copy === null || offset < doubtOffset)) {
      noteOneSided(oneSidedKeys, key, offset, isTombstone, original === null)
      continue
    }
    oneSidedKeys.delete(key)
    if (!isOneSided) result.recordCount++
    if (original !== null)
      result.sourceChecksum = (Math.imul(result.sourceChecksum, 31) + original.checksum) >>> 0
    if (copy !== null) result.targetChecksum = (Math.imul(result.targetChecksum, 31) + copy.checksum) >>> 0
    if (original?.checksum === copy?.checksum) firstMatch ??= offset
    else difference ??= offset
  }
}

/**
 * Records in `keys` that a compacted partition has a record of this key in only one of the two clusters. A tombstone in only one
 * cluster is harmless if the other has also removed the value. The sign of the stored offset says which cluster has the live
 * value.
 */
function noteOneSided(
  keys: Map<number, number>,
  key: number,
  offset: number,
  isTombstone: boolean,
  isInTarget: boolean,
): void {
  const signed = isInTarget ? -offset - 1 : offset
  const earlier = keys.get(key)
  if (!isTombstone && (keys.size < KEYS_MAX || earlier !== undefined)) keys.set(key, signed)
  else if (earlier !== undefined && earlier < 0 === isInTarget) keys.delete(key)
}

/** The hashes of the keys in a range. */
export async function* keysIn(side: Side, range: OffsetRange, signal: AbortSignal): AsyncGenerator<number> {
  for (const reader = new DigestReader(side, range, signal); ;) {
    if (reader.needsMore) await reader.fill()
    if (reader.offset === Infinity) return
    yield reader.take(reader.offset)!.key
  }
}

/**
 * Finds the offset up to which the source's and the target's logs are equal. It compares the last records below
 * `range.endOffset`, and reads further back until it finds an equal record before the first difference.
 *
 * @param doubtOffset - The offset from which the logs may differ. The comparison begins no later than this.
 */
export async function findCommonEnd(
  sides: Sides,
  range: OffsetRange,
  isCompacted: boolean,
  doubtOffset = Infinity,
): Promise<number> {
  for (let size = WINDOW_OFFSETS; ; size *= 16) {
    const startOffset = Math.max(range.startOffset, Math.min(range.endOffset, doubtOffset) - size)
    const { difference, firstMatch } = await compareRange(
      sides,
      { ...range, startOffset },
      isCompacted,
      doubtOffset,
    )
    const isAnchored = firstMatch !== null && firstMatch < (difference ?? Infinity)
    if (isAnchored || startOffset === range.startOffset) return difference ?? range.endOffset
  }
}

class DigestReader {
  missedEndOffset = 0
  readonly #chunks: AsyncGenerator<BatchChunk>
  readonly #endOffset: number
  #position: number
  #digests: Digest[] = []
  #index = 0
  #isDone = false

  constructor(side: Side, range: OffsetRange, signal: AbortSignal) {
    this.#chunks = readRange(side, range, signal)
    this.#position = range.startOffset
    this.#endOffset = range.endOffset
  }

  get needsMore(): boolean {
    return !this.#isDone && this.#index === this.#digests.length
  }

  /** The offset of the next record; Infinity after the last. */
  get offset(): number {
    return this.#digests[this.#index]?.offset ?? Infinity
  }

  take(offset: number): Digest | null {
    return this.offset === offset ? this.#digests[this.#index++]! : null
  }

  async fill(): Promise<void> {
    while (this.needsMore) {
      const next = await this.#chunks.next()
      this.#isDone = next.done === true
      if (next.done === true) return
      this.#position += next.value.offsetCount
      if (next.value.missedCount > 0) this.missedEndOffset = this.#position
      this.#digests = []
      this.#index = 0
      for (const batch of next.value.batches) {
        for (const record = readRecords(batch, codecs, { checksCrc: false }); record.next();)
          if (record.offset < this.#endOffset) this.#digests.push(digestOf(record))
      }
    }
  }
}

function digestOf({ offset, timestamp, key, value, headers }: RecordView): Digest {
  const keyChecksum = extend(0, key)
  let checksum = extend(keyChecksum ^ timestamp ^ (timestamp / 2 ** 32), value)
  for (const header of headers)
    checksum = extend(extend(checksum, new TextEncoder().encode(header.key)), header.value)
  // Combine the key's checksum with a second hash, to get 53 bits.
  const spread = key?.reduce((hash, byte) => Math.imul(hash ^ byte, 16_777_619), 0) ?? 0
  return {
    offset,
    checksum: checksum ^ offset,
    key: (keyChecksum >>> 0) * 2 ** 21 + (spread >>> 11),
    isTombstone: value === null,
  }
}

function extend(checksum: number, bytes: Uint8Array | null): number {
  return bytes === null ? ~checksum : crc32c(bytes, 0, bytes.length, (checksum + bytes.length + 1) >>> 0)
}
