/**
 * Maps a failed read of a log to a protocol error. The disk's error is logged, because the client only learns
 * that the storage failed. Any error that comes from neither the log nor the disk is a defect. It is
 * rethrown, so that it is logged and handled as one.
 */
import { FileError, type Logger } from '../env/index.ts'
import { ObjectStoreError } from '../env/object-store.ts'
import { LogError } from '../log/log-error.ts'

export function storageErrorOf(
  logger: Logger,
  error: unknown,
): 'OFFSET_OUT_OF_RANGE' | 'NOT_LEADER_OR_FOLLOWER' | 'KAFKA_STORAGE_ERROR' {
  // Do not log this error: tiered storage reports its failures itself.
  if (error instanceof ObjectStoreError) return 'KAFKA_STORAGE_ERROR'
  if (error instanceof LogError) {
    if (error.code === 'LOG_OFFSET_OUT_OF_RANGE') return 'OFFSET_OUT_OF_RANGE'
    // The log was closed or deleted while the request waited: the client looks the partition up again.
    if (error.code === 'LOG_CLOSED') return 'NOT_LEADER_OR_FOLLOWER'
  } else if (!(error instanceof FileError)) throw error
  logger.warn('Cannot read a log', { event: 'log.read_failed', error })
  return 'KAFKA_STORAGE_ERROR'
}
