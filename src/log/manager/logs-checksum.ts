/**
 * The checksum in the clean shutdown marker, which shows whether every log is as the broker left it (docs/development/faults.md R26).
 *
 * It is the CRC-32C of the broker epoch and one sorted line for each log on disk: topic ID, partition, start offset, end offset,
 * size in bytes, and the leader epoch of the last record. Records are not read. After a change of this format, the first startup
 * cannot verify the logs.
 */
import { crc32c } from '../../bytes/crc32c.ts'
import type { PartitionLog } from '../partition-log.ts'

/** @returns Null if a log is known to be corrupt. */
export function logsChecksum(logs: readonly PartitionLog[], brokerEpoch: number): number | null {
  if (logs.some(({ damage }) => damage !== null)) return null
  const lines = logs
    .filter(({ config }) => config.durability !== 'memory')
    .map((log) => {
      const { topicId, partition, logStartOffset, logEndOffset, sizeBytes } = log
      const last =
        sizeBytes === 0
          ? undefined
          : log.epochEntries().findLast(({ startOffset }) => startOffset < logEndOffset)
      return [topicId, partition, logStartOffset, logEndOffset, sizeBytes, last?.epoch ?? -1].join(' ')
    })
  return crc32c(new TextEncoder().encode([brokerEpoch, ...lines.sort()].join('\n')))
}
