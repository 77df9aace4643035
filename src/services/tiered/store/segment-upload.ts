/** Copies a range of a log into one segment object. The log verifies the batches as it reads them. */
import { BufferLease, type BufferPool } from '../../../base/buffer-pool.ts'
import type { PartitionLog } from '../../../log/partition-log.ts'
import { fillerBatch } from '../../../records/batch-filter.ts'
import { baseOffsetAt, lastOffsetAt, leaderEpochAt } from '../../../records/batch-header.ts'
import type { ObjectStore } from '../../../env/object-store.ts'
import { LogError } from '../../../log/log-error.ts'
import { logKey, type ObjectNames } from './layout.ts'
import type { Part } from './manifests.ts'
import { batchesIn } from './remote-lookup.ts'
import { SegmentBuilder } from './segment-object.ts'

/** An object ends at about this size. It is sent in one request, so a failure leaves no parts behind. */
export const OBJECT_BYTES = 2 ** 25
/** The size of one log read, which bounds how long verification blocks the event loop. */
const READ_BYTES = 2 ** 20

export interface UploadRange {
  readonly startOffset: number
  /** The end of the range, at a batch boundary. Every transaction with a record below it has ended, or is dropped. */
  readonly endOffset: number
  readonly bytesMax: number
  /** The batches to leave out. */
  readonly isDropped?: ((batch: Uint8Array) => boolean) | undefined
}

export interface UploadPorts {
  readonly store: ObjectStore
  readonly buffers: BufferPool
  /** Resolves when the rate limit allows these bytes. */
  readonly admit: (bytes: number) => Promise<void>
  readonly nowMs: number
}

export interface UploadedSegment {
  readonly part: Part
  readonly lastEpoch: number
}

/** @throws {LogError | FileError | ObjectStoreError} */
export async function uploadSegment(
  { store, buffers, admit, nowMs }: UploadPorts,
  log: PartitionLog,
  names: ObjectNames,
  { startOffset, endOffset, bytesMax, isDropped }: UploadRange,
): Promise<UploadedSegment> {
  const lease = new BufferLease(buffers)
  const builder = new SegmentBuilder()
  // List the aborted transactions before reading, because their entries are deleted from the log together with their batches.
  const abortedBefore = log.aborted.overlapping(startOffset, endOffset)
  let offset = startOffset
  while (offset < endOffset) {
    const readBytes = Math.min(READ_BYTES, bytesMax - builder.sizeBytes)
    const slice = await log.read(
      offset,
      endOffset,
      readBytes,
      builder.sizeBytes === 0 || readBytes === READ_BYTES,
      lease,
    )
    if (slice.bytes === 0) break
    const chunks = isDropped ? slice.chunks.flatMap((chunk) => without(chunk, isDropped)) : slice.chunks
    for (const chunk of chunks) builder.add(chunk)
    offset = slice.endOffset
  }
  if (offset === startOffset || offset > log.logEndOffset)
    throw new LogError('LOG_BUSY', `Cannot upload ${log.directory}: it was truncated`)
  for (let from = startOffset; from < offset; from = log.export.segmentEndAt(from))
    for (const span of await log.export.understatedAt(from)) builder.raiseTimestamp(span)
  const aborted = abortedBefore.filter(({ firstOffset }) => firstOffset < offset)
  const { chunks, part } = builder.finish(aborted, nowMs)
  const name = names.segment(part.baseOffset)
  await admit(part.sizeBytes)
  await store.put(logKey(names.directory, name), chunks)
  // Release the buffers only on success: an upload that timed out may still be reading them.
  lease.release()
  return { part: { ...part, name }, lastEpoch: builder.lastEpoch }
}

function without(batches: Uint8Array, isDropped: (batch: Uint8Array) => boolean): Uint8Array[] {
  return Array.from(batchesIn(batches), (batch) =>
    isDropped(batch)
      ? fillerBatch(baseOffsetAt(batch, 0), lastOffsetAt(batch, 0) + 1, leaderEpochAt(batch, 0))
      : batch,
  )
}
