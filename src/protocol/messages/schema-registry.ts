/**
 * The schema registry's REST API inside Kafka requests (Millrace's own).
 *
 * - SchemaRegistry (API key 1020): from a client, which thus needs no second connection, login or CORS rule.
 * - ForwardSchemaRequest (1021): from the broker that received a request, over HTTP or the Kafka protocol, to the registry's leader.
 */
import { array, bool, bytes, int16, int32, int8, message, string, struct } from '../schema/fields.ts'

const request = {
  method: string(),
  target: string(), // the path and the query
  body: bytes(), // JSON, or empty
  timeoutMs: int32(),
}

const response = {
  status: int16(), // the HTTP status code
  body: bytes(),
}

const VERSIONS = { versions: '0', flexible: '0+' } as const

export const SchemaRegistryRequest = message('SchemaRegistryRequest', VERSIONS, request)

export const SchemaRegistryResponse = message('SchemaRegistryResponse', VERSIONS, {
  throttleTimeMs: int32(),
  errorCode: int16(), // not NONE if the request did not reach the registry
  errorMessage: string({ nullable: '0+', fallback: null }),
  ...response,
})

export const ForwardSchemaRequestRequest = message('ForwardSchemaRequestRequest', VERSIONS, {
  ...request,
  isFromBroker: bool(), // true: the request is the broker's own, and the remaining fields are unused
  user: string(),
  scope: struct(
    {
      topics: array(string()),
      groups: array(string()),
      transactionalIds: array(string()),
      operations: array(int8()),
    },
    { nullable: '0+', fallback: null },
  ),
  clientHost: string(),
  clientId: string({ nullable: '0+' }),
})

export const ForwardSchemaRequestResponse = message('ForwardSchemaRequestResponse', VERSIONS, response)
