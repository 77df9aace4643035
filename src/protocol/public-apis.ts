/** The API table and the request decoder as `millrace/protocol` exports them: without the extension APIs. */
import {
  findApi as findAnyApi,
  isServed as isAnyServed,
  publicApis,
  type Audience,
  type ClientApiName,
  type RequestOf,
} from './apis.ts'
import { decodeRequest as decodeAnyRequest, type RequestHeader } from './frame.ts'

type Apis = typeof publicApis
export type ApiName = keyof Apis
export type ApiKey = Apis[ApiName]['key']

export const apis: Apis = publicApis

/** Every API, by ascending number. */
export const apiList: readonly Apis[ApiName][] = Object.values(apis).sort((a, b) => a.key - b.key)

/** A decoded request, whose body is typed by `name`, or only the header if the request is not served. */
export type RequestFrame<Served extends ApiName = Extract<ClientApiName, ApiName>> =
  | {
      [N in Served]: {
        readonly kind: 'served'
        readonly name: N
        readonly header: RequestHeader
        readonly body: RequestOf<N>
      }
    }[Served]
  | { readonly kind: 'unserved'; readonly name: ApiName | null; readonly header: RequestHeader }

/** Returns the public API with this API key, or null. */
export function findApi(key: number): Apis[ApiName] | null {
  const name = findAnyApi(key)?.name
  return name !== undefined && isPublic(name) ? apis[name] : null
}

/** Whether this version of this API is decoded and served for the given audience. */
export function isServed(key: number, version: number, audience: Audience = 'client'): boolean {
  return findApi(key) !== null && isAnyServed(key, version, audience)
}

/**
 * Reads a whole request of a client. APIs that only peers may use count as unserved.
 *
 * @param frame - Borrowed by the result: record batches in the body are views of it.
 * @returns `unserved` when the API or its version is not served: an ApiVersions request must then be answered with
 *   UNSUPPORTED_VERSION, and any other request closes the connection, as in Kafka.
 * @throws {DecodeError} `DECODE_FAILED`.
 */
export function decodeRequest(frame: Uint8Array): RequestFrame {
  const request = decodeAnyRequest(frame)
  if (request.name !== null && isPublic(request.name)) return request as RequestFrame
  return { kind: 'unserved', name: null, header: request.header }
}

function isPublic(name: string): name is ApiName {
  return Object.hasOwn(apis, name)
}
