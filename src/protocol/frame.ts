/**
 * Frames: a request or response with its header, without the 4-byte length that TCP puts in front.
 *
 *   request v1   apiKey: int16 | apiVersion: int16 | correlationId: int32 | clientId: plain nullable string | body
 *   request v2   the same with tagged fields between clientId, which stays plain, and the body
 *   response v0  correlationId: int32 | body
 *   response v1  correlationId: int32 | tagged fields | body
 *
 * The flexible versions of an API (KIP-482) use request header v2 and response header v1. There are two exceptions for ApiVersions,
 * whose client does not yet know what the broker understands: its response always has header v0, and a broker
 * that does not serve the version responds in v0 with UNSUPPORTED_VERSION (KIP-511).
 *
 * An int64 may have any value. Beyond ±(2^53 - 1) it decodes to the nearest number, so 2^63 - 1 becomes 2^63, which encodes as
 * 2^63 - 1 again. A handler may compare such a value, but must not store it in a format that holds safe integers only.
 *
 * Hot path: every message passes here. Bytes after the body are ignored, as Kafka ignores them.
 */
import { ByteReader } from '../bytes/byte-reader.ts'
import { ByteWriter } from '../bytes/byte-writer.ts'
import { DecodeError } from '../bytes/decode-error.ts'
import { EncodeError } from '../bytes/encode-error.ts'
import {
  apis,
  findApi,
  type Api,
  type ApiKey,
  type ApiName,
  type Audience,
  type ClientApiName,
  type RequestInputOf,
  type RequestOf,
  type ResponseInputOf,
  type ResponseOf,
} from './apis.ts'
import { errorCode } from './errors.ts'
import { decodeMessage, encodeMessage } from './schema/codec.ts'
import { readNullableString, skipTags, writeNullableString } from './schema/wire.ts'
import { LONG_NAME_COST_MAX, longNameCost, PLAIN_NAME_LENGTH_MAX } from './schema/request-cost.ts'

/**
 * The most array items in one request, which is over twice the partitions that a cluster may have. A two-byte item decodes to an
 * object of a hundred bytes, so without this limit one maximum-size request could exhaust memory (docs/development/faults.md X2).
 */
export const ITEMS_PER_REQUEST_MAX = 250_000
/** The most bytes of text in one client request, which is twice the limit on a metadata change. */
const TEXT_BYTES_PER_REQUEST_MAX = 32 * 1024 * 1024

/** The APIs by name. A `Map` lookup is cheaper than `apis[name]`, which is a megamorphic property load. */
const API_BY_NAME = new Map<string, Api>(Object.entries(apis))

const API_VERSIONS = apis.ApiVersions.key
const UNSUPPORTED_VERSION = errorCode('UNSUPPORTED_VERSION')

export interface RequestHeader {
  /** The API key as sent, which may be unknown. */
  readonly apiKey: number
  /** The API version as sent, which may not be served. */
  readonly apiVersion: number
  readonly correlationId: number
  /** The client's ID. Null and empty mean the same. */
  readonly clientId: string | null
}

/** A request that was decoded, its body typed by `name`; or the header of one that is not served. */
export type RequestFrame<Served extends ApiName = ClientApiName> =
  | {
      [N in Served]: {
        readonly kind: 'served'
        readonly name: N
        readonly header: RequestHeader
        readonly body: RequestOf<N>
      }
    }[Served]
  | { readonly kind: 'unserved'; readonly name: ApiName | null; readonly header: RequestHeader }

/** A client's request exceeds a limit on items, text or long names. Its header is valid, so it can get an error response. */
export class RequestLimitError extends DecodeError {
  readonly limit: string
  readonly request: {
    readonly name: ClientApiName
    readonly header: RequestHeader
    /** Null if decoding stopped at the limit. */
    readonly body: RequestOf<ClientApiName> | null
  }

  constructor(limit: string, position: number, request: RequestLimitError['request']) {
    super(`Cannot decode ${request.name} at byte ${position}: ${limit}`, position)
    this.limit = limit
    this.request = request
  }
}

/**
 * Reads a request header; works for any API and version.
 *
 * @param reader - At the first byte of a frame. Afterwards it is at the body if the API is served in that
 *   version. Otherwise it is just after the client ID, because it is unknown whether tagged fields follow.
 * @throws {DecodeError} `DECODE_FAILED`.
 */
export function decodeRequestHeader(reader: ByteReader): RequestHeader {
  const apiKey = reader.int16()
  const apiVersion = reader.int16()
  const correlationId = reader.int32()
  const clientId = readNullableString(reader)
  const api = findApi(apiKey)
  // Only flexible versions have tagged fields in the header.
  if (api !== null && apiVersion >= api.request.flexible.first && apiVersion <= api.request.flexible.last) {
    skipTags(reader)
  }
  return { apiKey, apiVersion, correlationId, clientId }
}

/**
 * Reads a whole request of a client. APIs that only peers may use count as unserved.
 *
 * @param frame - Borrowed by the result: record batches in the body are views of it.
 * @returns `unserved` when the API or its version is not served: an ApiVersions request is then to be answered with
 *   UNSUPPORTED_VERSION, any other closes the connection, as with Kafka.
 * @throws {DecodeError} `DECODE_FAILED`.
 */
export function decodeRequest(frame: Uint8Array): RequestFrame {
  return decodeFor('client', frame) as RequestFrame
}

/** As `decodeRequest`, but also accepts peer-only APIs. For connections on which another broker has authenticated. */
export function decodePeerRequest(frame: Uint8Array): RequestFrame<ApiName> {
  return decodeFor('peer', frame)
}

function decodeFor(audience: Audience, frame: Uint8Array): RequestFrame<ApiName> {
  const reader = new ByteReader(frame)
  reader.itemsLeft = ITEMS_PER_REQUEST_MAX
  reader.allowsUnsafeIntegers = audience === 'client'
  if (audience === 'client') reader.textBytesLeft = TEXT_BYTES_PER_REQUEST_MAX
  const header = decodeRequestHeader(reader)
  const api = findApi(header.apiKey)
  if (api === null) return { kind: 'unserved', name: null, header }
  const { versions, name } = api
  const version = header.apiVersion
  if (api.audience === 'peer' && audience === 'client') return { kind: 'unserved', name, header }
  if (version < versions.first || version > versions.last) return { kind: 'unserved', name, header }
  const { request } = api as Api
  let body: object
  try {
    body = decodeMessage(request, version, reader)
  } catch (error) {
    if (audience === 'peer') throw error
    if (reader.itemsLeft < 0)
      exceed(reader, `the request has too many items (over ${ITEMS_PER_REQUEST_MAX})`, name, header, null)
    if (reader.textBytesLeft < 0)
      exceed(
        reader,
        `the request has too much text (over ${TEXT_BYTES_PER_REQUEST_MAX} bytes)`,
        name,
        header,
        null,
      )
    throw error
  }
  const hasLongNames = audience === 'client' && reader.longestTextBytes > PLAIN_NAME_LENGTH_MAX
  if (hasLongNames && longNameCost(request.shape, body) > LONG_NAME_COST_MAX)
    exceed(
      reader,
      `names of over ${PLAIN_NAME_LENGTH_MAX} characters apply to too many items`,
      name,
      header,
      body,
    )
  return { kind: 'served', name, header, body } as RequestFrame<ApiName>
}

function exceed(
  reader: ByteReader,
  limit: string,
  name: ApiName,
  header: RequestHeader,
  body: object | null,
): never {
  throw new RequestLimitError(limit, reader.position, { name, header, body } as RequestLimitError['request'])
}

/**
 * Writes a whole request.
 *
 * @returns The frame in pieces; large record batches are pieces of their own, as they were given.
 * @throws {EncodeError} `ENCODE_FAILED` when a value does not fit, or the version is none of the API's.
 */
export function encodeRequest<A extends ApiName | ApiKey>(
  api: A,
  version: number,
  correlationId: number,
  clientId: string | null,
  body: RequestInputOf<A>,
): Uint8Array[] {
  const { key, request } = apiOf(api)
  const writer = new ByteWriter()
  writer.allowsUnsafeIntegers = true
  writer.int16(key)
  writer.int16(version)
  writer.int32(correlationId)
  writeNullableString(writer, clientId)
  if (version >= request.flexible.first && version <= request.flexible.last) writer.int8(0)
  encodeMessage(request, version, body, writer)
  return writer.finish()
}

/** The correlation id of a response, by which the sender finds the request. @throws {DecodeError} `DECODE_FAILED`. */
export function responseCorrelationId(frame: Uint8Array): number {
  return new ByteReader(frame).int32()
}

/**
 * Reads a whole response.
 *
 * @param version - The version of the request. An ApiVersions response is read as v0 when the broker refuses the version.
 * @param frame - Borrowed by the result: record batches in the body are views of it.
 * @throws {DecodeError} `DECODE_FAILED`.
 */
export function decodeResponse<A extends ApiName | ApiKey>(
  api: A,
  version: number,
  frame: Uint8Array,
): { readonly correlationId: number; readonly body: ResponseOf<A> } {
  const { key, response } = apiOf(api)
  const reader = new ByteReader(frame)
  reader.allowsUnsafeIntegers = true
  const correlationId = reader.int32()
  if (key === API_VERSIONS) {
    const start = reader.position
    if (reader.int16() === UNSUPPORTED_VERSION) version = 0
    reader.position = start
  } else if (version >= response.flexible.first && version <= response.flexible.last) skipTags(reader)
  return { correlationId, body: decodeMessage(response, version, reader) as ResponseOf<A> }
}

/**
 * Writes a whole response.
 *
 * @param version - The version of the request. An ApiVersions response to a version that is not served goes out as v0.
 * @returns The frame in pieces; large record batches are pieces of their own, as they were given.
 * @throws {EncodeError} `ENCODE_FAILED` when a value does not fit, or the version is none of the API's.
 */
export function encodeResponse<A extends ApiName | ApiKey>(
  api: A,
  version: number,
  correlationId: number,
  body: ResponseInputOf<A>,
): Uint8Array[] {
  return encodeBoundedResponse(api, version, correlationId, body, Infinity)
}

/** As `encodeResponse`. @throws {SizeLimitError} before the frame grows far beyond `sizeMax`. */
export function encodeBoundedResponse<A extends ApiName | ApiKey>(
  api: A,
  version: number,
  correlationId: number,
  body: ResponseInputOf<A>,
  sizeMax: number,
): Uint8Array[] {
  const { key, response } = apiOf(api)
  const writer = new ByteWriter()
  writer.allowsUnsafeIntegers = true
  writer.sizeMax = sizeMax
  writer.int32(correlationId)
  if (key === API_VERSIONS) {
    if (version < 0 || version > response.versions.last) version = 0
  } else if (version >= response.flexible.first && version <= response.flexible.last) writer.int8(0)
  encodeMessage(response, version, body, writer)
  return writer.finish()
}

function apiOf(api: ApiName | ApiKey): Api {
  const found = typeof api === 'number' ? findApi(api) : API_BY_NAME.get(api)
  if (found === null || found === undefined)
    throw new EncodeError(`Cannot use API ${api}: it is not declared`)
  return found
}
