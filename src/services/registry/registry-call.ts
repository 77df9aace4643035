/** A request to the registry and its response, whether it came over HTTP, in a Kafka request or from another broker. */
import { SCHEMA_BYTES_MAX } from '../../schemas/core/limits.ts'
import type { RegistryError } from '../../schemas/core/registry-error.ts'
import type { Requester } from '../../broker/authorization/authorizer.ts'

export interface RegistryCall {
  readonly method: string
  /** The path and the query. */
  readonly target: string
  readonly body: Uint8Array
  /** Null if the broker makes the request for itself. */
  readonly requester: Requester | null
  readonly timeoutMs: number
  /** Resolves when the response has been sent, or never will be. If absent, the caller itself accounts for the response's memory. */
  readonly whenSent?: Promise<void> | undefined
}

export interface RegistryReply {
  readonly status: number
  /** JSON, or the text of a schema. */
  readonly body: Uint8Array
}

/** The size limit of a request body. Quoting a schema as a JSON string can double its size, and UTF-16 doubles it again. */
export const BODY_BYTES_MAX = 4 * SCHEMA_BYTES_MAX
/** The timeout of a registry request. It is longer than a failover takes with the default session timeout. */
export const REGISTRY_TIMEOUT_MS = 15_000
export const NO_BODY = new Uint8Array(0)

const utf8 = new TextEncoder()

export function textReply(text: string, status = 200): RegistryReply {
  return { status, body: utf8.encode(text) }
}

/** Stored JSON in a response. It is parsed only while the response is written. */
export class RawJson {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }

  toJSON(): unknown {
    return JSON.parse(this.text)
  }
}

/** Estimates the length of a result as JSON, in characters. */
export function lengthOf(result: unknown): number {
  if (typeof result === 'string') return result.length + 3
  if (typeof result !== 'object' || result === null) return 8
  return Object.values(result).reduce((sum: number, item) => sum + lengthOf(item), 2)
}

export function errorReply({ status, errorCode, message }: RegistryError): RegistryReply {
  return textReply(JSON.stringify({ error_code: errorCode, message }), status)
}
