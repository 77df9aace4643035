/** UnregisterBroker (API key 64): removes a broker that has left permanently (KIP-631). */
import { int16, int32, message, string, type Infer } from '../schema/fields.ts'

export const UnregisterBrokerRequest = message(
  'UnregisterBrokerRequest',
  { versions: '0', flexible: '0+' },
  { brokerId: int32() },
)
export type UnregisterBrokerRequest = Infer<typeof UnregisterBrokerRequest>

export const UnregisterBrokerResponse = message(
  'UnregisterBrokerResponse',
  { versions: '0', flexible: '0+' },
  {
    throttleTimeMs: int32(),
    errorCode: int16(),
    errorMessage: string({ nullable: '0+' }),
  },
)
export type UnregisterBrokerResponse = Infer<typeof UnregisterBrokerResponse>
