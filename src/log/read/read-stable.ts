/** Reads for `read_committed` consumers: the batches, and the aborted transactions that the consumer must skip. Data plane. */
import type { BufferLease } from '../../base/buffer-pool.ts'
import type { PartitionLog } from '../partition-log.ts'
import type { LogSlice } from '../log-slice.ts'
import { readPastEmpty } from './read-past-empty.ts'

/** As `PartitionLog.read`, up to the last stable offset. The slice has `abortedTransactions` unless it is empty. */
export function readStable(
  source: { readonly log: PartitionLog; readonly lastStableOffset: number },
  startOffset: number,
  bytesMax: number,
  atLeastOneBatch: boolean,
  lease?: BufferLease,
): LogSlice | Promise<LogSlice> {
  const { aborted } = source.log
  const { generation } = aborted
  const withAborted = (slice: LogSlice): LogSlice =>
    slice.bytes === 0
      ? slice
      : { ...slice, abortedTransactions: aborted.overlapping(startOffset, slice.endOffset) }
  const reading = readPastEmpty(
    source.log,
    startOffset,
    source.lastStableOffset,
    bytesMax,
    atLeastOneBatch,
    lease,
  )
  if (!(reading instanceof Promise)) return withAborted(reading)
  // Read again if the list of aborted transactions changed meanwhile: compaction, retention or truncation may have removed an
  // entry whose records were already read.
  return reading.then((slice) =>
    aborted.generation === generation
      ? withAborted(slice)
      : readStable(source, startOffset, bytesMax, atLeastOneBatch, lease),
  )
}
