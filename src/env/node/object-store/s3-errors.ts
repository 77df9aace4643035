/**
 * What failures of S3 requests mean in terms of the object store port.
 *
 * The SDK's errors are never kept as a cause: they hold the signed request, including the session token.
 */
import type { ObjectStoreErrorCode } from '../../object-store.ts'
import { errnoOf } from '../file-errors.ts'

/** The length to which a store's own error text is truncated. */
const DETAIL_LENGTH_MAX = 200
const CHECK_ENDPOINT = 'Check that the endpoint is that of an S3 API'
const BAD_CREDENTIALS = ['InvalidAccessKeyId', 'SignatureDoesNotMatch', 'InvalidToken', 'InvalidSecurity']
const EXPIRED_CREDENTIALS = ['ExpiredToken', 'TokenRefreshRequired']
const WRONG_REGION = ['PermanentRedirect', 'AuthorizationHeaderMalformed', 'InvalidRegion']
const TRANSIENT = [
  'SlowDown',
  'InternalError',
  'ServiceUnavailable',
  'RequestTimeout',
  'BadDigest',
  'XAmzContentChecksumMismatch',
]
const TRANSIENT_STATUSES = [408, 409, 429, 500, 502, 503, 504]
/** The error codes of a dropped connection. They are retried, because the store may have closed a reused connection. */
const CUT = ['ECONNRESET', 'EPIPE', 'ERR_STREAM_PREMATURE_CLOSE']

export class S3Failure extends Error {
  override readonly name = 'S3Failure'
  readonly code: ObjectStoreErrorCode
  /** Whether another attempt within the same call is worthwhile. */
  readonly isTransient: boolean

  constructor(code: ObjectStoreErrorCode, reason: string, isTransient = false) {
    super(reason)
    this.code = code
    this.isTransient = isTransient
  }
}

export interface S3Target {
  readonly bucket: string
  /** The endpoint, as error messages show it. */
  readonly endpoint: string
  /** Credentials that must be removed from error messages. */
  readonly secrets: readonly (string | undefined)[]
}

/** An error response, or the entry for one key in the response to DeleteObjects. */
export interface S3Refusal {
  readonly status: number
  readonly name: string
  readonly message: string
  readonly region?: string | undefined
}

export function toS3Failure(error: unknown, target: S3Target): S3Failure {
  if (error instanceof S3Failure) return error
  const refusal = findRefusal(error)
  if (refusal !== null) return explainRefusal(refusal, target)
  const errno = errnoOf(error)
  const { endpoint } = target
  if (CUT.includes(errno))
    return new S3Failure('STORE_UNAVAILABLE', `the connection to ${endpoint} was cut (${errno})`, true)
  const detail = clean(textAt(error, 'message') || errno, target)
  if (textAt(error, '$metadata', 'httpStatusCode') !== '') return invalidResponse(detail)
  const remedy = /CERT|SELF_SIGNED|UNABLE_TO_VERIFY/.test(errno)
    ? 'Check its certificate; NODE_EXTRA_CA_CERTS adds a private CA'
    : 'Check the endpoint and the network'
  return new S3Failure('STORE_UNAVAILABLE', `${endpoint} is unreachable (${detail}). ${remedy}`)
}

/** @returns Null unless the store answered with an error status. */
export function findRefusal(error: unknown): S3Refusal | null {
  const status = Number(textAt(error, '$metadata', 'httpStatusCode'))
  if (!(status >= 300) || CUT.includes(errnoOf(error))) return null
  const region = textAt(error, '$response', 'headers', 'x-amz-bucket-region') || textAt(error, 'Region')
  return { status, name: textAt(error, 'name'), message: textAt(error, 'message'), region }
}

export function explainRefusal(refusal: S3Refusal, target: S3Target): S3Failure {
  const { status, name, message, region } = refusal
  if (name === 'NoSuchKey') return new S3Failure('OBJECT_NOT_FOUND', 'the object does not exist')
  if (status === 412) return new S3Failure('OBJECT_EXISTS', 'the object exists')
  if (name === 'NoSuchBucket') {
    const reason = `the bucket ${target.bucket} does not exist at ${target.endpoint}`
    return new S3Failure('STORE_NOT_FOUND', `${reason}. Create it or correct the URL`)
  }
  if (name === 'RequestTimeTooSkewed') {
    // Treat a clock skew error as transient, because the SDK signs the next attempt with the store's time.
    const reason = "this machine's clock differs too much from the store's. Synchronize the clocks"
    return new S3Failure('STORE_UNAVAILABLE', reason, true)
  }
  if (status === 301 || (WRONG_REGION.includes(name) && (region || /region/i.test(message)))) {
    const remedy = region ? `Set the region to ${clean(region, target)}` : 'Correct the region or endpoint'
    return new S3Failure('STORE_NOT_FOUND', `the bucket ${target.bucket} is in another region. ${remedy}`)
  }
  if (BAD_CREDENTIALS.includes(name)) {
    const reason = `the store rejected the credentials (${name}). Check the access key ID and the secret key`
    return new S3Failure('STORE_DENIED', reason)
  }
  if (EXPIRED_CREDENTIALS.includes(name))
    return new S3Failure('STORE_DENIED', 'the credentials have expired. Renew them', true)
  const detail = clean(`${name}: ${message}`, target)
  if (status === 401 || status === 403 || name === 'AccessDenied') {
    const remedy = 'The credentials need s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket'
    // Retry AccessDenied: MinIO can also return it for a write that races with the removal of the last other object under its prefix.
    return new S3Failure('STORE_DENIED', `access is denied (${detail}). ${remedy}`, name === 'AccessDenied')
  }
  const reason = `${target.endpoint} answered ${status} (${detail})`
  if (TRANSIENT.includes(name) || TRANSIENT_STATUSES.includes(status))
    return new S3Failure('STORE_UNAVAILABLE', reason, true)
  return new S3Failure('STORE_UNAVAILABLE', status === 404 ? `${reason}. ${CHECK_ENDPOINT}` : reason)
}

export function invalidResponse(detail: string): S3Failure {
  return new S3Failure('STORE_UNAVAILABLE', `the response is invalid (${detail}). ${CHECK_ENDPOINT}`, true)
}

/** Describes a failure to obtain credentials. It names only the kind of error, whose message may quote the output of a credential process. */
export function credentialsFailure(error: unknown): S3Failure {
  const errno = errnoOf(error)
  if (errno !== '' || Number(textAt(error, '$metadata', 'httpStatusCode')) >= 500) {
    const reason = `the source of the credentials failed (${errno || textAt(error, 'name')})`
    return new S3Failure('STORE_UNAVAILABLE', `${reason}. Check the network`, true)
  }
  const remedy = 'Set an access key ID and a secret key, or provide an AWS profile or role'
  return new S3Failure('STORE_DENIED', `no credentials were found (${textAt(error, 'name')}). ${remedy}`)
}

function clean(text: string, { secrets }: S3Target): string {
  let cleaned = text
  for (const secret of secrets) if (secret) cleaned = cleaned.replaceAll(secret, '[hidden]')
  return cleaned.slice(0, DETAIL_LENGTH_MAX).replace(/[\p{C}\s]+/gu, ' ')
}

/** @returns Empty unless the path leads to a string or number. */
function textAt(root: unknown, ...path: string[]): string {
  let value = root
  for (const name of path)
    value = typeof value === 'object' && value !== null ? Reflect.get(value, name) : null
  return typeof value === 'string' || typeof value === 'number' ? String(value) : ''
}
