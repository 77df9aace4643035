/**
 * Maps a failed write to a coordinator's log to the error for the client. The mapping is Kafka's, so that
 * clients react as they do with Kafka. The error nearly always makes them look for the coordinator again.
 */
import type { ErrorName } from '../protocol/errors.ts'
import { CoordinatorFailure } from './shard-context.ts'

/** @param error - Why the log rejected the write, or cannot confirm that it is committed. */
export function writeFailure(error: ErrorName, message: string): CoordinatorFailure {
  return new CoordinatorFailure(coordinatorError(error), message)
}

function coordinatorError(error: ErrorName): ErrorName {
  switch (error) {
    case 'UNKNOWN_TOPIC_OR_PARTITION':
    case 'NOT_ENOUGH_REPLICAS':
    case 'NOT_ENOUGH_REPLICAS_AFTER_APPEND':
    case 'REQUEST_TIMED_OUT':
      return 'COORDINATOR_NOT_AVAILABLE'
    case 'NOT_LEADER_OR_FOLLOWER':
    case 'KAFKA_STORAGE_ERROR':
      return 'NOT_COORDINATOR'
    case 'INVALID_PRODUCER_EPOCH':
    case 'INVALID_TXN_STATE':
    case 'TRANSACTION_COORDINATOR_FENCED':
      return error
    default:
      return 'UNKNOWN_SERVER_ERROR'
  }
}
