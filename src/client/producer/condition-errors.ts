/** The errors of a send with an expected offset or a fencing token. Each means that its records were not written. */
import { parseConflict, parseStaleToken } from '../../records/append-conditions.ts'
import { ClientError, locationOf } from '../client-error.ts'
import { describeBatch } from './delivery-errors.ts'
import type { ProducerBatch } from './producer-batch.ts'

/** The partition did not end at the expected offset, and nothing was written. Its `code` is `INVALID_RECORD`. */
export class OffsetConflictError extends ClientError {
  /** The offset that the next record would have got. All records below it are committed. */
  readonly currentOffset: number

  /** @hidden */
  constructor(batch: ProducerBatch, cause: string, currentOffset: number) {
    super('INVALID_RECORD', `Cannot write ${describeBatch(batch)}: ${cause}`, locationOf(batch))
    this.currentOffset = currentOffset
  }
}

/** The token does not belong to the holder of the topic's lock, and nothing was written. Its `code` is `INVALID_RECORD`. */
export class FencedError extends ClientError {
  /** The refused token. */
  readonly token: number

  /** @hidden */
  constructor(batch: ProducerBatch, token: number) {
    const message = `Cannot write ${describeBatch(batch)}: token ${token} does not hold the topic's lock; stop writing, and acquire the lock again`
    super('INVALID_RECORD', message, locationOf(batch))
    this.token = token
  }
}

/** @returns Null unless the broker's message refuses a condition. */
export function conditionError(
  batch: ProducerBatch,
  message: string | null,
  isIdempotent: boolean,
): ClientError | null {
  const conflict = parseConflict(message ?? '')
  if (conflict !== null) {
    const { expectedOffset, currentOffset } = conflict
    const cause = `expected offset ${expectedOffset}, but the partition is at ${currentOffset}`
    const error = new OffsetConflictError(batch, cause, currentOffset)
    // The leader recognizes an idempotent batch in its log, so a taken offset is another writer's.
    return isIdempotent && currentOffset > expectedOffset ? error : unlessInDoubt(batch, error)
  }
  const token = parseStaleToken(message ?? '')
  return token === null ? null : unlessInDoubt(batch, new FencedError(batch, token))
}

/** The error of a batch that was not sent again, because the one at whose end it was to be appended has failed. */
export function successorError(batch: ProducerBatch, cause: Error): Error {
  const reason = `it expected to follow a write that has failed`
  if (cause instanceof OffsetConflictError) return new OffsetConflictError(batch, reason, cause.currentOffset)
  if (cause instanceof FencedError) return new FencedError(batch, cause.token)
  const message = `Cannot write ${describeBatch(batch)}: ${reason}. ${cause.message}`
  return new ClientError('CLIENT_ABORTED', message, { cause, ...locationOf(batch) })
}

function unlessInDoubt(batch: ProducerBatch, cause: ClientError): ClientError {
  if (!batch.mayBeInLog) return cause
  const message = `Cannot confirm the write of ${describeBatch(batch)}: a response was lost, and the retry was refused. ${cause.message}`
  return new ClientError('CLIENT_DELIVERY_UNKNOWN', message, { cause, ...locationOf(batch) })
}
