/** The error with which a handler rejects a record. */
import { brandErrorClass } from '../../base/error-brand.ts'

/**
 * Throw this error from a handler if a retry is futile. The record then goes to the dead-letter topic. Without a
 * dead-letter topic, a queue drops the record, and a consumer group does not advance past the record. If the group's
 * `run` has retry options but no finite `deliveryLimit`, it keeps retrying the record. Otherwise `run` rejects.
 */
export class RejectError extends Error {
  static {
    brandErrorClass(this, 'RejectError')
  }

  override readonly name = 'RejectError'
}
