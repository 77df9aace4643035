/** The error that a `ByteWriter` throws instead of growing beyond its `sizeMax`. */
export class SizeLimitError extends Error {
  override readonly name = 'SizeLimitError'
  readonly code = 'SIZE_LIMIT_EXCEEDED'

  constructor(sizeMax: number) {
    super(`Cannot encode the message: it exceeds ${sizeMax} bytes`)
  }
}
