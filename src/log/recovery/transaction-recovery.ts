/**
 * Restores a log's producer state and aborted transactions at startup (docs/development/faults.md TX-16).
 *
 * Aborts above the newest producer snapshot come from replaying the log. Those below it come from the `.txnindex` files if
 * they match the snapshot's checksums. A range that does not match is replayed too.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import { readCache } from '../fs/atomic-file.ts'
import { offsetFileName, TRANSACTION_INDEX_SUFFIX } from '../fs/file-names.ts'
import { type LogFiles, removeLogFiles } from '../segment/log-files.ts'
import type { LogDependencies } from '../log-options.ts'
import type { Segment } from '../segment/segment.ts'
import type { ProducerState } from '../state/producer-state.ts'
import { type AbortedTransaction, AbortedTransactions } from '../transactions/aborted-transactions.ts'
import {
  decodeTransactionIndex,
  encodeTransactionIndex,
  indexChecksums,
  UNKNOWN_CRC,
} from '../transactions/transaction-index.ts'
import { replayFromSnapshot } from './log-replay.ts'

export interface RecoveredTransactions {
  readonly producers: ProducerState
  readonly aborted: AbortedTransactions
  /** Whether the index files need rewriting, so that the next checkpoint must run even if nothing is appended. */
  readonly areIndexesStale: boolean
}

/** @throws {LogError} `LOG_CORRUPT`. @throws {FileError} */
export async function recoverTransactions(
  ports: LogDependencies,
  segments: readonly Segment[],
  { snapshots, transactionIndexes }: Pick<LogFiles, 'snapshots' | 'transactionIndexes'>,
  producerCountMax: number,
): Promise<RecoveredTransactions> {
  const firstOffset = segments[0]!.baseOffset
  const logEndOffset = segments.at(-1)!.endOffset
  const tail = await replayFromSnapshot(ports, segments, snapshots, logEndOffset, producerCountMax)
  const stored = await readIndexes(ports, segments, transactionIndexes)
  // A snapshot that Kafka wrote has no checksums.
  const unchecked = { startOffset: firstOffset, endOffset: tail.startOffset, crc: UNKNOWN_CRC }
  const checksums = tail.indexChecksums ?? (transactionIndexes.length > 0 ? [unchecked] : [])
  const ranges: AbortedTransaction[][] = []
  let wasRebuilt = false
  for (const { startOffset, endOffset, crc } of checksums) {
    if (endOffset <= firstOffset) continue
    const entries = stored.endingIn(startOffset, endOffset)
    if (crc32c(encodeTransactionIndex(entries)) === crc) {
      ranges.push(entries)
      continue
    }
    ports.logger.info('Rebuilding a transaction index from the log: it is missing, outdated or corrupt', {
      event: 'log.transaction_index_rebuilt',
      directory: ports.directory,
      from: startOffset,
      to: endOffset,
    })
    const earlier = snapshots.filter((offset) => offset <= startOffset)
    const replayed = await replayFromSnapshot(ports, segments, earlier, endOffset, producerCountMax)
    ranges.push(replayed.aborted.filter(({ lastOffset }) => lastOffset >= startOffset))
    wasRebuilt = true
  }
  const aborted = new AbortedTransactions([...ranges, tail.aborted].flat())
  const expected = new Map(
    indexChecksums(aborted, segments, logEndOffset).map(({ startOffset, crc }) => [startOffset, crc]),
  )
  const areIndexesStale =
    wasRebuilt ||
    segments.some((segment) => segment.transactionIndexCrc !== (expected.get(segment.baseOffset) ?? null))
  return { producers: tail.state, aborted, areIndexesStale }
}

/** Reads the transaction indexes, and removes those whose segments are gone. */
async function readIndexes(
  ports: LogDependencies,
  segments: readonly Segment[],
  baseOffsets: readonly number[],
): Promise<AbortedTransactions> {
  const byBaseOffset = new Map(segments.map((segment) => [segment.baseOffset, segment]))
  const contents: AbortedTransaction[][] = []
  const orphans: string[] = []
  for (const baseOffset of baseOffsets) {
    const name = offsetFileName(baseOffset, TRANSACTION_INDEX_SUFFIX)
    const segment = byBaseOffset.get(baseOffset)
    if (segment === undefined) {
      orphans.push(name)
      continue
    }
    const bytes = await readCache(ports.files, `${ports.directory}/${name}`)
    segment.transactionIndexCrc = bytes === null ? UNKNOWN_CRC : crc32c(bytes)
    if (bytes !== null) contents.push(decodeTransactionIndex(bytes))
  }
  await removeLogFiles(ports, [], [], orphans)
  return new AbortedTransactions(contents.flat().sort((a, b) => a.lastOffset - b.lastOffset))
}
