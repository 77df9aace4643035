/** Reads the metadata log: committed batches for listeners, and voter set changes. */
import { joinBytes } from '../bytes/join-bytes.ts'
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
import { findFounding, findLeaderChangeVoters, findVoters, readBatch } from './batches.ts'
import type { Anchor, SoleVoterEnd } from './core-state.ts'
import type { Founding } from './founding.ts'
import { QuorumError, type CommittedBatch } from './metadata-quorum.ts'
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

/** The voter set changes and the quorum identity found in the control records of a range of the log. */
export interface QuorumRecords {
  /** In offset order. */
  readonly voters: readonly VotersRecord[]
  readonly founding: Founding | null
}

/**
 * @param chunks - Whole batches with well-formed headers, split anywhere.
 * @throws {RecordError | DecodeError} If a control record is malformed.
 */
export function readQuorumRecords(chunks: readonly Uint8Array[]): QuorumRecords {
  const bytes = joinBytes(chunks)
  const voters: VotersRecord[] = []
  let founding: Founding | null = null
  for (let position = 0; position + BATCH_HEADER_BYTES <= bytes.length;) {
    const size = batchSizeAt(bytes, position)
    if (size < BATCH_HEADER_BYTES || position + size > bytes.length) break // Stop at a malformed batch. The log's append rejects it later.
    if (isControl(attributesAt(bytes, position))) {
      const batch = bytes.subarray(position, position + size)
      const set = findVoters(batch)
      if (set !== null) voters.push({ offset: baseOffsetAt(bytes, position), set })
      founding ??= findFounding(batch)
    }
    position += size
  }
  return { voters, founding }
}

/** Finds the voter set changes and the quorum ID in the log from `startOffset` to its end, committed or not. */
export async function scanQuorumRecords(log: PartitionLog, startOffset: number): Promise<QuorumRecords> {
  const voters: VotersRecord[] = []
  let founding: Founding | null = null
  for (let offset = startOffset; offset < log.logEndOffset;) {
    const slice = await log.read(offset, log.logEndOffset, SCAN_BYTES, true)
    if (slice.endOffset === offset) break
    const found = readQuorumRecords(slice.chunks)
    for (const record of found.voters) voters.push(record)
    founding ??= found.founding
    offset = slice.endOffset
  }
  return { voters, founding }
}

/** The batch that ends at `endOffset`; null unless the log holds it and the epoch of the record before it. */
export async function findAnchor(log: PartitionLog, endOffset: number): Promise<Anchor | null> {
  if (endOffset <= log.logStartOffset) return null
  const anchor = await anchorAt(log, endOffset - 1)
  return anchor.offset === 0 || anchor.offset > log.logStartOffset ? anchor : null
}

async function anchorAt(log: PartitionLog, lastOffset: number): Promise<Anchor> {
  const bytes = joinBytes((await log.read(lastOffset, log.logEndOffset, 1, true)).chunks)
  const batch = bytes.slice(0, batchSizeAt(bytes, 0))
  const offset = baseOffsetAt(batch, 0)
  const epochBefore = log.epochEntries().findLast((entry) => entry.startOffset < offset)?.epoch ?? 0
  return { offset, epochBefore, batch }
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
  const entries = log.epochEntries().filter(({ startOffset }) => startOffset < logEndOffset)
  const startOffset = entries.at(-1)?.startOffset ?? 0
  const voterIds =
    startOffset < logStartOffset ? null : findLeaderChangeVoters((await anchorAt(log, startOffset)).batch)
  const [voterId, ...others] = voterIds ?? (wasLeader ? [nodeId] : [])
  if (voterId === undefined || others.length > 0) return null
  return { voterId, ...(await anchorAt(log, logEndOffset - 1)) }
}
