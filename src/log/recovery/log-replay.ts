/**
 * Rebuilds producer state and leader epochs from a log's batch headers.
 *
 * Recovery and truncation both use it, so both reach the state of a log that never had the removed batches
 * (docs/development/faults.md P2, TX-4, R5). The batches are expected to be valid; an invalid one throws `LOG_CORRUPT`.
 */
import { assert } from '../../base/assert.ts'
import { baseOffsetAt, lastOffsetAt, leaderEpochAt, readBatchHeader } from '../../records/batch-header.ts'
import { readCache } from '../fs/atomic-file.ts'
import type { EpochEntry } from '../fs/checkpoint-file.ts'
import { offsetFileName, SNAPSHOT_SUFFIX } from '../fs/file-names.ts'
import { LeaderEpochCache, NO_EPOCH } from '../state/leader-epoch-cache.ts'
import { corruptAt, LogError } from '../log-error.ts'
import type { LogDependencies } from '../log-options.ts'
import { decodeProducerSnapshot, type ProducerSnapshot } from '../state/producer-snapshot.ts'
import { ProducerState } from '../state/producer-state.ts'
import type { Segment } from '../segment/segment.ts'
import { readMarkerAt } from '../../records/control-batch.ts'
import type { AbortedTransaction } from '../transactions/aborted-transactions.ts'

/** Index of the segment that holds `offset`: the last one that begins at or below it, or the first. */
export function segmentIndexOf(segments: readonly Segment[], offset: number): number {
  let low = 0
  let high = segments.length
  while (high - low > 1) {
    const middle = (low + high) >>> 1
    if (segments[middle]!.baseOffset <= offset) low = middle
    else high = middle
  }
  return low
}

/**
 * Calls `visit` with the header of each batch that overlaps `[startOffset, endOffset)`.
 *
 * @throws {LogError} `LOG_CORRUPT` if offsets are not contiguous. The CRC does not cover them, and a corrupt offset
 *   would end the walk early.
 */
async function walkBatches(
  segments: readonly Segment[],
  startOffset: number,
  endOffset: number,
  visit: (bytes: Uint8Array, at: number) => void,
): Promise<void> {
  if (startOffset >= endOffset) return
  let nextOffset: number | null = null
  for (let index = segmentIndexOf(segments, startOffset); index < segments.length; index++) {
    const segment = segments[index]!
    if (segment.baseOffset >= endOffset) return
    const startPosition = segment.baseOffset < startOffset ? await segment.probeBelow(startOffset) : 0
    await segment.walk(startPosition, (bytes, at, position) => {
      const baseOffset = baseOffsetAt(bytes, at)
      const expected = nextOffset ?? Math.max(startOffset, segment.baseOffset)
      if (nextOffset === null ? baseOffset > expected : baseOffset !== expected)
        throw corruptAt(segment.path, position, `Base offset is ${baseOffset}: expected ${expected}`)
      nextOffset = lastOffsetAt(bytes, at) + 1
      if (baseOffset >= endOffset) return false
      if (nextOffset > startOffset) visit(bytes, at)
      return true
    })
  }
}

/** A truncation point between two batches. */
export interface Boundary {
  /** Index of the segment that becomes the last one. */
  readonly index: number
  readonly position: number
  /** The log end offset after the truncation. */
  readonly offset: number
}

/**
 * The boundary at the start of the batch that holds `offset`. Between two segments it is the end of the first, so that
 * a truncation removes a segment whose file could not be created.
 *
 * @param writtenEndOffset - The end offset of the files, at least `offset`.
 */
export async function findBoundary(
  segments: readonly Segment[],
  offset: number,
  writtenEndOffset: number,
): Promise<Boundary> {
  let index = segmentIndexOf(segments, offset)
  if (index > 0 && segments[index]!.baseOffset === offset) {
    index--
    return { index, position: segments[index]!.writtenBytes, offset }
  }
  const segment = segments[index]!
  if (offset >= writtenEndOffset) return { index, position: segment.writtenBytes, offset: writtenEndOffset }
  const found: Boundary[] = []
  const position = await segment.walk(await segment.positionBelow(offset), (bytes, at, where) => {
    if (lastOffsetAt(bytes, at) < offset) return true
    found.push({ index, position: where, offset: Math.min(offset, baseOffsetAt(bytes, at)) })
    return false
  })
  return found[0] ?? { index, position, offset }
}

export interface LoadedSnapshot extends ProducerSnapshot {
  readonly offset: number
}

/** The newest valid snapshot at or below `offset`, or null. */
export async function loadSnapshot(
  ports: LogDependencies,
  snapshots: readonly number[],
  offset: number,
  producerCountMax: number,
): Promise<LoadedSnapshot | null> {
  const candidates = snapshots.filter((candidate) => candidate <= offset).sort((a, b) => b - a)
  for (const candidate of candidates) {
    const path = `${ports.directory}/${offsetFileName(candidate, SNAPSHOT_SUFFIX)}`
    const bytes = await readCache(ports.files, path)
    const identity = { topicId: ports.topicId, partition: ports.partition, offset: candidate }
    const snapshot =
      bytes && decodeProducerSnapshot(bytes, identity, producerCountMax, ports.clock.monotonicMs())
    if (snapshot !== null) return { ...snapshot, offset: candidate }
    ports.logger.warn(
      'Cannot read a producer snapshot: it is corrupt; rebuilding the state from an older one',
      { event: 'log.snapshot_corrupt', path },
    )
  }
  return null
}

/** The producer state at `endOffset`, from the newest snapshot and the batches after it. */
export async function replayProducers(
  ports: LogDependencies,
  segments: readonly Segment[],
  snapshots: readonly number[],
  endOffset: number,
  producerCountMax: number,
): Promise<ProducerState> {
  return (await replayFromSnapshot(ports, segments, snapshots, endOffset, producerCountMax)).state
}

export interface Replay {
  readonly state: ProducerState
  readonly startOffset: number
  /** The snapshot's checksums of the transaction indexes, which cover the aborted transactions below `startOffset`. */
  readonly indexChecksums: ProducerSnapshot['indexChecksums']
  /** The transactions that were aborted from `startOffset` on. */
  readonly aborted: AbortedTransaction[]
}

/** As `replayProducers`, and also reports the aborted transactions. */
export async function replayFromSnapshot(
  ports: LogDependencies,
  segments: readonly Segment[],
  snapshots: readonly number[],
  endOffset: number,
  producerCountMax: number,
): Promise<Replay> {
  const snapshot = await loadSnapshot(ports, snapshots, endOffset, producerCountMax)
  const state = snapshot?.state ?? new ProducerState(producerCountMax)
  const nowMs = ports.clock.monotonicMs()
  const startOffset = snapshot?.offset ?? segments[0]!.baseOffset
  // If segments after the snapshot were deleted, forget its open transactions, whose markers may have been in those segments.
  if (startOffset < segments[0]!.baseOffset) state.forgetTransactions(startOffset)
  const aborted: AbortedTransaction[] = []
  let batches = 0
  await walkBatches(segments, startOffset, endOffset, (bytes, at) => {
    const header = readBatchHeader(bytes, at)
    const transaction = state.update(header, header.baseOffset, nowMs, readMarkerAt(bytes, at))
    if (transaction !== null) aborted.push(transaction)
    if (header.producerId >= 0) batches++
  })
  if (batches > 0)
    ports.logger.debug('Rebuilt producer state from the log', {
      event: 'log.producers_rebuilt',
      directory: ports.directory,
      from: startOffset,
      to: endOffset,
      batches,
    })
  return { state, startOffset, indexChecksums: snapshot === null ? [] : snapshot.indexChecksums, aborted }
}

/**
 * Extends `known` with the leader epochs of the batches from `startOffset`.
 *
 * Epochs never decrease, so a segment is skipped if the next one starts in the same epoch.
 *
 * @throws {LogError} `LOG_CORRUPT` if an epoch decreases. The CRC does not cover it, and a flipped bit that raises one
 *   epoch would hide all later ones (ST-3).
 */
export async function replayEpochs(
  segments: readonly Segment[],
  known: readonly EpochEntry[],
  startOffset: number,
  endOffset: number,
): Promise<LeaderEpochCache> {
  const epochs = new LeaderEpochCache(known)
  if (startOffset >= endOffset) return epochs
  const first = segmentIndexOf(segments, startOffset)
  let last = NO_EPOCH
  const assign = ({ path }: Segment, epoch: number, offset: number): void => {
    if (epoch < last)
      throw new LogError(
        'LOG_CORRUPT',
        `Cannot read ${path}: leader epoch at offset ${offset} is ${epoch}: expected ${last} or more`,
      )
    last = epoch
    epochs.assign(epoch, offset)
  }
  assert(segments.length > 0, 'A log has a segment')
  for (let index = first; index < segments.length; index++) {
    const segment = segments[index]!
    const next = segments[index + 1]
    const firstEpoch = await firstEpochOf(segment)
    if (
      next !== undefined &&
      firstEpoch !== null &&
      index > first &&
      firstEpoch === (await firstEpochOf(next))
    ) {
      assign(segment, firstEpoch, segment.baseOffset)
      continue
    }
    await walkBatches([segment], Math.max(startOffset, segment.baseOffset), endOffset, (bytes, at) => {
      assign(segment, leaderEpochAt(bytes, at), baseOffsetAt(bytes, at))
    })
  }
  return epochs
}

/**
 * Whether the log continues in an epoch later than `epoch`, which shows that a checkpoint ending with `epoch` is outdated. Two
 * such batches are required: the CRC does not cover a batch's epoch, so a single batch may itself be corrupt.
 */
export async function endsInLaterEpoch(
  segments: readonly Segment[],
  epoch: number,
  endOffset: number,
): Promise<boolean> {
  const last = segments.findLast(({ writtenBytes }) => writtenBytes > 0)
  if (last === undefined || epoch === NO_EPOCH) return false
  const countFrom = async (position: number): Promise<number> => {
    let count = 0
    await last.scan(position, false, (bytes, at) => {
      count = leaderEpochAt(bytes, at) > epoch ? count + 1 : 0
      return true
    })
    return count
  }
  return (await countFrom(await last.probeBelow(endOffset))) > 0 && (await countFrom(0)) > 1
}

async function firstEpochOf(segment: Segment): Promise<number | null> {
  let epoch: number | null = null
  await segment.walk(0, (bytes, at) => {
    epoch = leaderEpochAt(bytes, at)
    return false
  })
  return epoch
}
