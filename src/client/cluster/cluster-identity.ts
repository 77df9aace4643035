/** Compares the cluster ID in a broker's response with that of the client's cluster. */
import type { ResponseOf } from '../../protocol/apis.ts'
import { ClientError } from '../client-error.ts'
import type { Address } from './address.ts'

type MetadataResponse = ResponseOf<'Metadata'>

/** The cause of the error for a broker of another cluster. */
export class OtherCluster extends Error {
  override readonly name = 'OtherCluster'
  /** Private, so that loggers do not print it. */
  readonly #response: MetadataResponse

  constructor(response: MetadataResponse) {
    super(`the broker belongs to cluster ${JSON.stringify(response.clusterId)}`)
    this.#response = response
  }

  get response(): MetadataResponse {
    return this.#response
  }
}

/** Null if the response has none, as with some proxies and hosted services. */
export function clusterIdOf({ clusterId }: MetadataResponse): string | null {
  return clusterId === '' ? null : clusterId
}

/**
 * A missing ID, on either side, is no mismatch.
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

/** The response of the other cluster, if `error` comes from `checkClusterId`. */
export function findOtherCluster(error: unknown): MetadataResponse | null {
  return error instanceof ClientError && error.cause instanceof OtherCluster ? error.cause.response : null
}
