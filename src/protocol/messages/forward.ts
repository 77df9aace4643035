/**
 * Forward (API key 1002, Millrace's own): a broker forwards a client's whole request to the broker that must
 * handle it, and gets the whole response. Between brokers only.
 *
 * The request and the response are frames as clients send and receive them, including the header. The
 * forwarding broker does not decode the response, and record batches are not re-encoded. The inner request is
 * treated as a client's in every respect.
 *
 * v1 the client's principal and throttle time
 */
import { array, bool, int32, int8, message, records, string, struct, type Infer } from '../schema/fields.ts'

export const ForwardRequest = message(
  'ForwardRequest',
  { versions: '0-1', flexible: '0+' },
  {
    listenerName: string(), // the client's listener, whose addresses the response advertises
    answerBytesMax: int32(), // the most bytes of records in the response; one batch always fits
    request: records(), // header and body
    user: string({ versions: '1+', fallback: 'ANONYMOUS', ignorable: true }),
    scope: struct(
      {
        topics: array(string()),
        groups: array(string()),
        transactionalIds: array(string()),
        operations: array(int8()),
      },
      { versions: '1+', nullable: '1+', fallback: null },
    ),
    clientHost: string({ versions: '0+', tag: 0, fallback: '' }), // the client's address, as shown in group descriptions and the like
  },
)
export type ForwardRequest = Infer<typeof ForwardRequest>

export const ForwardResponse = message(
  'ForwardResponse',
  { versions: '0-1', flexible: '0+' },
  {
    answer: records({ nullable: '0+' }), // header and body; null if the client gets no response
    closeReason: string({ nullable: '0+' }), // if not null, the client's connection must be closed
    hasFailed: bool(), // for Produce: at least one batch was rejected
    muteMs: int32({ versions: '1+', fallback: 0, ignorable: true }), // how long to mute a client that has exceeded a quota
  },
)
export type ForwardResponse = Infer<typeof ForwardResponse>
