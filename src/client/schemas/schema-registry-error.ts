/** An error response of a schema registry. */
import { brandErrorClass } from '../../base/error-brand.ts'
import type { ErrorName } from '../../protocol/errors.ts'
import { ClientError } from '../client-error.ts'

const CODES = new Map<number, ErrorName>([
  [401, 'SASL_AUTHENTICATION_FAILED'],
  [403, 'TOPIC_AUTHORIZATION_FAILED'],
  [404, 'RESOURCE_NOT_FOUND'],
  [409, 'POLICY_VIOLATION'],
  [429, 'THROTTLING_QUOTA_EXCEEDED'],
])

/** A registry has rejected a request. `code` is the closest of Kafka's errors, such as `RESOURCE_NOT_FOUND`. */
export class SchemaRegistryError extends ClientError {
  static {
    brandErrorClass(this, 'SchemaRegistryError')
  }

  /** The HTTP status. */
  readonly status: number
  /** The registry's `error_code`, such as 40901 for an incompatible schema. */
  readonly errorCode: number

  /** @hidden */
  constructor(message: string, status: number, errorCode: number) {
    super(CODES.get(status) ?? (status >= 500 ? 'BROKER_NOT_AVAILABLE' : 'INVALID_REQUEST'), message, {
      retriable: status >= 500 || status === 429,
    })
    this.status = status
    this.errorCode = errorCode
  }
}
