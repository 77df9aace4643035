/**
 * Reads the keys of records that were appended before the current leader began to track key offsets, so that key conditions on
 * older offsets can be checked (key-conditions.ts). Control plane.
 */
import { FileError } from '../../env/index.ts'
import { LogError } from '../../log/log-error.ts'
import type { PartitionLog } from '../../log/partition-log.ts'
import { CHECKS_KEY, NO_KEY } from '../../records/append-conditions.ts'
import { codecId, isControl, readBatchHeader } from '../../records/batch-header.ts'
import { findBatchFault } from '../../records/batch-validator.ts'
import { splitBatches } from '../../records/fetched-batches.ts'
import { RecordError } from '../../records/record-error.ts'
import type { ValidationScheduler } from './validation-scheduler.ts'

const READ_BYTES = 1024 * 1024
const ANY_RECORD = {
  usesAppendTime: true,
  timestampMsMin: -Infinity,
  timestampMsMax: Infinity,
  requiresKeys: false,
}

export interface StoredKeys {
  readonly startOffset: number
  /** One key hash for each offset from `startOffset` on. A transaction marker has `NO_KEY`. */
  readonly hashes: readonly number[]
}

export interface KeySource {
  readonly log: Pick<PartitionLog, 'read'>
  readonly validation: Pick<ValidationScheduler, 'validate'>
  /** The uncompressed bytes that may still be read. */
  readonly budget: { bytes: number }
}

/**
 * Reads from the batch that contains `offset` up to `endOffset`, which ends a batch.
 *
 * @returns Null if any record is missing: compaction may have removed the only evidence of a change.
 */
export async function findStoredKeys(
  source: KeySource,
  offset: number,
  endOffset: number,
): Promise<StoredKeys | null> {
  let startOffset = offset
  const hashes: number[] = []
  try {
    while (startOffset + hashes.length < endOffset) {
      const slice = await source.log.read(startOffset + hashes.length, endOffset, READ_BYTES, true)
      if (slice.bytes === 0) return null
      if (hashes.length === 0) startOffset = Math.min(offset, slice.startOffset)
      // Copy each chunk, because a slice shares its memory with the log.
      for (const batch of slice.chunks.flatMap((chunk) => [...splitBatches(new Uint8Array(chunk))])) {
        const own = await findHashes(source, batch, startOffset + hashes.length)
        if (own === null) return null
        for (const hash of own) hashes.push(hash)
      }
    }
  } catch (error) {
    // A read error is not fatal. Without the keys the condition fails, and its writer retries from the log end.
    if (error instanceof LogError || error instanceof FileError || error instanceof RecordError) return null
    throw error
  }
  return { startOffset, hashes }
}

async function findHashes(
  { validation, budget }: KeySource,
  batch: Uint8Array,
  baseOffset: number,
): Promise<readonly number[] | null> {
  const header = readBatchHeader(batch)
  const isWhole = header.baseOffset === baseOffset && header.recordCount === header.lastOffsetDelta + 1
  if (!isWhole || budget.bytes <= 0 || findBatchFault(batch, 0, batch.length) !== null) return null
  if (isControl(header.attributes)) return [NO_KEY]
  // Keep only the codec bits: the validator treats the batch as a producer's, which may not have the LogAppendTime flag.
  const attributes = codecId(header.attributes)
  const job = {
    batch,
    header: { ...header, attributes },
    rules: ANY_RECORD,
    recompression: null,
    checks: CHECKS_KEY,
  }
  const records = await validation.validate(job)
  if (records.kind === 'invalid') return null
  budget.bytes -= records.uncompressedBytes
  return records.conditions!.keys?.hashes ?? null
}
