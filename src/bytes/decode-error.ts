/** The error that every decoder throws for malformed bytes, which are the sender's fault. */
export class DecodeError extends Error {
  override readonly name = 'DecodeError'
  readonly code = 'DECODE_FAILED'
  /** Byte at which decoding stopped, counted from the start of the decoded byte string. */
  readonly position: number

  constructor(message: string, position: number, options?: ErrorOptions) {
    super(message, options)
    this.position = position
  }
}
