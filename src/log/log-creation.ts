/**
 * Creates a log whose directory does not exist, without the reads and syncs of recovery.
 *
 * The directory and `partition.metadata` are durable before any other file is created. The empty segment's name becomes durable
 * with the first epoch checkpoint or the first write; if a power cut loses it earlier, recovery creates it again. Control plane.
 */
import type { LogConfig } from './log-config.ts'
import type { LogDependencies } from './log-options.ts'
import { writeTopicId } from './partition-metadata.ts'
import type { RecoveredLog } from './recovery/log-recovery.ts'
import { Segment } from './segment/segment.ts'
import { LeaderEpochCache } from './state/leader-epoch-cache.ts'
import { ProducerState } from './state/producer-state.ts'
import { AbortedTransactions } from './transactions/aborted-transactions.ts'

/** @throws {FileError} */
export async function createEmptyLog(
  ports: LogDependencies,
  config: LogConfig,
  syncParent: () => Promise<void>,
): Promise<RecoveredLog> {
  const { clock, files, directory, topicId } = ports
  await files.makeDirectory(directory)
  await syncParent()
  await writeTopicId(files, directory, topicId)
  const segment = Segment.fresh(ports, 0, config, clock.monotonicMs())
  await (await files.open(segment.path, 'create')).close()
  return {
    segments: [segment],
    logStartOffset: 0,
    logEndOffset: 0,
    epochs: new LeaderEpochCache(),
    epochFile: 'absent',
    transactions: {
      producers: new ProducerState(config.producerCountMax),
      aborted: new AbortedTransactions([]),
      areIndexesStale: false,
    },
    snapshots: [],
    cut: null,
    isIncomplete: false,
  }
}
