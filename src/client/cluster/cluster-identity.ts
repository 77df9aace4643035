/** Compares the cluster ID in a broker's response with that of the client's cluster. */
import type { ResponseOf } from '../../protocol/apis.ts'
import { ClientError } from '../client-error.ts'
import type { Address } from './address.ts'

type MetadataResponse = ResponseOf<'Metadata'>

/** The `cause` of the error that is thrown when a broker belongs to another cluster. */
export class OtherCluster extends Error {
  override readonly name = 'OtherCluster'
  /** The other cluster's Metadata response. The field is private so that loggers do not print it. */
  readonly #response: MetadataResponse

  constructor(response: MetadataResponse) {
    super(`the broker belongs to cluster ${JSON.stringify(response.clusterId)}`)
    this.#response = response
  }

  get response(): MetadataResponse {
    return this.#response
  }
}

/** What a new Redpanda cluster reports until it has chosen its ID. */
const PLACEHOLDER_ID = 'redpanda.initializing'

/** The cluster ID of a Metadata response. Null if it has none, as with some proxies and hosted services. */
export function clusterIdOf({ clusterId }: MetadataResponse): string | null {
  return clusterId === '' || clusterId === PLACEHOLDER_ID ? null : clusterId
}

/**
 * Throws if the response comes from a cluster other than `expected`. The check passes if either ID is missing.
 *
 * @throws {ClientError} `CLIENT_CANNOT_CONNECT`, with `OtherCluster` as its cause.
 */
export function checkClusterId(address: Address, response: MetadataResponse, expected: string | null): void {
  const found = clusterIdOf(response)
  if (expected === null || found === null || found === expected) return
  const cause = new OtherCluster(response)
  const message = `Cannot connect to ${address.label}: ${cause.message}, expected ${JSON.stringify(expected)}`
  throw new ClientError('CLIENT_CANNOT_CONNECT', message, { retriable: true, cause })
}

/** Returns the other cluster's Metadata response if `error` was thrown by `checkClusterId`, and otherwise null. */
export function findOtherCluster(error: unknown): MetadataResponse | null {
  return error instanceof ClientError && error.cause instanceof OtherCluster ? error.cause.response : null
}
