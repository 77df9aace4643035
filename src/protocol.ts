/** The public surface of `millrace/protocol`: messages, frames and errors of the Kafka protocol, for any host. */
export { DecodeError } from './bytes/decode-error.ts'
export { EncodeError } from './bytes/encode-error.ts'
export { ZERO_UUID } from './bytes/uuid.ts'
export type { Api, RequestInputOf, RequestOf, ResponseInputOf, ResponseOf } from './protocol/apis.ts'
export { errorByCode, errorByName, errorCode, errors } from './protocol/errors.ts'
export type { ErrorName, ProtocolError } from './protocol/errors.ts'
export {
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  responseCorrelationId,
} from './protocol/frame.ts'
export type { RequestHeader } from './protocol/frame.ts'
export { apiList, apis, decodeRequest, findApi, isServed } from './protocol/public-apis.ts'
export type { ApiKey, ApiName, RequestFrame } from './protocol/public-apis.ts'
