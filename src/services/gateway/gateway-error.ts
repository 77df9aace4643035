/**
 * The error for a request that the gateway rejects. The message never quotes a value from the query string,
 * because the value may be a token.
 */
export class GatewayError extends Error {
  override readonly name = 'GatewayError'
  /** The error code, in the format of the Confluent REST Proxy: the HTTP status followed by two more digits. */
  readonly code: number

  constructor(code: number, message: string) {
    super(message)
    this.code = code
  }

  get status(): number {
    return Math.floor(this.code / 100)
  }
}

export function badRequest(cause: string): GatewayError {
  return new GatewayError(40001, `Cannot read the request: ${cause}`)
}

export function unavailable(cause: string): GatewayError {
  return new GatewayError(50301, `Cannot serve the request: ${cause}. Retry later`)
}
