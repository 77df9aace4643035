/**
 * Reads the committed records of set-aside files and of stray or quarantined logs, for `millrace salvage`. Needs no lock, and trusts
 * no index.
 *
 * The first pass finds the transactions that did not commit. A transaction that is open where bytes are invalid or offsets are
 * missing counts as uncommitted: its marker may be lost, and the producer's next marker must not be applied to it. The second
 * pass reads the batches.
 */
import type { FileSystem } from '../../env/index.ts'
import { filterBatch } from '../../records/batch-filter.ts'
import {
  assignOffsets,
  isControl,
  isTransactional,
  readBatchHeader,
  type BatchHeader,
} from '../../records/batch-header.ts'
import type { CodecSet } from '../../records/compression/codec-set.ts'
import type { MarkerOutcome } from '../../records/control-batch.ts'
import { detachBatch } from '../../records/restored-batches.ts'
import { parseOffsetFileName } from '../fs/file-names.ts'
import { parseSetAsideName } from '../set-aside/set-aside-name.ts'
import { dumpSegment, type DumpedBatch } from './dump.ts'

export interface SalvageRange {
  /** Default: the first offset in the files. */
  readonly startOffset?: number | undefined
  /** Exclusive. Default: the end of the files. */
  readonly endOffset?: number | undefined
}

export type SalvagedItem =
  /** Committed records at their original offsets, without a producer: ready for `BackupClient.restoreBatches`. */
  | { readonly kind: 'batch'; readonly header: BatchHeader; readonly bytes: Uint8Array }
  /** Records of a transaction that was aborted, or whose marker is not in the files. */
  | { readonly kind: 'aborted' | 'open'; readonly recordCount: number }
  /** Invalid bytes, or offsets that are missing or repeated. */
  | { readonly kind: 'fault'; readonly path: string; readonly position: number; readonly fault: string }

type Found =
  | {
      readonly kind: 'batch'
      readonly header: BatchHeader
      readonly bytes: Uint8Array
      readonly marker?: MarkerOutcome
    }
  | Extract<SalvagedItem, { kind: 'fault' }>

/** The transactions that did not commit, keyed by the offset of their first batch. */
type Uncommitted = Map<number, 'aborted' | 'open'>

/** @param paths - Files of one partition, in the order of their offsets. @throws {FileError | RecordError} */
export async function* salvageBatches(
  files: FileSystem,
  codecs: CodecSet,
  paths: readonly string[],
  { startOffset = 0, endOffset = Infinity }: SalvageRange,
): AsyncGenerator<SalvagedItem> {
  const uncommitted: Uncommitted = new Map()
  const first = new OpenTransactions(uncommitted)
  let scannedEndOffset = 0
  for await (const found of walk(files, paths)) {
    first.add(found)
    if (found.kind === 'batch') scannedEndOffset = endOf(found.header)
  }
  first.abandon()

  const second = new OpenTransactions(new Map())
  for await (const found of walk(files, paths)) {
    const outcome = uncommitted.get(second.add(found))
    if (found.kind === 'fault') {
      yield found
      continue
    }
    const { baseOffset, attributes, recordCount } = found.header
    // A live log may have grown since the first pass.
    if (baseOffset >= Math.min(endOffset, scannedEndOffset)) return
    if (isControl(attributes) || recordCount === 0 || endOf(found.header) <= startOffset) continue
    let { bytes } = found
    if (baseOffset < startOffset || endOf(found.header) > endOffset) {
      const missing = codecs.findMissing(attributes)
      if (missing !== null) await codecs.load(missing)
      const filtered = filterBatch(
        bytes,
        codecs,
        ({ offset }) => offset >= startOffset && offset < endOffset,
        null,
      )
      if (filtered.kind === 'empty') continue
      if (filtered.kind === 'rewritten') bytes = filtered.batch
    }
    detachBatch(bytes)
    const header = readBatchHeader(bytes)
    yield outcome === undefined
      ? { kind: 'batch', header, bytes }
      : { kind: outcome, recordCount: header.recordCount }
  }
}

class OpenTransactions {
  /** The open transaction of each producer ID. */
  readonly #open = new Map<number, { readonly firstOffset: number; readonly producerEpoch: number }>()
  readonly #uncommitted: Uncommitted

  constructor(uncommitted: Uncommitted) {
    this.#uncommitted = uncommitted
  }

  /** @returns The first offset of the transaction that a data batch belongs to, or -1. */
  add(found: Found): number {
    if (found.kind === 'fault') this.abandon()
    if (found.kind === 'fault' || !isTransactional(found.header.attributes)) return -1
    const { producerId, producerEpoch, baseOffset, attributes } = found.header
    const open = this.#open.get(producerId)
    if (!isControl(attributes)) {
      // A batch continues the producer's open transaction unless its producer epoch differs. If the marker was lost in damaged
      // bytes, a new epoch is the only sign that the earlier transaction ended.
      const firstOffset = open?.producerEpoch === producerEpoch ? open.firstOffset : baseOffset
      if (open !== undefined && open.firstOffset !== firstOffset)
        this.#uncommitted.set(open.firstOffset, 'open')
      this.#open.set(producerId, { firstOffset, producerEpoch })
      return firstOffset
    }
    if (open !== undefined && found.marker?.verdict !== 'commit')
      this.#uncommitted.set(open.firstOffset, 'aborted')
    this.#open.delete(producerId)
    return -1
  }

  /** Records all open transactions as uncommitted, whatever markers follow. */
  abandon(): void {
    for (const { firstOffset } of this.#open.values()) this.#uncommitted.set(firstOffset, 'open')
  }
}

/** Yields the valid batches in offset order, and a fault for each invalid range, offset gap or overlap. */
async function* walk(files: FileSystem, paths: readonly string[]): AsyncGenerator<Found> {
  let nextOffset = -1
  for (const path of paths) {
    const name = path.slice(Math.max(path.lastIndexOf('/'), path.lastIndexOf('\\')) + 1)
    /**
     * The next batch's base offset, derived from the file name or the previous batch because the CRC does not cover that field.
     * Null after a fault.
     */
    let knownOffset = parseOffsetFileName(name)?.offset ?? parseSetAsideName(name)?.startOffset ?? null
    for await (const [item, ...following] of withFollowing(dumpSegment(files, path, true), 2)) {
      const { position } = item
      if (item.kind === 'fault') {
        knownOffset = null
        yield { ...item, path }
        continue
      }
      const isJoined = knownOffset !== null
      const baseOffset: number = knownOffset ?? voteOnOffset(item.header, following)
      const header = { ...item.header, baseOffset }
      knownOffset = endOf(header)
      if (baseOffset < nextOffset) {
        yield {
          kind: 'fault',
          path,
          position,
          fault: `Offset ${baseOffset} is repeated: expected ${nextOffset}`,
        }
        continue
      }
      if (isJoined && nextOffset >= 0 && baseOffset > nextOffset)
        yield {
          kind: 'fault',
          path,
          position,
          fault: `Offsets ${nextOffset} to ${baseOffset - 1} are missing`,
        }
      assignOffsets(item.bytes, 0, baseOffset, header.leaderEpoch)
      nextOffset = endOf(header)
      yield { ...item, header }
    }
  }
}

/** Returns the batch's own base offset, unless the next two batches are contiguous and imply a different one. */
function voteOnOffset(header: BatchHeader, [second, third]: readonly DumpedBatch[]): number {
  if (second?.kind !== 'batch' || third?.kind !== 'batch') return header.baseOffset
  if (endOf(second.header) !== third.header.baseOffset) return header.baseOffset
  return second.header.baseOffset - header.lastOffsetDelta - 1
}

/** Yields each item together with up to `count` following items. */
async function* withFollowing<T>(items: AsyncIterable<T>, count: number): AsyncGenerator<[T, ...T[]]> {
  const window: T[] = []
  for await (const item of items) {
    window.push(item)
    if (window.length > count) yield [window.shift()!, ...window]
  }
  while (window.length > 0) yield [window.shift()!, ...window]
}

function endOf({ baseOffset, lastOffsetDelta }: BatchHeader): number {
  return baseOffset + lastOffsetDelta + 1
}
