/** Why a leader rejects a produced batch. Plain data, so that it can come from another thread. */

export type ProduceFault =
  | 'CORRUPT_MESSAGE'
  | 'INVALID_RECORD'
  | 'MESSAGE_TOO_LARGE'
  | 'INVALID_TIMESTAMP'
  | 'UNSUPPORTED_COMPRESSION_TYPE'
  | 'NOT_ENOUGH_REPLICAS'

/** The most record errors per batch and per response. A small compressed batch can hold millions of invalid records. */
export const RECORD_ERRORS_MAX = 10_000

/** An entry of `record_errors` (KIP-467). */
export interface InvalidRecord {
  readonly batchIndex: number
  readonly batchIndexErrorMessage: string
}

export interface BatchRejection {
  readonly kind: 'invalid'
  readonly error: ProduceFault
  readonly message: string
  /** Empty when the batch is invalid as a whole. */
  readonly recordErrors: readonly InvalidRecord[]
  /**
   * Whether a record has a schema ID that the topic's known schemas do not include. The batch may be accepted once that list is
   * refreshed.
   */
  readonly hasUnknownSchemaId?: boolean
}

export function reject(
  error: ProduceFault,
  cause: string,
  recordErrors: readonly InvalidRecord[] = [],
): BatchRejection {
  return { kind: 'invalid', error, message: `Cannot append the batch: ${cause}`, recordErrors }
}
