/** The error with which a handler rejects a record. */
import { brandErrorClass } from '../base/error-brand.ts'

/**
 * Throw this error from a handler if retrying the record is futile. The record then goes to the dead-letter topic. If
 * there is no dead-letter topic:
 * - A queue drops the record.
 * - A consumer group's `run` keeps retrying the record, if `run` has retry options but no finite `deliveryLimit`.
 * - Any other `run` of a consumer group rejects. The group does not advance past the record.
 */
export class RejectError extends Error {
  static {
    brandErrorClass(this, 'RejectError')
  }

  override readonly name = 'RejectError'
}
