/**
 * Handles a fetch offset that is not in the leader's log, according to `onOutOfRange`. The possible causes are that
 * records were deleted, that the log was truncated, that the topic was recreated, or that the broker does not know yet
 * that it is no longer the leader.
 *
 * Invariant: no record is skipped silently. Either the application gets an error or a warning, or reading resumes at an
 * offset that skips nothing.
 */
import type { Logger } from '../../env/index.ts'
import { UNKNOWN, fetchLocation, type AssignedPartition } from './assigned-partition.ts'
import { ClientError } from '../client-error.ts'
import { nameOf } from '../cluster/leader-calls.ts'
import type { ConsumerConfig } from './consumer-options.ts'

type OnOutOfRange = ConsumerConfig<never, never>['onOutOfRange']

/**
 * How long the consumer retries a fetch offset that is beyond the leader's high watermark, in ms. After that, the
 * offset counts as out of range.
 *
 * The offset may be valid. A leader that is cut off from the cluster does not know that a new leader has committed more
 * records. A client that has just started may have its metadata only from that old leader. The wait lets the client
 * learn of the new leader from the other brokers.
 */
const BEYOND_END_WAIT_MS = 10_000

/**
 * Whether OFFSET_OUT_OF_RANGE may come from an outdated leader that lacks committed records, and so should be retried.
 *
 * @param highWatermark - The high watermark in the response; -1 if it has none.
 * @param nowMs - The current time, on the monotonic clock.
 */
export function mayLagBehind(partition: AssignedPartition, highWatermark: number, nowMs: number): boolean {
  if (highWatermark < 0 || partition.fetchOffset <= highWatermark) return false
  partition.beyondEndSinceMs = Math.min(partition.beyondEndSinceMs, nowMs)
  return nowMs - partition.beyondEndSinceMs < BEYOND_END_WAIT_MS
}

/**
 * Handles OFFSET_OUT_OF_RANGE: resets the position, or stops the partition with an error.
 *
 * @param logStartOffset - The log start offset in the response; -1 if it is unknown.
 */
export function handleOutOfRange(
  partition: AssignedPartition,
  logStartOffset: number,
  onOutOfRange: OnOutOfRange,
  logger: Logger,
): void {
  partition.highWatermark = UNKNOWN
  if (onOutOfRange !== 'error') {
    logger.warn('Cannot fetch from the current position: the offset is out of range', {
      event: 'client.offset_out_of_range',
      ...fetchLocation(partition),
      to: onOutOfRange,
    })
    partition.seek(onOutOfRange, true)
    return
  }
  const start = logStartOffset >= 0 ? ` (the log starts at ${logStartOffset})` : ''
  stop(partition, 'OFFSET_OUT_OF_RANGE', `the offset is out of range${start}; seek, or set onOutOfRange`)
}

/**
 * Handles log truncation (KIP-320): the records that the consumer has read from `endOffset` on are no longer in the
 * log. It seeks back to `endOffset`, or stops the partition with an error. A seek discards the prefetched and unfinished
 * records, so it goes further back if those begin below `endOffset`.
 */
export function handleTruncation(
  partition: AssignedPartition,
  endOffset: number,
  onOutOfRange: OnOutOfRange,
): void {
  // Committed records were truncated, so the old high watermark no longer applies.
  partition.highWatermark = UNKNOWN
  if (onOutOfRange !== 'error') {
    const unfinishedOffset = partition.taken?.findOldest()?.offset ?? partition.inFlightOffset
    partition.seek(Math.min(endOffset, unfinishedOffset, partition.position), true)
    return
  }
  const cause = `the log was truncated at ${endOffset} and the records read after that are lost; seek to continue`
  stop(partition, 'CLIENT_LOG_TRUNCATED', cause)
}

/**
 * Handles a topic that was deleted and recreated under the same name. All of its records are new to the consumer,
 * regardless of their offsets. It seeks to the beginning, or stops the partition with an error
 * (docs/development/faults.md RP-21).
 */
export function handleTopicRecreated(
  partition: AssignedPartition,
  onOutOfRange: OnOutOfRange,
  logger: Logger,
): void {
  partition.highWatermark = UNKNOWN
  if (onOutOfRange !== 'error') {
    const fields = { topic: partition.topic, partition: partition.partition }
    logger.warn('A topic was deleted and recreated; reading it from the beginning', {
      event: 'client.topic_recreated',
      ...fields,
    })
    partition.endOffset = UNKNOWN // The end offset for `untilEnd` belonged to the deleted topic.
    partition.seek('beginning', true)
    return
  }
  const cause = 'the topic was deleted and recreated; seek to its beginning to continue'
  stop(partition, 'CLIENT_LOG_TRUNCATED', cause)
}

function stop(partition: AssignedPartition, code: ClientError['code'], cause: string): void {
  const message = `Cannot read ${nameOf(partition)} at offset ${partition.fetchOffset}: ${cause}`
  partition.error = new ClientError(code, message, fetchLocation(partition))
}
