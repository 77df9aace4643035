/** The table in which requests look up the declarations of all APIs of a node, including those of its services. */
import {
  apis,
  type ApiName,
  type ClientApiName,
  type RequestOf,
  type ResponseInputOf,
} from '../../protocol/apis.ts'
import type { Shape } from '../../protocol/schema/fields.ts'
import type { RequestPurpose } from '../../rpc/peers.ts'
import type { OverlapKind, ServerChannel } from '../../rpc/server-channel.ts'
import type { BrokerServices, RequestContext } from '../services.ts'
import type { ApiDeclaration, ApiDeclarations } from './api-declaration.ts'
import type { ApiLimits } from './api-limits.ts'

export interface PeerContext {
  /** The authenticated sender. */
  readonly nodeId: number
  readonly apiVersion: number
  readonly connection: Pick<ServerChannel, 'isEnding' | 'close' | 'watchEnd' | 'unwatchEnd'>
  /** As `RequestContext.exchange`. */
  readonly exchange?: RequestContext['exchange']
  /** The services that handle client requests which the sender forwards. */
  readonly forwardedServices: BrokerServices
  readonly apis: ApiTable
}

/**
 * Handles a request from another node. It must verify whatever the request claims, and returns null if the sender may not make
 * the request (docs/development/faults.md X4).
 */
export type PeerHandler<A extends ApiName, S = BrokerServices> = (
  services: S,
  request: RequestOf<A>,
  from: PeerContext,
) => ResponseInputOf<A> | null | Promise<ResponseInputOf<A> | null>

export type PeerHandlers = { readonly [A in ApiName]?: PeerHandler<A> }

/** The APIs that other nodes may call, by the purpose of their connection. */
export type PeerApis = { readonly [Purpose in RequestPurpose]?: PeerHandlers }

type Declaration = ApiDeclaration<ClientApiName>
type Limits = ApiLimits<ClientApiName>

/**
 * An API declaration with its limits flattened. Every request reads these fields several times, which is faster if all APIs share
 * one object layout.
 */
export interface ServedApi extends Omit<
  Declaration,
  'limits' | 'isFrameExemptFromShare' | 'releasesFrame' | 'afterClose' | 'rejectionFields'
> {
  readonly name: ClientApiName
  readonly requestShape: Shape
  readonly response: Limits['response']
  readonly itemBytes: Limits['itemBytes']
  readonly workBytes: Limits['workBytes']
  readonly retains: Limits['retains']
  readonly isFrameExemptFromShare: boolean
  readonly releasesFrame: boolean
  readonly afterClose: Declaration['afterClose']
  readonly rejectionFields: Declaration['rejectionFields']
}

/**
 * The kinds of requests that may be handled concurrently on one connection. A process with many groups uses one connection for
 * all of them, so without pipelining each offset commit would wait for the other groups' commits.
 */
const OVERLAP_KINDS = { none: null, 'record-writes': 1, 'group-writes': 2, 'key-requests': 3 } as const

export class ApiTable {
  readonly #byName = new Map<ClientApiName, ServedApi>()
  readonly #overlapByKey = new Map<number, OverlapKind | null>()
  readonly #readOnlyKeys = new Set<number>()
  readonly #afterCloseKeys = new Set<number>()
  readonly #peerApis = new Map<string, PeerHandlers>()

  constructor(declarations: ApiDeclarations<ClientApiName>, peerApis: readonly PeerApis[]) {
    for (const name of Object.keys(declarations) as ClientApiName[]) {
      const declaration = declarations[name] as Declaration
      const { authorize, handle, pipelining, forwarding, audit, retryError, isReadOnly } = declaration
      const { response, itemBytes, workBytes, retains } = declaration.limits
      this.#byName.set(name, {
        name,
        requestShape: apis[name].request.shape,
        authorize,
        handle,
        pipelining,
        quota: declaration.quota ?? 'request-time',
        forwarding,
        audit,
        retryError,
        isReadOnly,
        response,
        itemBytes,
        workBytes,
        retains,
        isFrameExemptFromShare: declaration.isFrameExemptFromShare ?? false,
        releasesFrame: declaration.releasesFrame ?? false,
        afterClose: declaration.afterClose,
        rejectionFields: declaration.rejectionFields,
      })
      this.#overlapByKey.set(apis[name].key, OVERLAP_KINDS[pipelining])
      if (isReadOnly) this.#readOnlyKeys.add(apis[name].key)
      if (declaration.afterClose !== undefined) this.#afterCloseKeys.add(apis[name].key)
    }
    for (const [purpose, handlers] of peerApis.flatMap((each) => Object.entries(each)))
      this.#peerApis.set(purpose, { ...this.#peerApis.get(purpose), ...handlers })
  }

  get(name: ClientApiName): ServedApi {
    return this.#byName.get(name)!
  }

  /**
   * Returns the pipelining kind of a request, which decides whether it may run concurrently with others. The frame begins with
   * its API key as an int16.
   */
  readonly overlapOf = (frame: Uint8Array): OverlapKind | null =>
    frame.length >= 2 ? (this.#overlapByKey.get((frame[0]! << 8) | frame[1]!) ?? null) : null

  readonly isReadOnly = (frame: Uint8Array): boolean =>
    frame.length >= 2 && this.#readOnlyKeys.has((frame[0]! << 8) | frame[1]!)

  /** Whether the API of a request's frame declares `afterClose`. */
  mayOutliveConnection(frame: Uint8Array): boolean {
    return frame.length >= 2 && this.#afterCloseKeys.has((frame[0]! << 8) | frame[1]!)
  }

  /**
   * Whether the buffer of another node's request is released when the response is sent (the API's `releasesFrame`). False for an
   * API that only nodes may call.
   */
  releasesFrame(name: ApiName): boolean {
    return this.#byName.get(name as ClientApiName)?.releasesFrame ?? false
  }

  /** @returns Undefined if the connection's purpose does not allow the API. */
  findPeerHandler<A extends ApiName>(purpose: RequestPurpose, api: A): PeerHandler<A> | undefined {
    return this.#peerApis.get(purpose)?.[api]
  }
}
