/**
 * Verifies the segments of one replica and decides what to do about corruption (docs/development/faults.md D11). Control plane.
 *
 *   another replica has the lost batches      ──►  the segment is repaired; leader and ISR do not change
 *   its batches differ, and its log is valid  ──►  the whole replica is fetched again, as after a failed read
 *   otherwise                                 ──►  nothing is changed, and the caller tries again later
 */
import { FileError, type Logger } from '../../env/index.ts'
import { LogError } from '../../log/log-error.ts'
import type { SegmentFault } from '../../log/scrub/log-scrub.ts'
import { ScrubInterrupted, type Throttle } from '../../log/scrub/segment-cursor.ts'
import type { RepairSource } from '../../log/scrub/segment-repair.ts'
import type { Segment } from '../../log/segment/segment.ts'
import type { Partition } from '../../replication/partition.ts'
import type { RemoteReplica } from './replica-reads.ts'
import type { ScrubCounters } from './scrub-metrics.ts'

export interface PartitionScrubPorts {
  readonly logger: Logger
  readonly throttle: Throttle
  readonly counters: ScrubCounters
  /** The other replicas that can be read now. */
  readonly replicasOf: (partition: Partition) => readonly RemoteReplica[]
}

/**
 * @param scope - `faults` looks only at the segments that are known to be corrupt.
 * @returns Whether every segment in the scope is valid now.
 */
export async function scrubPartition(
  ports: PartitionScrubPorts,
  partition: Partition,
  scope: 'all' | 'faults',
): Promise<boolean> {
  const { scrub } = partition.log
  const known = new Set(scrub.faults.map(({ segment }) => segment))
  let isValid = true
  let hasRepaired = false
  for (const segment of scope === 'all' ? scrub.segments : known) {
    const outcome = await scrubSegment(ports, partition, segment, known.has(segment))
    isValid &&= outcome !== 'unknown' && outcome !== 'corrupt'
    hasRepaired ||= outcome === 'repaired'
  }
  if (scope === 'all' && isValid && hasRepaired) scrub.markRepaired()
  return isValid
}

async function scrubSegment(
  ports: PartitionScrubPorts,
  partition: Partition,
  segment: Segment,
  isKnownCorrupt: boolean,
): Promise<'valid' | 'repaired' | 'corrupt' | 'deleted' | 'unknown'> {
  const { logger, throttle, counters } = ports
  const { scrub } = partition.log
  const fields = { topic: partition.topic, partition: partition.index, path: segment.path }
  try {
    const fault = await scrub.verify(segment, throttle)
    if (fault === null) return 'valid'
    if (!isKnownCorrupt) {
      counters.corruptCount++
      const { offset, error } = fault
      logger.error('Cannot verify a segment: it is corrupt', {
        event: 'scrub.corrupt',
        ...fields,
        offset,
        error,
      })
    }
    return (await repair(ports, partition, fault)) ? 'repaired' : 'corrupt'
  } catch (error) {
    // Compaction or deletion interrupted the scrub. That is harmless: compaction verifies the batches that it rewrites, and
    // deleted batches no longer matter.
    if (error instanceof ScrubInterrupted) return scrub.segments.includes(segment) ? 'unknown' : 'deleted'
    if (!(error instanceof FileError || error instanceof LogError)) throw error
    logger.warn('Cannot scrub a segment; retrying later', { event: 'scrub.failed', ...fields, error })
    return 'unknown'
  }
}

async function repair(
  ports: PartitionScrubPorts,
  partition: Partition,
  fault: SegmentFault,
): Promise<boolean> {
  const { logger, throttle, counters } = ports
  const { scrub } = partition.log
  const fields = { topic: partition.topic, partition: partition.index, path: fault.segment.path }
  const replicas = ports.replicasOf(partition)
  const sources = replicas.map(
    (replica): RepairSource =>
      (offset, signal) =>
        replica.read(offset, signal),
  )
  const result = await scrub.repair(fault, sources, throttle)
  if (result.kind === 'repaired') {
    counters.repairedCount++
    logger.warn('Repaired a corrupt segment from another replica', {
      event: 'scrub.repaired',
      ...fields,
      batches: result.batchCount,
    })
    return true
  }
  // Replace the whole replica if the batches differ, or if the damage is below the log start offset, where the other replicas may
  // no longer have the records.
  const mayReplace = result.kind === 'different' || result.offset < partition.log.logStartOffset
  for (const replica of mayReplace ? replicas : []) {
    const isInSync = (): boolean => partition.isr.includes(replica.brokerId)
    if (!isInSync() || !(await replica.isComplete(throttle)) || !isInSync()) continue
    logger.warn('Cannot repair a segment in place: the other replicas differ; fetching the whole log again', {
      event: 'scrub.replacing',
      ...fields,
      verifiedBroker: replica.brokerId,
    })
    scrub.replaceLog(fault)
    return false
  }
  logger.error(
    'Cannot repair a corrupt segment: no replica provided a valid copy; keeping it and retrying later',
    {
      event: 'scrub.unrepaired',
      ...fields,
      offset: result.offset,
      replicas: replicas.length,
    },
  )
  return false
}
