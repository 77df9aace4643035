/**
 * SaslAuthenticate (API key 36): carries one SASL message in each direction.
 *
 * v1 session lifetime (KIP-368) · v2 flexible (KIP-482)
 */
import { bytes, int16, int64, message, string, type Infer } from '../schema/fields.ts'

export const SaslAuthenticateRequest = message(
  'SaslAuthenticateRequest',
  { versions: '0-2', flexible: '2+' },
  {
    authBytes: bytes(),
  },
)
export type SaslAuthenticateRequest = Infer<typeof SaslAuthenticateRequest>

export const SaslAuthenticateResponse = message(
  'SaslAuthenticateResponse',
  { versions: '0-2', flexible: '2+' },
  {
    errorCode: int16(),
    errorMessage: string({ nullable: '0+' }),
    authBytes: bytes(),
    sessionLifetimeMs: int64({ versions: '1+', fallback: 0, ignorable: true }), // 0: unlimited
  },
)
export type SaslAuthenticateResponse = Infer<typeof SaslAuthenticateResponse>
