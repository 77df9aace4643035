/**
 * The limits on the memory that a client API's requests and responses may use.
 *
 * @see docs/reference/limits.md
 */
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { BrokerServices } from '../services.ts'
import type { ChargedStateKind } from '../limits/state-accounts.ts'

export interface ApiLimits<K extends ClientApiName, S = BrokerServices> {
  /** What the size of the response depends on: nothing, the request's items, the broker's state, or also fetched records. */
  readonly response: 'fixed' | 'request' | 'state' | 'records'
  /** The memory that one array item of a request takes, if it is known to differ from that of other APIs. */
  readonly itemBytes?: number
  /** Estimates the extra memory that handling this request takes, beyond what its size implies. */
  readonly workBytes?: (request: RequestOf<K>, services: S) => number
  /**
   * The state that stays in memory after a request. Produce, Fetch and the controller's APIs account for such state in their
   * handlers instead.
   */
  readonly retains?: {
    readonly items: (request: RequestOf<K>, services: S) => readonly RetainedItem[]
    /** @param limit - The cause, for APIs that have an error message. */
    readonly reject: (request: RequestOf<K>, limit: string, apiVersion: number) => ResponseInputOf<K>
  }
}

export interface RetainedItem {
  readonly kind: ChargedStateKind<string>
  readonly key: string
  /** Whether the request adds something to an existing item, such as a member to a group. See `StateAccounts.findLimit`. */
  readonly addsPart: boolean
}

/** The size limit for a response of fixed size. It fits a few strings of the maximum length. */
const FIXED_RESPONSE_BYTES = 256 * 1024
/** How much larger than its request a response may be. A request item of one or two bytes can get a whole error message. */
const RESPONSE_BYTES_PER_REQUEST_BYTE = 256
/** The memory that the objects for all configs of one resource take. */
export const CONFIG_LIST_BYTES = 8192
/** The memory that the promises of one call to a coordinator take. */
export const CALL_BYTES = 1536
export const FIXED = { response: 'fixed' } as const
export const BY_REQUEST = { response: 'request' } as const
export const BY_STATE = { response: 'state' } as const

/** The size above which a response is not built. */
export function responseSizeMax(
  { response }: Pick<ApiLimits<ClientApiName>, 'response'>,
  requestBytes: number,
  config: BrokerConfig,
): number {
  switch (response) {
    case 'fixed':
      return FIXED_RESPONSE_BYTES
    case 'request':
      return Math.min(
        FIXED_RESPONSE_BYTES + requestBytes * RESPONSE_BYTES_PER_REQUEST_BYTE,
        config.responseSizeMax,
      )
    case 'state':
      return config.responseSizeMax
    case 'records':
      // Add the largest batch, because a fetch returns its first batch whatever its size.
      return config.responseSizeMax + config.fetchBytesMax + config.messageBytesMax
  }
}
