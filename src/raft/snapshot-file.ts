/**
 * A metadata snapshot file, stored in the metadata log's directory:
 *
 *   <end offset, 20 digits>-<epoch, 10 digits>.checkpoint      Kafka's name for it (KIP-630)
 *
 *   file := header: control batch (type 3) | [voters: control batch (type 6)] | data batch … | footer: control batch (type 4)
 *
 * The batches are v2 batches as in the log (batches.ts), with offsets from 0 and the snapshot's epoch. A batch's CRC
 * covers its records but not its offset or epoch, so offsets must be contiguous and epochs equal. The footer proves
 * that the file is complete. A file that violates any of this is rejected as a whole (docs/development/faults.md ST-5).
 *
 * A snapshot is written under a temporary name, synced and renamed, and then its directory is synced. A crash therefore
 * leaves either a complete snapshot or none (ST-6).
 */
import type { FileSystem } from '../env/index.ts'
import { readWhole, writeAtomically } from '../log/fs/atomic-file.ts'
import {
  assignOffsets,
  baseOffsetAt,
  batchSizeAt,
  leaderEpochAt,
  recordCountAt,
} from '../records/batch-header.ts'
import { findBatchFault } from '../records/batch-validator.ts'
import { CONTROL_TYPES } from '../records/control-batch.ts'
import {
  dataBatch,
  findSnapshotFounding,
  findVoters,
  readBatch,
  snapshotFooterBatch,
  snapshotHeaderBatch,
  votersBatch,
} from './batches.ts'
import type { Founding } from './founding.ts'
import { QuorumError, type QuorumSnapshot } from './metadata-quorum.ts'
import type { VoterSet } from './voter-set.ts'

export interface SnapshotId {
  readonly endOffset: number
  readonly epoch: number
}

export interface SnapshotContent extends QuorumSnapshot {
  /** The quorum's identity (founding.ts). Null or absent if the covered log has none. */
  readonly founding?: Founding | null
}

/** The record bytes in one snapshot batch, which is encoded without yielding to the event loop. */
const SNAPSHOT_BATCH_BYTES = 256 * 1024

const FILE_NAME = /^(\d{20})-(\d{10})\.checkpoint$/

export function snapshotFileName({ endOffset, epoch }: SnapshotId): string {
  return `${endOffset.toString().padStart(20, '0')}-${epoch.toString().padStart(10, '0')}.checkpoint`
}

/** The snapshots in a directory, valid or not, newest first. */
export async function listSnapshots(files: FileSystem, directory: string): Promise<SnapshotId[]> {
  const names = await files.list(directory)
  return names
    .map((name) => FILE_NAME.exec(name))
    .filter((match) => match !== null)
    .map((match) => ({ endOffset: Number(match[1]), epoch: Number(match[2]) }))
    .sort((a, b) => b.endOffset - a.endOffset || b.epoch - a.epoch)
}

/**
 * Writes a snapshot durably. It consumes the records one batch at a time and yields in between.
 * @param timestampMs - The wall clock time at which the last covered record was appended.
 * @param voters - The voter set at the snapshot's end; null if no record lists one.
 * @throws {FileError} The snapshot is then either absent or complete.
 */
export async function writeSnapshot(
  files: FileSystem,
  directory: string,
  snapshot: SnapshotContent,
  timestampMs: number,
  voters: VoterSet | null,
): Promise<void> {
  const batches = snapshotBatches(snapshot, timestampMs, voters)
  await writeAtomically(files, directory, snapshotFileName(snapshot), batches)
}

/** Generates the batches of a snapshot file lazily. */
export function* snapshotBatches(
  snapshot: SnapshotContent,
  timestampMs: number,
  voters: VoterSet | null = null,
): IterableIterator<Uint8Array> {
  let offset = 0
  const placed = (batch: Uint8Array): Uint8Array => {
    assignOffsets(batch, 0, offset, snapshot.epoch)
    offset += recordCountAt(batch, 0)
    return batch
  }
  yield placed(snapshotHeaderBatch(timestampMs, snapshot.founding ?? null))
  if (voters !== null) yield placed(votersBatch(voters.voters, timestampMs, voters.renewal))
  let waiting: Uint8Array[] = []
  let waitingBytes = 0
  for (const record of snapshot.records) {
    waiting.push(record)
    waitingBytes += record.length
    if (waitingBytes < SNAPSHOT_BATCH_BYTES) continue
    yield placed(dataBatch(waiting, timestampMs))
    waiting = []
    waitingBytes = 0
  }
  if (waiting.length > 0) yield placed(dataBatch(waiting, timestampMs))
  yield placed(snapshotFooterBatch(timestampMs))
}

/**
 * Reads a snapshot, and validates all of it before returning any record.
 * @throws {QuorumError} `QUORUM_SNAPSHOT_CORRUPT`, with the file, the position and the mismatch.
 */
export async function readSnapshot(
  files: FileSystem,
  directory: string,
  id: SnapshotId,
  fileName = snapshotFileName(id),
): Promise<ReadSnapshot> {
  const path = `${directory}/${fileName}`
  const bytes = await readWhole(files, path)
  if (bytes === null) throw corrupt(path, 0, 'the file is missing')
  return { ...id, ...parseSnapshot(bytes, id.epoch, path) }
}

export interface ReadSnapshot extends QuorumSnapshot {
  readonly records: readonly Uint8Array[]
  /** Null if the snapshot has no voters record. */
  readonly voters: VoterSet | null
  readonly founding: Founding | null
}

/** The records of a snapshot file, as views of `bytes`. @throws {QuorumError} `QUORUM_SNAPSHOT_CORRUPT`. */
export function parseSnapshot(
  bytes: Uint8Array,
  epoch: number,
  path: string,
): Pick<ReadSnapshot, 'records' | 'voters' | 'founding'> {
  const records: Uint8Array[] = []
  let voters: VoterSet | null = null
  let position = 0
  let offset = 0
  let hasFooter = false
  while (position < bytes.length) {
    if (hasFooter) throw corrupt(path, position, `${bytes.length - position} bytes follow the footer`)
    const fault = findBatchFault(bytes, position, bytes.length - position)
    if (fault !== null) throw corrupt(path, position, fault)
    if (baseOffsetAt(bytes, position) !== offset || leaderEpochAt(bytes, position) !== epoch) {
      const found = `offset ${baseOffsetAt(bytes, position)} in epoch ${leaderEpochAt(bytes, position)}`
      throw corrupt(path, position, `the batch has ${found}, expected ${offset} in ${epoch}`)
    }
    const size = batchSizeAt(bytes, position)
    const content = contentAt(bytes, position, size, path)
    if (content.kind === 'data') {
      if (position === 0) throw corrupt(path, 0, 'it does not begin with a snapshot header')
      for (const record of content.records) records.push(record)
    } else if (content.type === CONTROL_TYPES.KRAFT_VOTERS) {
      if (position === 0) throw corrupt(path, 0, 'it does not begin with a snapshot header')
      voters = findVoters(bytes.subarray(position, position + size))
    } else {
      const expected = position === 0 ? CONTROL_TYPES.SNAPSHOT_HEADER : CONTROL_TYPES.SNAPSHOT_FOOTER
      if (content.type !== expected)
        throw corrupt(path, position, `control record ${content.type}, expected ${expected}`)
      hasFooter = position > 0
    }
    offset += recordCountAt(bytes, position)
    position += size
  }
  if (!hasFooter) throw corrupt(path, position, 'the file ends without a footer')
  return { records, voters, founding: findSnapshotFounding(bytes.subarray(0, batchSizeAt(bytes, 0))) }
}

function contentAt(
  bytes: Uint8Array,
  position: number,
  size: number,
  path: string,
): ReturnType<typeof readBatch> {
  try {
    return readBatch(bytes.subarray(position, position + size))
  } catch (error) {
    throw corrupt(path, position, 'the batch has no readable records', error)
  }
}

function corrupt(path: string, position: number, problem: string, cause?: unknown): QuorumError {
  const message = `Cannot read metadata snapshot ${path} at position ${position}: ${problem}`
  return new QuorumError('QUORUM_SNAPSHOT_CORRUPT', message, { cause })
}
