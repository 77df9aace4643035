/**
 * Validates the acknowledgement batches of ShareFetch and ShareAcknowledge, and splits them into offset ranges that each have one
 * acknowledgement type.
 */
import {
  ACKNOWLEDGE_TYPES,
  ATTEMPT_USES,
  REASON_LENGTH_MAX,
  RETRY_AFTER_MS_MAX,
} from '../../../protocol/messages/share-acknowledge.ts'
import type { ErrorName } from '../../../protocol/errors.ts'
import type { OffsetSpan } from '../../../queue-model/record-ranges.ts'

export interface AcknowledgementBatch {
  readonly firstOffset: number
  readonly lastOffset: number
  readonly acknowledgeTypes: readonly number[]
  readonly reason?: string
  readonly isUnstarted?: boolean
  readonly retryAfterMs?: number
  readonly attemptUse?: number
  readonly stackId?: number
  readonly stack?: string
  readonly deliveryCount?: number
}

export interface Acknowledgement extends OffsetSpan {
  readonly type: number
  readonly reason: string
  readonly isUnstarted: boolean
  /** The delay before the record is retried, in ms. Negative means the queue's backoff. */
  readonly retryAfterMs: number
  /** See `ATTEMPT_USES`. */
  readonly attemptUse: number
  /** The delivery that is meant, or 0. A release that is sent again may find its record locked anew for the same member. */
  readonly deliveryCount: number
}

export interface ShareFailure {
  readonly error: ErrorName
  readonly message: string | null
}

export function cannotAcknowledge(error: ErrorName, cause: string): ShareFailure {
  return { error, message: `Cannot acknowledge the records: ${cause}` }
}

/** Validates acknowledgement batches, without regard to the state of their records. */
export function findBatchFailure(
  batches: readonly AcknowledgementBatch[],
  isRenewAck: boolean,
): ShareFailure | null {
  const invalid = (cause: string): ShareFailure => cannotAcknowledge('INVALID_REQUEST', cause)
  let previousLastOffset = -1
  for (const { firstOffset, lastOffset, acknowledgeTypes: types } of batches) {
    if (firstOffset > lastOffset)
      return invalid(`first offset ${firstOffset} is after last offset ${lastOffset}`)
    // Batches that overlap by exactly one offset pass this check, as in Kafka. The delivery window rejects them later.
    if (firstOffset < previousLastOffset) return invalid('the batches overlap or are not in ascending order')
    if (types.length !== 1 && types.length !== lastOffset - firstOffset + 1)
      return invalid('a batch needs one acknowledge type, or one for each offset')
    for (const type of types) {
      if (type < ACKNOWLEDGE_TYPES.gap || type > ACKNOWLEDGE_TYPES.renew)
        return invalid(`acknowledge type ${type} does not exist`)
      if (type === ACKNOWLEDGE_TYPES.renew && !isRenewAck) return invalid('a renewal needs isRenewAck')
    }
    previousLastOffset = lastOffset
  }
  return null
}

/** Splits a valid batch into runs of one type, without the offsets below `fromOffset`. */
export function runsOf(batch: AcknowledgementBatch, fromOffset: number): Acknowledgement[] {
  const { firstOffset, lastOffset, acknowledgeTypes: types, isUnstarted = false, deliveryCount = 0 } = batch
  const reason = batch.reason?.slice(0, REASON_LENGTH_MAX) ?? ''
  const retryAfterMs = Math.min(batch.retryAfterMs ?? -1, RETRY_AFTER_MS_MAX)
  const details = {
    reason,
    isUnstarted,
    retryAfterMs,
    deliveryCount,
    attemptUse: batch.attemptUse ?? ATTEMPT_USES.counted,
  }
  let startOffset = Math.max(firstOffset, fromOffset)
  if (types.length === 1) return [{ startOffset, endOffset: lastOffset + 1, type: types[0]!, ...details }]
  const runs: Acknowledgement[] = []
  for (let offset = startOffset; offset <= lastOffset; offset++) {
    const type = types[offset - firstOffset]!
    if (type === types[offset - firstOffset + 1]) continue
    runs.push({ startOffset, endOffset: offset + 1, type, ...details })
    startOffset = offset + 1
  }
  return runs
}
