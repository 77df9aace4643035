/** A request that the gateway rejects. Its message never quotes a value of the query, which may be a token. */
export class GatewayError extends Error {
  override readonly name = 'GatewayError'
  /** As in the REST Proxy: the HTTP status and two more digits. */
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
