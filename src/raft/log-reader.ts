/** Reads the metadata log: committed batches for listeners, and voter set changes. */
import type { LogSlice, PartitionLog } from '../log/partition-log.ts'
import {
  attributesAt,
  BATCH_HEADER_BYTES,
  batchSizeAt,
  baseOffsetAt,
  isControl,
  lastOffsetAt,
  leaderEpochAt,
  maxTimestampAt,
} from '../records/batch-header.ts'
import { findBatchFault } from '../records/batch-validator.ts'
import { findLeaderChangeVoters, findVoters, joinBytes, readBatch } from './batches.ts'
import type { SoleVoterEnd } from './core-state.ts'
import { QuorumError } from './metadata-quorum.ts'
import type { CommittedBatch } from './metadata-quorum.ts'
import type { VotersRecord } from './voter-set.ts'

const noRecords: readonly Uint8Array[] = []

/**
 * Yields the batches of `slice` in order.
 * @param startOffset - The expected base offset of the first batch.
 * @throws {QuorumError} `QUORUM_LOG_CORRUPT` if a batch is missing, misplaced or unreadable.
 */
export function* committedBatches(slice: LogSlice, startOffset: number): IterableIterator<CommittedBatch> {
  // Chunks can split a batch anywhere. This is the control plane, so a copy is acceptable.
  const bytes = joinBytes(slice.chunks)
  let offset = startOffset
  let position = 0
  while (position < bytes.length) {
    const batch = readAt(bytes, position, offset)
    offset = batch.endOffset
    position += batchSizeAt(bytes, position)
    yield batch
  }
  if (offset === startOffset) throw corrupt(startOffset, 'the log holds no batch there')
}

function readAt(bytes: Uint8Array, position: number, offset: number): CommittedBatch {
  const fault = findBatchFault(bytes, position, bytes.length - position)
  if (fault !== null) throw corrupt(offset, fault)
  const baseOffset = baseOffsetAt(bytes, position)
  if (baseOffset !== offset) throw corrupt(offset, `the next batch has base offset ${baseOffset}`)
  try {
    const content = readBatch(bytes.subarray(position, position + batchSizeAt(bytes, position)))
    return {
      baseOffset,
      endOffset: lastOffsetAt(bytes, position) + 1,
      epoch: leaderEpochAt(bytes, position),
      timestampMs: maxTimestampAt(bytes, position),
      records: content.kind === 'data' ? content.records : noRecords,
    }
  } catch (error) {
    throw corrupt(offset, 'its records are unreadable', error)
  }
}

function corrupt(offset: number, problem: string, cause?: unknown): QuorumError {
  return new QuorumError(
    'QUORUM_LOG_CORRUPT',
    `Cannot read the metadata log at offset ${offset}: ${problem}`,
    { cause },
  )
}

/** The log bytes scanned at a time for voter set changes. */
const SCAN_BYTES = 1024 * 1024

/**
 * The voter sets in the batches, in offset order.
 * @param chunks - Whole batches with well-formed headers, split anywhere.
 * @throws {RecordError | DecodeError} If a voters record is malformed.
 */
export function readVotersRecords(chunks: readonly Uint8Array[]): VotersRecord[] {
  const bytes = joinBytes(chunks)
  const found: VotersRecord[] = []
  for (let position = 0; position + BATCH_HEADER_BYTES <= bytes.length;) {
    const size = batchSizeAt(bytes, position)
    if (size < BATCH_HEADER_BYTES || position + size > bytes.length) break // The append rejects it.
    if (isControl(attributesAt(bytes, position))) {
      const set = findVoters(bytes.subarray(position, position + size))
      if (set !== null) found.push({ offset: baseOffsetAt(bytes, position), set })
    }
    position += size
  }
  return found
}

/** All voter set changes from `startOffset` to the log end, committed or not. */
export async function scanVotersRecords(log: PartitionLog, startOffset: number): Promise<VotersRecord[]> {
  const found: VotersRecord[] = []
  for (let offset = startOffset; offset < log.logEndOffset;) {
    const slice = await log.read(offset, log.logEndOffset, SCAN_BYTES, true)
    if (slice.endOffset === offset) break
    for (const record of readVotersRecords(slice.chunks)) found.push(record)
    offset = slice.endOffset
  }
  return found
}

/**
 * The log's last batch if its last epoch had only one voter; otherwise null.
 * @param wasLeader - Whether `quorum-state` names `nodeId` as that epoch's leader. Used if the epoch's first record,
 *   which lists the voters, was deleted after a snapshot.
 */
export async function findSoleVoterEnd(
  log: PartitionLog,
  nodeId: number,
  wasLeader: boolean,
): Promise<SoleVoterEnd | null> {
  const { logStartOffset, logEndOffset } = log
  if (logStartOffset === logEndOffset) return null
  const batchAt = async (offset: number): Promise<Uint8Array> => {
    const bytes = joinBytes((await log.read(offset, logEndOffset, 1, true)).chunks)
    return bytes.slice(0, batchSizeAt(bytes, 0))
  }
  const entries = log.epochEntries().filter(({ startOffset }) => startOffset < logEndOffset)
  const startOffset = entries.at(-1)?.startOffset ?? 0
  const voterIds = startOffset < logStartOffset ? null : findLeaderChangeVoters(await batchAt(startOffset))
  const [voterId, ...others] = voterIds ?? (wasLeader ? [nodeId] : [])
  if (voterId === undefined || others.length > 0) return null
  const batch = await batchAt(logEndOffset - 1)
  const offset = baseOffsetAt(batch, 0)
  const epochBefore = entries.findLast((entry) => entry.startOffset < offset)?.epoch ?? 0
  return { voterId, offset, epochBefore, batch }
}
