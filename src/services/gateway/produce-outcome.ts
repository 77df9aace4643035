/**
 * The outcome of each record of a POST, and the HTTP response that reports all outcomes.
 *
 * Invariant: if the status is not 200, 207 or 504, no record of the request is in the log, and none can be
 * appended later.
 */
import type { PartitionResponse } from '../../broker/produce/pending-produce.ts'
import { errorByCode, type ErrorName } from '../../protocol/errors.ts'
import { parseConflict, parseKeyConflict, parseStaleToken } from '../../records/append-conditions.ts'
import { GatewayError } from './gateway-error.ts'

export type Outcome =
  { readonly partition: number; readonly offset: number; readonly duplicate?: true } | GatewayError

export interface Reply {
  readonly status: number
  readonly json: object
}

const UNCERTAIN: readonly ErrorName[] = [
  'REQUEST_TIMED_OUT',
  'NOT_ENOUGH_REPLICAS_AFTER_APPEND',
  'KAFKA_STORAGE_ERROR',
  'UNKNOWN_SERVER_ERROR',
]
/**
 * Errors that a leader can return both before and after it has appended the batch. The Produce response tells
 * the two cases apart: `logStartOffset` is at least 0 only if the batch was appended. An appended batch may
 * or may not become committed, so its outcome is unknown.
 */
const UNCERTAIN_AFTER_APPEND: readonly ErrorName[] = ['NOT_LEADER_OR_FOLLOWER', 'UNKNOWN_TOPIC_OR_PARTITION']
const CODES: Partial<Record<ErrorName, number>> = {
  TOPIC_AUTHORIZATION_FAILED: 40301,
  MESSAGE_TOO_LARGE: 41302,
  RECORD_LIST_TOO_LARGE: 41302,
}

export function failureOf({
  errorCode,
  errorMessage,
  logStartOffset,
}: Pick<PartitionResponse, 'errorCode' | 'errorMessage' | 'logStartOffset'>): GatewayError {
  const { name, retriable } = errorByCode(errorCode)
  if (UNCERTAIN.includes(name) || (UNCERTAIN_AFTER_APPEND.includes(name) && logStartOffset >= 0))
    return unknownOutcome(name)
  const message = errorMessage ?? `Cannot append the batch: ${name}`
  const isConflict =
    (parseConflict(message) ?? parseKeyConflict(message) ?? parseStaleToken(message)) !== null
  return new GatewayError(isConflict ? 40901 : (CODES[name] ?? (retriable ? 50301 : 42202)), message)
}

export function unknownOutcome(cause: string): GatewayError {
  return new GatewayError(
    50401,
    `Cannot confirm the write: ${cause}. It may have succeeded: only a retry with the same Idempotency-Key is safe`,
  )
}

/**
 * Builds the HTTP response from the outcomes of all records.
 *
 * @param allowsPartialSuccess - True for the REST Proxy's formats, whose clients read each record's outcome. Other senders
 *   would take status 207 for a success, so they get 504.
 */
export function replyOf(outcomes: readonly Outcome[], allowsPartialSuccess: boolean): Reply {
  const offsets = outcomes.map((outcome) =>
    outcome instanceof GatewayError
      ? // `error_code` is as in the REST Proxy: 2 is retriable, 1 is not.
        {
          partition: null,
          offset: null,
          error_code: outcome.status >= 500 ? 2 : 1,
          error: outcome.message,
          status: outcome.status,
        }
      : { ...outcome, error_code: null, error: null },
  )
  const json = { offsets, key_schema_id: null, value_schema_id: null }
  const failures = outcomes.filter((outcome) => outcome instanceof GatewayError)
  const worst = failures.find(({ status }) => status === 504) ?? failures[0]
  if (worst === undefined) return { status: 200, json }
  const status = worst.status !== 504 && failures.length < outcomes.length ? 207 : worst.status
  if (status === 207 && !allowsPartialSuccess) {
    const message = `Cannot write every record, so send the others again; offsets shows which are stored: ${worst.message}`
    return { status: 504, json: { error_code: 50401, message, ...json } }
  }
  return { status, json: { error_code: worst.code, message: worst.message, ...json } }
}
