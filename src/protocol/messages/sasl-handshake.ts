/**
 * SaslHandshake (API key 17): selects a SASL mechanism.
 *
 * After a v0 handshake the SASL messages are sent as bare frames. After a v1 handshake they are sent in SaslAuthenticate (KIP-152)
 */
import { array, int16, message, string, type Infer } from '../schema/fields.ts'

export const SaslHandshakeRequest = message(
  'SaslHandshakeRequest',
  { versions: '0-1', flexible: 'none' },
  {
    mechanism: string(),
  },
)
export type SaslHandshakeRequest = Infer<typeof SaslHandshakeRequest>

export const SaslHandshakeResponse = message(
  'SaslHandshakeResponse',
  { versions: '0-1', flexible: 'none' },
  {
    errorCode: int16(),
    mechanisms: array(string()),
  },
)
export type SaslHandshakeResponse = Infer<typeof SaslHandshakeResponse>
