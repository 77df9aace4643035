/** The error with which a queue's handler rejects a record. */

/** Throw it from a queue's handler if a retry is futile. The record goes to the dead-letter topic, or is dropped without one. */
export class RejectError extends Error {
  override readonly name = 'RejectError'
}
