/**
 * Recognizes SASL and TLS failures, which only other credentials or certificates can fix. The client never retries
 * them.
 */
import { NetworkError } from '../../env/index.ts'
import { ClientError } from '../client-error.ts'

const SASL_CODES: ReadonlySet<string> = new Set([
  'SASL_AUTHENTICATION_FAILED',
  'UNSUPPORTED_SASL_MECHANISM',
  'ILLEGAL_SASL_STATE',
])

export function isDenial(error: unknown): error is ClientError {
  if (!(error instanceof ClientError)) return false
  return (
    SASL_CODES.has(error.code) ||
    (error.cause instanceof NetworkError && error.cause.code === 'NETWORK_TLS_FAILED')
  )
}
