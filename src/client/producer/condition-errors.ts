/** The errors of a send with a condition. Each means that its records were not written. */
import { brandErrorClass } from '../../base/error-brand.ts'
import {
  PLACEMENT_REFUSED,
  parseConflict,
  parseKeyConflict,
  parseStaleToken,
} from '../../records/append-conditions.ts'
import { ClientError, locationOf } from '../client-error.ts'
import { describeBatch } from './delivery-errors.ts'
import type { PartitionAnswer } from './produce-request.ts'
import type { ProducerBatch } from './producer-batch.ts'

type Records = Pick<ProducerBatch, 'topic' | 'partition' | 'recordCount'>

/** The partition did not end at the expected offset, and nothing was written. Its `code` is `INVALID_RECORD`. */
export class OffsetConflictError extends ClientError {
  static {
    brandErrorClass(this, 'OffsetConflictError')
  }

  /** The offset that the next record would have got. All records below it are committed. */
  readonly currentOffset: number

  /** @hidden */
  constructor(batch: Records, cause: string, currentOffset: number) {
    super('INVALID_RECORD', `Cannot write ${describeBatch(batch)}: ${cause}`, locationOf(batch))
    this.currentOffset = currentOffset
  }
}

/**
 * The key has, or may have, a record at or after `keyUnchangedSince`, and nothing was written. Its `code` is `INVALID_RECORD`.
 */
export class KeyConflictError extends ClientError {
  static {
    brandErrorClass(this, 'KeyConflictError')
  }

  /** Read the records below this offset, which are committed, decide again, and send with a `keyUnchangedSince` of at least this. */
  readonly retryOffset: number
  /**
   * True if the leader cannot determine the key's state, so the key may be unchanged or new. False if the key has such
   * a record.
   */
  readonly isUncertain?: boolean

  /** @hidden */
  constructor(batch: Records, retryOffset: number, isUncertain = true) {
    const cause = isUncertain
      ? 'it is uncertain whether the key has changed since keyUnchangedSince, because the leader cannot check that offset'
      : 'the key has changed since keyUnchangedSince'
    const message = `Cannot write ${describeBatch(batch)}: ${cause}. Read up to offset ${retryOffset}, and try again from there`
    super('INVALID_RECORD', message, locationOf(batch))
    this.retryOffset = retryOffset
    this.isUncertain = isUncertain
  }
}

/** The token does not belong to the holder of the topic's lock, and nothing was written. Its `code` is `INVALID_RECORD`. */
export class FencedError extends ClientError {
  static {
    brandErrorClass(this, 'FencedError')
  }

  /** The rejected token. */
  readonly token: number

  /** @hidden */
  constructor(batch: Records, token: number) {
    const message = `Cannot write ${describeBatch(batch)}: token ${token} does not hold the topic's lock; stop writing, and acquire the lock again`
    super('INVALID_RECORD', message, locationOf(batch))
    this.token = token
  }
}

/** @returns Null unless the broker's message reports a failed condition. */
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
    // With idempotence, a log end beyond the expected offset proves that another writer took the offset: the leader would have
    // recognized this batch if it were already in the log.
    return isIdempotent && currentOffset > expectedOffset ? error : unlessInDoubt(batch, error)
  }
  const keyConflict = parseKeyConflict(message ?? '')
  if (keyConflict !== null) {
    const error = new KeyConflictError(batch, keyConflict.retryOffset, !keyConflict.isCertain)
    // A key conflict that the leader is certain of also rejects any attempt that is still in transit. After an uncertain
    // conflict, such an attempt may still succeed on a leader that knows more keys.
    return isIdempotent && keyConflict.isCertain ? error : unlessInDoubt(batch, error)
  }
  const token = parseStaleToken(message ?? '')
  return token === null ? null : unlessInDoubt(batch, new FencedError(batch, token))
}

/**
 * The records that an error response names. A response lists only a limited number; the rest are named when they are sent
 * again.
 */
export function findRefusedRecords(
  firstIndex: number,
  { recordErrors }: PartitionAnswer,
  recordCount: number,
): Set<number> {
  const indexes = [firstIndex, ...recordErrors.map(({ batchIndex }) => batchIndex)]
  return new Set(indexes.filter((index) => index >= 0 && index < recordCount))
}

/** The error for a batch that is not sent again, because it expected to be appended directly after a batch that has failed. */
export function successorError(batch: Records, cause: Error): Error {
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

/** Whether a batch was refused for a key in the wrong partition, as when partitions were added that the client has not seen yet. */
export function isMisplaced(error: unknown): boolean {
  return (
    error instanceof ClientError &&
    error.code === 'INVALID_RECORD' &&
    error.message.includes(PLACEMENT_REFUSED)
  )
}
