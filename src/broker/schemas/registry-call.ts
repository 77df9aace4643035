/** A request to the registry and its response, whether it came over HTTP, in a Kafka request or from another broker. */
import { SCHEMA_BYTES_MAX } from '../../schemas/core/limits.ts'
import type { RegistryError } from '../../schemas/core/registry-error.ts'
import type { Requester } from '../authorization/authorizer.ts'

export interface RegistryCall {
  readonly method: string
  /** The path and the query. */
  readonly target: string
  readonly body: Uint8Array
  /** Null: the broker asks for itself. */
  readonly requester: Requester | null
  readonly timeoutMs: number
}

export interface RegistryReply {
  readonly status: number
  /** JSON, or the text of a schema. */
  readonly body: Uint8Array
}

/** Quoting a schema as a JSON string can double its size, and UTF-16 doubles it again. */
export const BODY_BYTES_MAX = 4 * SCHEMA_BYTES_MAX
/** Longer than a failover takes with the default session timeout. */
export const REGISTRY_TIMEOUT_MS = 15_000
export const NO_BODY = new Uint8Array(0)

const utf8 = new TextEncoder()

export function textReply(text: string, status = 200): RegistryReply {
  return { status, body: utf8.encode(text) }
}

export function errorReply({ status, errorCode, message }: RegistryError): RegistryReply {
  return textReply(JSON.stringify({ error_code: errorCode, message }), status)
}
