/**
 * Maps the error code of a Produce response to the outcome of a batch. These are pure functions, because the guarantee
 * "once and in order" depends on interpreting the codes correctly.
 */
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'

export type ProduceOutcome =
  /** In the log. */
  | { readonly kind: 'written' }
  /** The batch exceeds a size limit of the topic. */
  | { readonly kind: 'too-large' }
  /** The sequence does not fit what the broker knows of the producer. */
  | { readonly kind: 'out-of-order' }
  /** The broker knows a later epoch of the producer. */
  | { readonly kind: 'fenced' }
  | { readonly kind: 'retriable'; readonly mayBeInLog: boolean; readonly isAboutLeader: boolean }
  | { readonly kind: 'final'; readonly mayBeInLog: boolean }

/**
 * The errors after which this attempt of the batch is certainly not in the log. Any other error may follow the append.
 * A leader that loses its role or its disk, or times out, while it waits for replicas responds with
 * NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR or REQUEST_TIMED_OUT for records that may well survive.
 */
const NOT_IN_LOG: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'CORRUPT_MESSAGE',
  'INVALID_RECORD',
  'INVALID_REQUIRED_ACKS',
  'INVALID_TIMESTAMP',
  'INVALID_TOPIC_EXCEPTION',
  'INVALID_TXN_STATE',
  'LEADER_NOT_AVAILABLE',
  'NOT_ENOUGH_REPLICAS',
  'POLICY_VIOLATION',
  'TOPIC_AUTHORIZATION_FAILED',
  'CLUSTER_AUTHORIZATION_FAILED',
  'UNSUPPORTED_COMPRESSION_TYPE',
  'UNSUPPORTED_FOR_MESSAGE_FORMAT',
])

/** The errors after which the client looks up the partition's leader again. */
const ABOUT_LEADER: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'FENCED_LEADER_EPOCH',
  'KAFKA_STORAGE_ERROR',
  'LEADER_NOT_AVAILABLE',
  'NOT_LEADER_OR_FOLLOWER',
  'REPLICA_NOT_AVAILABLE',
  'UNKNOWN_LEADER_EPOCH',
  'UNKNOWN_TOPIC_ID',
  'INCONSISTENT_TOPIC_ID',
  'UNKNOWN_TOPIC_OR_PARTITION',
])

/**
 * The errors of a leader that is cut off from its followers. It may have been replaced without knowing it, and would
 * keep returning these errors to every retry.
 */
const MAY_BE_CUT_OFF: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'NOT_ENOUGH_REPLICAS',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'REQUEST_TIMED_OUT',
])

export function produceOutcome(errorCode: number): ProduceOutcome {
  const { name, retriable } = errorByCode(errorCode)
  switch (name) {
    case 'NONE':
    case 'DUPLICATE_SEQUENCE_NUMBER': // The batch was written earlier, too long ago for the broker to report its offset.
      return { kind: 'written' }
    case 'MESSAGE_TOO_LARGE':
    case 'RECORD_LIST_TOO_LARGE':
      return { kind: 'too-large' }
    case 'OUT_OF_ORDER_SEQUENCE_NUMBER':
    case 'UNKNOWN_PRODUCER_ID':
      return { kind: 'out-of-order' }
    case 'INVALID_PRODUCER_EPOCH':
    case 'PRODUCER_FENCED':
      return { kind: 'fenced' }
    default: {
      const mayBeInLog = !NOT_IN_LOG.has(name)
      return retriable
        ? {
            kind: 'retriable',
            mayBeInLog,
            isAboutLeader: isAboutLeader(errorCode) || MAY_BE_CUT_OFF.has(name),
          }
        : { kind: 'final', mayBeInLog }
    }
  }
}

/** Whether the error of a Produce or Fetch response means that the request went to the wrong broker. */
export function isAboutLeader(errorCode: number): boolean {
  return ABOUT_LEADER.has(errorByCode(errorCode).name)
}
