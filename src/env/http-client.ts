/** The port for HTTP requests to other services. */

export interface OutgoingHttpRequest {
  readonly method: string
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string | null
  /** A longer response is an error. */
  readonly responseBytesMax: number
  readonly signal: AbortSignal
}

/** Redirects are not followed, since they could take credentials elsewhere. Rejects if there is no complete response. */
export type SendHttp = (
  request: OutgoingHttpRequest,
) => Promise<{ readonly status: number; readonly body: string }>
