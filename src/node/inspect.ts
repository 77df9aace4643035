/**
 * Inspects the files of a stopped broker on the real disk, for `millrace dump`, `salvage` and `verify`, and for operators'
 * scripts. Nothing here changes a log.
 */
import './native.ts'
import { absolutePath } from '../env/node/absolute-path.ts'
import type { FileSystem } from '../env/index.ts'
import type { DumpedBatch } from '../log/inspect/dump.ts'
import type { SalvagedItem, SalvageRange } from '../log/inspect/salvage.ts'
import type { VerifiedDirectory, VerifiedLog } from '../log/inspect/verify.ts'
import {
  attributesAt,
  codecId,
  hasDeleteHorizon,
  isControl,
  isTransactional,
} from '../records/batch-header.ts'
import { CODEC_NAMES } from '../records/compression/codec.ts'
import { CodecSet } from '../records/compression/codec-set.ts'
import { decodeRecords, type RecordView } from '../records/record-reader.ts'

/**
 * Yields the batches of a segment file in order, and then the fault that ended the walk, if any.
 *
 * @throws {FileError} `FILE_NOT_FOUND` and others.
 */
export async function* dumpSegmentFile(path: string): AsyncGenerator<DumpedBatch> {
  const { dumpSegment } = await import('../log/inspect/dump.ts')
  yield* dumpSegment(await loadFiles(), absolutePath(path))
}

/**
 * Checks every log of a data directory. Yields the result for the directory first, and then the result for each log.
 *
 * @throws {FileError} `FILE_LOCKED` while a broker uses it; `FILE_NOT_FOUND` and others.
 */
export async function* verifyDataDirectory(path: string): AsyncGenerator<VerifiedDirectory | VerifiedLog> {
  const { verifyDirectory } = await import('../log/inspect/verify.ts')
  yield* verifyDirectory(await loadFiles(), absolutePath(path))
}

/**
 * Yields the committed batches of segments or set-aside files at their original offsets. It also yields items that describe what
 * it leaves out and the faults that it skips.
 *
 * @param paths - Files of one partition, in the order of their offsets.
 * @throws {FileError} `FILE_NOT_FOUND` and others. @throws {RecordError} If a batch at an end of the range cannot be decoded.
 */
export async function* salvageBatches(
  paths: readonly string[],
  range: SalvageRange = {},
): AsyncGenerator<SalvagedItem> {
  const salvage = await import('../log/inspect/salvage.ts')
  const absolute = paths.map((path) => absolutePath(path))
  yield* salvage.salvageBatches(await loadFiles(), new CodecSet(), absolute, range)
}

/** Loads the file system on first use, so that a program that needs only the client does not load it. */
async function loadFiles(): Promise<FileSystem> {
  const { nodeEnv } = await import('../env/node/index.ts')
  return nodeEnv().files
}

/** The decoded attributes of a batch. */
export interface BatchAttributes {
  /** `none`, a codec's name, or `unknown`. */
  readonly codec: string
  readonly isControl: boolean
  readonly isTransactional: boolean
  /** Whether compaction has kept tombstones in the batch. `baseTimestamp` is then their delete horizon (KIP-534). */
  readonly hasDeleteHorizon: boolean
}

export function describeAttributes(attributes: number): BatchAttributes {
  return {
    codec: CODEC_NAMES[codecId(attributes)] ?? 'unknown',
    isControl: isControl(attributes),
    isTransactional: isTransactional(attributes),
    hasDeleteHorizon: hasDeleteHorizon(attributes),
  }
}

const codecs = new CodecSet({ canWrite: false })

/**
 * The records of a batch, decompressed if necessary.
 *
 * @throws {RecordError} If the records do not match the batch header.
 */
export async function readBatchRecords(batch: Uint8Array): Promise<Iterable<RecordView>> {
  const missing = codecs.findMissing(attributesAt(batch, 0))
  if (missing !== null) await codecs.load(missing)
  return decodeRecords(batch, codecs)
}
