/**
 * DrainBroker (API key 1001, Millrace's own): moves the replicas of one broker to others, some with each
 * request; the client repeats the request until nothing is left there, and the broker can be stopped and
 * unregistered.
 */
import { int16, int32, message, string, type Infer } from '../schema/fields.ts'

export const DrainBrokerRequest = message(
  'DrainBrokerRequest',
  { versions: '0', flexible: '0+' },
  { brokerId: int32() },
)
export type DrainBrokerRequest = Infer<typeof DrainBrokerRequest>

export const DrainBrokerResponse = message(
  'DrainBrokerResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+' }),
    startedCount: int32(), // partitions whose move this request started
    leftCount: int32(), // partitions that still have a replica on the broker
    stuckCount: int32(), // remaining partitions that no other broker can take
  },
)
export type DrainBrokerResponse = Infer<typeof DrainBrokerResponse>
