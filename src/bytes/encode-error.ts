/** The error that every encoder throws when a value does not fit its wire type, which is the caller's fault. */
export class EncodeError extends Error {
  override readonly name = 'EncodeError'
  readonly code = 'ENCODE_FAILED'
}
