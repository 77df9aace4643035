/**
 * What a client API may cost.
 *
 * @see docs/reference/limits.md
 */
import type { ClientApiName, RequestOf, ResponseInputOf } from '../../protocol/apis.ts'
import type { BrokerConfig } from '../config/broker-config.ts'
import type { BrokerServices } from '../services.ts'
import type { StateKind } from '../limits/ledger.ts'

export interface ApiLimits<K extends ClientApiName, S = BrokerServices> {
  /** What the size of the response depends on: nothing, the request's items, the broker's state, or also fetched records. */
  readonly response: 'fixed' | 'request' | 'state' | 'records'
  /** The memory of an array item, where it is known to differ from that of other APIs. */
  readonly itemBytes?: number
  /** The memory that handling takes beyond that of any request of this size. */
  readonly workBytes?: (request: RequestOf<K>, services: S) => number
  /** The state that a request leaves behind. Produce, Fetch and the controller's APIs charge theirs in the handler. */
  readonly retains?: {
    readonly items: (request: RequestOf<K>, services: S) => readonly RetainedItem[]
    /** @param limit - The cause, for APIs that have an error message. */
    readonly reject: (request: RequestOf<K>, limit: string, apiVersion: number) => ResponseInputOf<K>
  }
}

export interface RetainedItem {
  readonly kind: StateKind<string>
  readonly key: string
  /** See `Ledger.findLimit`. */
  readonly addsPart: boolean
}

/** Fits a few strings of the maximum length. */
const FIXED_RESPONSE_BYTES = 256 * 1024
/** An item of one or two bytes can get an error message. */
const RESPONSE_BYTES_PER_REQUEST_BYTE = 256
/** All configs of a resource, as objects. */
export const CONFIG_LIST_BYTES = 8192
/** The promises of one call to a coordinator. */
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
      // The first batch is returned whatever its size.
      return config.responseSizeMax + config.fetchBytesMax + config.messageBytesMax
  }
}
