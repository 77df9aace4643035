/**
 * What becomes of a partition whose position its leader does not have: records were deleted, the log was cut, the topic is another,
 * or the leader is none any more and does not know.
 *
 * Invariant: nothing is skipped unseen. Either the application is told, or reading goes on where nothing lies in between.
 */
import type { Logger } from '../../env/index.ts'
import type { AssignedPartition } from './assigned-partition.ts'
import { nameOf, UNKNOWN, fetchLocation } from './assigned-partition.ts'
import { ClientError } from '../client-error.ts'
import type { ConsumerConfig } from './consumer-options.ts'

type OnOutOfRange = ConsumerConfig<never, never>['onOutOfRange']

/**
 * How long a position may lie beyond the end of its leader's log before that is an error, in ms. A leader that is cut off from the
 * others does not know that another leads, nor what that one has committed since; and a client that has just come may have heard of
 * the leader from nobody else. The others say who leads as soon as they have elected one.
 */
const BEYOND_END_WAIT_MS = 10_000

/**
 * Whether the leader that refuses the position may lack what was committed elsewhere.
 *
 * @param highWatermark - As it says; -1 if it does not. @param nowMs - On the monotonic clock.
 */
export function mayLagBehind(partition: AssignedPartition, highWatermark: number, nowMs: number): boolean {
  if (highWatermark < 0 || partition.fetchOffset <= highWatermark) return false
  partition.beyondEndSinceMs = Math.min(partition.beyondEndSinceMs, nowMs)
  return nowMs - partition.beyondEndSinceMs < BEYOND_END_WAIT_MS
}

/** The log does not have the offset. @param logStartOffset - Where it begins; -1: unknown. */
export function handleOutOfRange(
  partition: AssignedPartition,
  logStartOffset: number,
  onOutOfRange: OnOutOfRange,
  logger: Logger,
): void {
  partition.highWatermark = UNKNOWN
  const { fetchOffset } = partition
  if (onOutOfRange !== 'error') {
    const fields = {
      topic: partition.topic,
      partition: partition.partition,
      offset: fetchOffset,
      to: onOutOfRange,
    }
    logger.warn('Cannot fetch from the current position: the offset is out of range', {
      event: 'client.offset_out_of_range',
      ...fields,
    })
    partition.seek(onOutOfRange, true)
    return
  }
  const start = logStartOffset >= 0 ? ` (the log starts at ${logStartOffset})` : ''
  partition.error = new ClientError(
    'OFFSET_OUT_OF_RANGE',
    `Cannot read ${nameOf(partition)} at offset ${fetchOffset}: the offset is out of range${start}; seek, or set onOutOfRange`,
    fetchLocation(partition),
  )
}

/** What this consumer read from `endOffset` on is no longer in the log (KIP-320). */
export function handleTruncation(
  partition: AssignedPartition,
  endOffset: number,
  onOutOfRange: OnOutOfRange,
): void {
  partition.highWatermark = UNKNOWN // a log that is cut below what was committed is another one
  if (onOutOfRange !== 'error') {
    partition.seek(Math.min(endOffset, partition.fetchOffset), true)
    return
  }
  partition.error = new ClientError(
    'CLIENT_LOG_TRUNCATED',
    `Cannot read ${nameOf(partition)} at offset ${partition.fetchOffset}: the log was truncated at ${endOffset} and the records read after that are lost; seek to continue`,
    fetchLocation(partition),
  )
}

/** The topic was deleted, and another has its name: all of that is new to this consumer, whatever its offsets are (docs/development/faults.md RP-21). */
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
    partition.endOffset = UNKNOWN // it was that of the other log
    partition.seek('beginning', true)
    return
  }
  partition.error = new ClientError(
    'CLIENT_LOG_TRUNCATED',
    `Cannot read ${nameOf(partition)} at offset ${partition.fetchOffset}: the topic was deleted and recreated; seek to its beginning to continue`,
    fetchLocation(partition),
  )
}
